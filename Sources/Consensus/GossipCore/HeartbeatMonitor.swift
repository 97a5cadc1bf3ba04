import CoreTypes

/// A set of phi accrual failure detectors, one for each member that is monitored with heartbeats.
///
/// Silence is measured on a clock that stops while this member is not running, so a local pause does not make it
/// suspect other members.
struct HeartbeatMonitor: Sendable {
    private struct Peer: Sendable {
        var detector: PhiAccrualDetector

        /// The time at which a direct heartbeat was last acknowledged.
        var acknowledgedAt: Int64

        /// The time of the last acknowledgement of a relayed heartbeat, or of the end of the last outage.
        var reachableAt: Int64 = 0

        /// The sequence numbers of the most recent relayed heartbeats that have not been acknowledged yet.
        var relayed: [UInt64] = []
    }

    /// The maximum number of milliseconds that the clock advances in one tick.
    ///
    /// A longer gap is treated as a pause of this process.
    private static let tickLimit: Int64 = 200

    /// The maximum number of outstanding relayed heartbeats that are tracked per member.
    ///
    /// Acknowledgements of older heartbeats are ignored.
    private static let relayedLimit = 8

    private let configuration: GossipConfiguration
    private var peers: [NodeID: Peer] = [:]
    private var clock: Int64 = 0

    init(configuration: GossipConfiguration) { self.configuration = configuration }

    var nodes: [NodeID] { self.peers.keys.sorted() }

    func contains(_ node: NodeID) -> Bool { self.peers[node] != nil }

    /// Returns the suspicion level of a member, or 0 if it is not monitored.
    func phi(of node: NodeID) -> Double { self.peers[node]?.detector.phi(at: self.clock) ?? 0 }

    /// Returns whether direct heartbeats to the given member are overdue, in which case other members should relay
    /// them.
    func needsRelay(to node: NodeID) -> Bool {
        self.peers[node].map { self.clock - $0.acknowledgedAt > self.configuration.probeTimeout } ?? false
    }

    /// Returns whether a member has been silent for unusually long, or sends data but does not acknowledge heartbeats.
    func hasFailed(_ node: NodeID) -> Bool {
        guard let peer = self.peers[node] else { return false }
        return peer.detector.phi(at: self.clock) >= self.configuration.phiThreshold
            || self.clock - max(peer.acknowledgedAt, peer.reachableAt) >= self.configuration.acknowledgementTimeout
    }

    /// Replaces the set of monitored members, and keeps the history of those that remain.
    mutating func monitor(_ nodes: some Sequence<NodeID>) {
        var detector = PhiAccrualDetector(
            expectedInterval: self.configuration.heartbeatInterval,
            toleratedPause: self.configuration.toleratedPause
        )
        detector.restart(at: self.clock)
        let new = Peer(detector: detector, acknowledgedAt: self.clock)
        self.peers = Dictionary(nodes.map { ($0, self.peers[$0] ?? new) }) { first, _ in first }
    }

    mutating func advance(by milliseconds: Int64) { self.clock += min(milliseconds, Self.tickLimit) }

    mutating func noteTraffic(from node: NodeID) { self.peers[node]?.detector.noteActivity(at: self.clock) }

    /// Resets a member's detector after an outage, so that the outage does not distort the interval statistics.
    mutating func restart(_ node: NodeID) {
        self.peers[node]?.reachableAt = self.clock
        self.peers[node]?.detector.restart(at: self.clock)
    }

    mutating func noteAcknowledgement(from node: NodeID) {
        self.peers[node]?.acknowledgedAt = self.clock
        self.peers[node]?.detector.heard(at: self.clock)
    }

    mutating func noteRelayedHeartbeat(_ sequence: UInt64, to node: NodeID) {
        guard let relayed = self.peers[node]?.relayed else { return }
        self.peers[node]?.relayed = Array(relayed.suffix(Self.relayedLimit - 1)) + [sequence]
    }

    /// Returns the member to which an outstanding relayed heartbeat was sent.
    func target(ofRelayed sequence: UInt64) -> NodeID? {
        self.peers.first { $0.value.relayed.contains(sequence) }?.key
    }

    /// Records the acknowledgement of a relayed heartbeat.
    ///
    /// Each sequence number is accepted once, so a replay has no effect.
    mutating func noteRelayedAcknowledgement(_ sequence: UInt64, from node: NodeID) {
        self.peers[node]?.relayed.removeAll { $0 <= sequence }
        self.peers[node]?.reachableAt = self.clock
        self.peers[node]?.detector.heard(at: self.clock)
    }
}
