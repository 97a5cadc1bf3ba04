import CoreTypes

/// Fast failure detection for the few members that are monitored with heartbeats.
///
/// A heartbeat is an ordinary ping, so members of older versions acknowledge it.
extension GossipMember {
    /// The sequence number reserved for direct heartbeats.
    ///
    /// Probes never use it.
    static let heartbeatSequence: UInt64 = 0

    /// The suspicion level of each monitored member, ordered by ID.
    package var suspicionLevels: [(node: NodeID, phi: Double)] {
        self.heartbeats.nodes.map { ($0, self.heartbeats.phi(of: $0)) }
    }

    /// Whether this member and the monitored members that still respond are too few to form a majority.
    ///
    /// This becomes true shortly before the other members declare this member unreachable.
    package var isInMinority: Bool {
        let levels = self.suspicionLevels
        return 2 * levels.count { $0.phi >= self.configuration.minorityPhiThreshold } > levels.count
    }

    mutating func checkHeartbeats() {
        let isDue = self.now >= self.nextHeartbeatAt
        if isDue { self.nextHeartbeatAt = self.now + self.configuration.heartbeatInterval }
        for node in self.heartbeats.nodes {
            if self.heartbeats.hasFailed(node) { self.declareUnreachable(node) }
            if isDue { self.sendHeartbeat(to: node) }
        }
    }

    private mutating func sendHeartbeat(to node: NodeID) {
        guard let record = self.peers[node]?.record, record.status != .left else { return }
        self.ping(node, about: record.status == .alive ? [] : [record])
        guard record.status != .unreachable, self.heartbeats.needsRelay(to: node) else { return }
        let sequence = self.nextSequence()
        self.heartbeats.noteRelayedHeartbeat(sequence, to: node)
        self.requestProbes(of: node, sequence: sequence)
    }

    /// Sends a heartbeat that includes any suspicions about the receiver, so that it can refute them.
    ///
    /// Heartbeats carry no other updates, because that would use up an update's retransmission budget on the same few
    /// members.
    mutating func ping(_ node: NodeID, about accusations: [MemberRecord]) {
        self.send(.ping(sequence: Self.heartbeatSequence), to: node, updates: accusations)
    }

    /// Lets a member refute a report that it is unreachable, because the accuser may itself have been partitioned.
    mutating func challenge(_ record: MemberRecord) {
        guard let peer = self.peers[record.id], record.overrides(peer.record),
            record.overrides(peer.challenge?.record ?? peer.record)
        else { return }
        self.peers[record.id]?.challenge = (record, self.now + self.configuration.probeInterval)
        self.ping(record.id, about: [record])
    }

    mutating func expireChallenges() {
        let expired = self.peers.values.filter { $0.challenge?.deadline ?? .max <= self.now }
        for peer in expired.sorted(by: { $0.record.id < $1.record.id }) {
            self.peers[peer.record.id]?.challenge = nil
            if let record = peer.challenge?.record, record.overrides(peer.record) { self.set(record) }
        }
    }

    mutating func acknowledge(heartbeat: GossipMessage) {
        let updates = heartbeat.updates.isEmpty ? [] : [self.ownRecord]
        self.send(.acknowledgement(sequence: Self.heartbeatSequence), to: heartbeat.sender, updates: updates)
    }

    /// Records the acknowledgement of a heartbeat.
    ///
    /// `relayed` is the sequence number of a relayed heartbeat, or nil for a direct one.
    mutating func heartbeatAcknowledged(by node: NodeID, relayed sequence: UInt64? = nil) {
        // After an outage, TCP may deliver delayed acknowledgements before the member has refuted the accusation, so
        // reset the detector here.
        if self.peers[node]?.record.status == .unreachable { self.heartbeats.restart(node) }
        guard let sequence else { return self.heartbeats.noteAcknowledgement(from: node) }
        self.heartbeats.noteRelayedAcknowledgement(sequence, from: node)
    }
}
