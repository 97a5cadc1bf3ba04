package import CoreTypes

/// A detector of clock skew between this node and other nodes.
///
/// The cluster does not depend on wall clocks. They affect only the times that programs and users see.
package struct ClockComparison: Sendable {
    private struct Peer {
        /// The largest observed offset of the peer's clock from this node's clock in the current period.
        ///
        /// Message delays make this an underestimate.
        var lead = Int64.min

        /// The number of consecutive periods in which the peer's clock was outside the tolerance.
        var wrongCount = 0
    }

    private var peers: [ReplicaID: Peer] = [:]
    private var periodEnd = Int64.min

    package static let periodMilliseconds: Int64 = 5_000
    private static let toleranceMilliseconds: Int64 = 5_000

    /// The number of consecutive periods with excessive skew before a clock is reported.
    ///
    /// One period is not enough, because all its messages may have been delayed by a suspended process.
    private static let periodCount = 2

    package init() {}

    /// Records a message's send time (`theirs`) and local arrival time (`own`), both in milliseconds since 1970.
    package mutating func note(_ theirs: UInt64, of node: ReplicaID, at own: Int64) {
        // Older versions do not send their time.
        guard theirs > 0, let theirs = Int64(exactly: theirs), own >= 0 else { return }
        self.peers[node, default: Peer()].lead = max(self.peers[node]?.lead ?? .min, theirs - own)
    }

    /// Returns the nodes with newly detected clock skew, and how far ahead each node's clock is.
    ///
    /// A node is not reported again until its clock has returned to within the tolerance. `now` is monotonic time in
    /// milliseconds.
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
