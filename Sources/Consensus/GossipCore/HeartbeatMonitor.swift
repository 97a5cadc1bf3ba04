import CoreTypes

/// The phi accrual detectors for the members that one member monitors with heartbeats.
///
/// It measures silence on a clock that stops while this member does not run, so a local pause accuses no other member.
struct HeartbeatMonitor: Sendable {
    private struct Peer: Sendable {
        var detector: PhiAccrualDetector

        /// When a heartbeat was last acknowledged without a relay.
        var acknowledgedAt: Int64

        /// When a relayed heartbeat was last acknowledged, or an outage ended.
        var reachableAt: Int64 = 0

        /// The sequences of the latest heartbeats that were sent through relays and are not acknowledged yet.
        var relayed: [UInt64] = []
    }

    /// The most milliseconds that the clock advances in one tick; a longer gap was a local pause.
    private static let tickLimit: Int64 = 200

    /// Older relayed heartbeats are forgotten, and their acknowledgements are ignored.
    private static let relayedLimit = 8

    private let configuration: GossipConfiguration
    private var peers: [NodeID: Peer] = [:]
    private var clock: Int64 = 0

    init(configuration: GossipConfiguration) { self.configuration = configuration }

    var nodes: [NodeID] { self.peers.keys.sorted() }

    func contains(_ node: NodeID) -> Bool { self.peers[node] != nil }

    /// Returns 0 for a member that is not monitored.
    func phi(of node: NodeID) -> Double { self.peers[node]?.detector.phi(at: self.clock) ?? 0 }

    /// Whether direct heartbeats are overdue, so that other members should relay them.
    func needsRelay(to node: NodeID) -> Bool {
        self.peers[node].map { self.clock - $0.acknowledgedAt > self.configuration.probeTimeout } ?? false
    }

    /// Whether a member is silent for unusually long, or sends but does not acknowledge.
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

    /// Ends an outage, whose length must not enter the statistics.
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

    /// Accepts each sequence once, so a replayed acknowledgement is no sign of life.
    mutating func noteRelayedAcknowledgement(_ sequence: UInt64, from node: NodeID) {
        self.peers[node]?.relayed.removeAll { $0 <= sequence }
        self.peers[node]?.reachableAt = self.clock
        self.peers[node]?.detector.heard(at: self.clock)
    }
}
