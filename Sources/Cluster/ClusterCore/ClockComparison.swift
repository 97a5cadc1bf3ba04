package import CoreTypes

/// Tells when the time of day of another node is far from this one's.
///
/// Nothing in a cluster depends on those clocks but what programs and people read from them.
package struct ClockComparison: Sendable {
    private struct Peer {
        /// How far it is ahead in this period: a message that was long under way makes it seem less.
        var lead = Int64.min

        /// Periods in a row in which it was far off.
        var wrongCount = 0
    }

    private var peers: [ReplicaID: Peer] = [:]
    private var periodEnd = Int64.min

    package static let periodMilliseconds: Int64 = 5_000
    private static let toleranceMilliseconds: Int64 = 5_000

    /// One alone may have had nothing but messages that waited for a stopped process.
    private static let periodCount = 2

    package init() {}

    /// A message has come at the time `own` that was sent at `theirs`; both are milliseconds since 1970.
    package mutating func note(_ theirs: UInt64, of node: ReplicaID, at own: Int64) {
        // Older versions don't say it.
        guard theirs > 0, let theirs = Int64(exactly: theirs), own >= 0 else { return }
        self.peers[node, default: Peer()].lead = max(self.peers[node]?.lead ?? .min, theirs - own)
    }

    /// `now`: Milliseconds of a clock that never goes back.
    ///
    /// - Returns: The nodes whose clocks have turned out wrong, with how far they are ahead: each once, until it was right again.
    package mutating func tick(now: Int64) -> [(node: ReplicaID, lead: Int64)] {
        guard now >= self.periodEnd else { return [] }
        self.periodEnd = now + Self.periodMilliseconds
        var found: [(node: ReplicaID, lead: Int64)] = []
        for (node, peer) in self.peers.sorted(by: { $0.key < $1.key }) where peer.lead > .min {
            let isWrong = abs(peer.lead) > Self.toleranceMilliseconds
            self.peers[node] = isWrong ? Peer(wrongCount: peer.wrongCount + 1) : nil
            if isWrong, peer.wrongCount + 1 == Self.periodCount { found.append((node, peer.lead)) }
        }
        return found
    }
}
