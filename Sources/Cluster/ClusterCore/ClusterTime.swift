package import CoreTypes

/// An estimate of the median clock of a cluster, from the send times of the messages that a node receives.
///
/// A clock is described by its origin, which is its time when this node's monotonic clock was zero. The delay of a
/// message makes an origin too early, so the estimate is never ahead. All times are in milliseconds.
///
/// Source: docs/decisions/0191-workers-tolerate-wrong-clocks-and-late-messages.md
package struct ClusterTime: Sendable {
    package struct Verdict: Hashable, Sendable {
        /// The origins of the lower and the upper median, each of which is zero unless this node's clock is behind it.
        package var agreedOrigin: Int64 = 0
        package var latestOrigin: Int64 = 0

        /// A description of the clock that is furthest from the median, if it is wrong.
        package var problem: String?
    }

    /// The latest origins in the last two periods with messages, because all messages of one may have been delayed.
    private struct Peer {
        var current: Int64
        var previous: Int64
        var periodStart: Int64
    }

    private static let tickInterval: Int64 = 500

    /// The differences from which a clock is corrected and reported, and from which a correction changes.
    private static let tolerance: (corrected: Int64, reported: Int64, changed: Int64) = (400, 2_000, 50)

    /// How long the clock of a silent node still counts, so that the median outlasts the failure of a node.
    private static let retention: Int64 = 3_600_000

    /// The time from which a timestamp is ignored, which keeps the arithmetic in range.
    private static let timeLimit: UInt64 = 1 << 48

    private var peers: [UInt32: Peer] = [:]
    private var verdict = Verdict()
    private var nextTickAt = Int64.min

    package init() {}

    /// Records the send time of a message, which is zero for older versions, and the monotonic time of its arrival.
    package mutating func note(_ theirs: UInt64, of node: ReplicaID, at now: Int64) {
        guard (1..<Self.timeLimit).contains(theirs) else { return }
        let origin = Int64(theirs) - now
        var peer = self.peers[node.node] ?? Peer(current: origin, previous: origin, periodStart: now)
        if now - peer.periodStart >= ClockComparison.periodMilliseconds {
            peer = Peer(current: origin, previous: peer.current, periodStart: now)
        }
        peer.current = max(peer.current, origin)
        self.peers[node.node] = peer
    }

    /// Returns a new verdict if one is due.
    package mutating func tick(now: Int64, wall: Int64, own: ReplicaID) -> Verdict? {
        guard now >= self.nextTickAt else { return nil }
        self.nextTickAt = now + Self.tickInterval
        self.peers = self.peers.filter { now - $0.value.periodStart < Self.retention }
        var clocks: [(origin: Int64, node: UInt32)] = self.peers.map { (max($1.current, $1.previous), $0) }
        clocks.append((wall - now, own.node))
        clocks.sort { $0 < $1 }
        func correction(to origin: Int64, after last: Int64) -> Int64 {
            if abs(origin - last) < Self.tolerance.changed, last > wall - now { return last }
            return origin - (wall - now) > Self.tolerance.corrected ? origin : 0
        }
        let (lower, upper) = (clocks[(clocks.count - 1) / 2].origin, clocks[clocks.count / 2].origin)
        let worst = clocks.max { abs($0.origin - upper) < abs($1.origin - upper) }
        self.verdict = Verdict(
            agreedOrigin: correction(to: lower, after: self.verdict.agreedOrigin),
            latestOrigin: correction(to: upper, after: self.verdict.latestOrigin),
            problem: worst.flatMap { Self.problem(of: $0.node, lead: $0.origin - upper) }
        )
        return self.verdict
    }

    private static func problem(of node: UInt32, lead: Int64) -> String? {
        guard abs(lead) > self.tolerance.reported else { return nil }
        let difference = Quantity.duration(.seconds((abs(lead) + 500) / 1_000))
        return "the clock of node \(node) is \(difference) \(lead > 0 ? "ahead of" : "behind") the cluster's median "
            + "clock; synchronise the clocks"
    }
}
