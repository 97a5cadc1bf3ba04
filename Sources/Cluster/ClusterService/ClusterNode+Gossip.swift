import ClusterCore
import ClusterMessages
import CoreTypes
import Credentials
import GossipCore
import RaftCore

/// The I/O layer around ``GossipMember``, which handles signatures, heartbeats and unreachable nodes.
extension ClusterNode {
    func startGossip() {
        var configuration = self.configuration.gossip
        configuration.requiresSignedRelays = self.credentials != nil
        let startCount = self.credentials == nil ? 0 : self.countStart()
        self.authenticator = self.credentials.map { GossipAuthenticator($0) }
        self.gossip = GossipMember(
            id: self.id,
            configuration: configuration,
            seed: self.random.next(),
            startCount: startCount
        )
    }

    /// Increments and returns the persistent counter of how many times this node has started.
    ///
    /// Returns 0 if the counter cannot be written, because a full disk must not prevent the node from starting.
    private func countStart() -> UInt64 {
        let store = CredentialsStore(dataDirectory: self.configuration.directory)
        do {
            return try store.beginIncarnation()
        } catch {
            self.log(
                "warning: cannot save this node's incarnation number, so gossip from before its restart remains valid "
                    + "until it is refuted: \(error)"
            )
            return 0
        }
    }

    /// Advances the failure detector, and returns true if more nodes are unreachable than before.
    func tickGossip(now: Int64) -> Bool {
        // Only voters monitor each other: they run the actors and manage the jobs, and their number is bounded.
        let voters = self.hosts[Self.metadataGroup]?.replica?.membership.voters ?? []
        self.perform(self.gossip.step(.monitor(voters.contains(self.id) ? voters : [])))
        for node in exchange(&self.recentSenders, with: []) { self.perform(self.gossip.step(.traffic(from: node))) }
        let count = self.unreachable.count
        self.perform(self.gossip.step(.tick(now: now)))
        self.isInMinority = self.gossip.isInMinority
        return self.unreachable.count > count
    }

    /// Handles a gossip message.
    ///
    /// Throws if the message is malformed or has an invalid signature, and the connection is then closed.
    func take(_ encoded: Weir_Cluster_GossipUpdate, from sender: ReplicaID) throws(TransportError) {
        guard let message = GossipMessage(encoded, from: sender) else {
            throw .unexpected("node \(sender) sent a malformed gossip message")
        }
        guard self.credentials != nil else { return self.perform(self.gossip.step(.received(message))) }
        let directory = self.directory
        guard let verdict = self.authenticator?.verify(message, isRemoved: { directory.hasLeft($0.node) }) else {
            throw .unexpected("node \(sender) sent gossip with an invalid signature")
        }
        self.perform(self.gossip.step(.received(verdict.message)))
        for record in verdict.unsigned { self.perform(self.gossip.step(.unverified(record))) }
    }

    func perform(_ effects: [GossipMember.Effect]) {
        for effect in effects {
            switch effect {
            case .send(var message):
                self.authenticator?.sign(&message)
                self.send(.gossip(message.encoded), to: message.receiver)
            case .changed(let record): self.noteReachability(record)
            }
        }
    }

    private func noteReachability(_ record: MemberRecord) {
        self.statusChangeCounts[record.status, default: 0] += 1
        switch record.status {
        case .alive, .suspect:
            guard self.unreachable.remove(record.id) != nil else { return }
            self.log("node \(record.id) is reachable again")
        case .unreachable, .left:
            guard self.unreachable.insert(record.id).inserted else { return }
            self.log("node \(record.id) is unreachable")
        }
        self.notifyMembersChanged()
    }

    /// The upper limit on the reported suspicion level (phi), which would otherwise become infinite after a long
    /// silence.
    private static let phiLimit = 100.0

    func countGossip(into metrics: inout NodeMetrics) {
        let statuses: [MemberRecord.Status] = [.suspect, .unreachable]
        metrics.add(
            "gossip_suspicions_total",
            "The number of times that another node became suspect or unreachable.",
            .counter,
            statuses.map { ("status=\"\($0)\"", self.statusChangeCounts[$0] ?? 0) }
        )
        metrics.add(
            "gossip_phi",
            "The suspicion level of each monitored voter.",
            .gauge,
            self.gossip.suspicionLevels.map { ("node=\"\($0.node.node)\"", min(abs($0.phi), Self.phiLimit)) }
        )
        guard let authenticator = self.authenticator else { return }
        let counts = [
            ("valid", authenticator.validCount), ("missing", authenticator.missingCount),
            ("invalid", authenticator.invalidCount),
        ]
        metrics.add(
            "gossip_signatures_total",
            "The number of signatures in received gossip, by verification result.",
            .counter,
            counts.map { ("result=\"\($0.0)\"", $0.1) }
        )
    }
}
