import ClusterCore
import ClusterMessages
import CoreTypes
import Credentials
import Environment
import EventLoops
import NIOCore
import RaftCore
import SecureChannels

/// The I/O layer around ``ClusterFormation``, for nodes that have a cluster secret.
extension ClusterNode {
    private static let roundPauseMilliseconds: Int64 = 250

    /// Loads the credentials of a member, or creates temporary ones that only prove possession of the secret.
    ///
    /// The identity file decides which applies, because it is written last.
    func loadCredentials(with secret: ClusterSecret) throws(ClusterError) {
        let directory = self.configuration.directory
        let mismatch = ClusterError.node(
            "cannot start: the cluster in '\(directory)' was not created with this --cluster-secret; restore the "
                + "original secret, or omit the option if the cluster was created without one"
        )
        if try IdentityFile(disk: self.disk, directory: directory).read()?.hasID == true {
            try self.loadCredentials()
            guard let own = self.credentials, secret.authority(of: own.authority) != nil else { throw mismatch }
            return
        }
        do {
            guard try CredentialsStore(dataDirectory: directory).loadAuthority() == nil else { throw mismatch }
            guard try !self.disk.list(directory).contains(Self.metadataFolder) else {
                throw ClusterError.node(
                    "cannot start: '\(directory)' has logs but no identity; restore '\(IdentityFile.name)', or start "
                        + "with an empty --data directory to join as a new node"
                )
            }
            let temporary = try secret.makeCredentials(name: self.name, at: self.time)
            self.tls = try NodeTLS(temporary, clock: self.configuration.clock)
        } catch {
            throw .node("\(error)")
        }
    }

    /// Waits until this node's host name resolves to this machine, because DNS may be updated after the node starts.
    func waitForOwnName() async throws(ClusterError) {
        let listen = self.configuration.listen
        guard listen.isHostName else { return }
        while await !Self.canListen(on: NodeAddress(host: listen.host, port: 0)) {
            try await self.pause("the name \(listen.host) in --listen does not resolve to this machine")
        }
    }

    /// Creates or joins a cluster, and waits for that until the node is stopped.
    func form(with secret: ClusterSecret) async throws(ClusterError) {
        self.formation = ClusterFormation(
            address: self.address.description,
            peers: self.configuration.peers.map(\.description),
            epoch: self.random.next()
        )
        while !self.identity.hasID {
            let replies = await self.probeAll()
            switch self.formation?.decide(replies) {
            case .create?:
                do {
                    try self.store.install(secret.makeCredentials(name: self.name, at: self.time), at: self.time)
                } catch {
                    throw .node("\(error)")
                }
                try self.loadCredentials()
                self.log("no peer belongs to a cluster, so this node is creating one")
                self.found()
            case .join(let member)?:
                do {
                    try await self.join(through: member, secret)
                } catch {
                    self.formation?.joinFailed()
                    try await self.pause("\(member) did not admit this node: \(ConnectionFailure.reason(error))")
                }
            case .wait(let reason)?: try await self.pause(reason)
            case nil: preconditionFailure("the formation state was created above")
            }
        }
    }

    private func pause(_ reason: String) async throws(ClusterError) {
        let text = "waiting for the cluster: \(reason)"
        self.startupProblem = text
        self.log(text)
        let pause = self.loop.scheduleTask(in: .milliseconds(Self.roundPauseMilliseconds)) {}
        try? await pause.futureResult.get()  // This fails only at shutdown.
        guard !self.isStopped, !Task.isCancelled else { throw .node("the node was stopped while it was \(text)") }
    }

    // MARK: Probes

    /// Probes the peers and, unless one of them is a member, the addresses of the seeds.
    private func probeAll() async -> [String: ClusterFormation.Reply] {
        var replies = await self.probe(self.configuration.peers)
        for case .report(.member, _, _) in replies.values { return replies }
        var others: [NodeAddress] = []
        for seed in self.configuration.seeds {
            // If the name does not resolve, its probe reports that.
            let addresses = (try? await self.files.runIfActive { seed.resolved() }) ?? []
            others += addresses.isEmpty ? [seed] : addresses
        }
        // Only the node that may create the cluster needs all replies. Otherwise the traffic would be quadratic.
        if self.formation?.isFirst != true, !others.isEmpty {
            others = [others[self.random.next(in: 0..<others.count)]]
        }
        replies.merge(await self.probe(others)) { _, later in later }
        return replies
    }

    private func probe(_ targets: [NodeAddress]) async -> [String: ClusterFormation.Reply] {
        await withTaskGroup(of: (String, ClusterFormation.Reply).self) { group in
            for target in Set(targets) { group.addTask { (target.description, await self.state(of: target)) } }
            var replies: [String: ClusterFormation.Reply] = [:]
            for await (target, reply) in group { replies[target] = reply }
            return replies
        }
    }

    private func state(of target: NodeAddress) async -> ClusterFormation.Reply {
        do {
            let reply = try await self.ask(target, .with { $0.isProbe = true })
            guard reply.hasProbe else { return .failure("the node runs an older version of Weir") }
            let probe = reply.probe
            let state: ClusterFormation.State =
                !reply.cluster.isEmpty ? .member : probe.isEmpty ? .empty(epoch: probe.epoch) : .joining
            return .report(state, address: probe.address, peers: probe.peers.map(\.address))
        } catch {
            return .failure(ConnectionFailure.reason(error))
        }
    }

    var probeReply: Weir_Cluster_JoinReply {
        var reply = Weir_Cluster_JoinReply()
        reply.probe.address = self.address.description
        if self.identity.hasID {
            reply.cluster = self.identity.cluster
            reply.authority = self.credentials?.authority.bytes ?? []
        } else if let formation = self.formation {
            reply.probe.peers = formation.peers.map { peer in .with { $0.address = peer } }
            if case .empty(let epoch) = formation.state { (reply.probe.isEmpty, reply.probe.epoch) = (true, epoch) }
        }
        return reply
    }

    // MARK: Joining

    private func join(through member: String, _ secret: ClusterSecret) async throws {
        guard let member = NodeAddress(member) else { throw ClusterError.refused("its address is invalid") }
        let probed = try await self.ask(member, .with { $0.isProbe = true })
        let certificate = try AuthorityCertificate(bytes: probed.authority)
        guard let authority = secret.authority(of: certificate) else { throw PeerRefusal.otherSecret }
        let key = PrivateKey.random()
        var request = self.joinRequest
        request.certificateRequest =
            CertificateRequest(name: self.name, key: key, authority: certificate.fingerprint).bytes
        request.signature = authority.key.sign(request.signedFields)
        let reply = try await self.ask(member, request)
        guard reply.refusal.isEmpty else { throw ClusterError.refused(reply.refusal) }
        let own = try NodeCredentials(authority: certificate, certificate: reply.certificate, key: key, at: self.time)
        try self.store.install(own, at: self.time)
        try self.loadCredentials()
        try self.become(reply, nil)
    }

    // MARK: Readiness

    /// The members whose host name now belongs to a newer member, which means that they have lost their disks.
    ///
    /// An IP address proves nothing, because its previous owner may return with another one.
    var supersededNodes: Set<ReplicaID> {
        guard self.configuration.secret != nil else { return [] }
        return Set(self.directory.supersededNodes.filter { NodeAddress($0.address)?.isHostName == true }.map(\.id))
    }

    /// Keeps a starting node unready until the cluster can tolerate a failure, so that a rolling restart waits for it.
    func checkStartup(_ membership: Membership) {
        guard self.startupProblem != nil else { return }
        let directory = self.directory
        let hasVoters =
            membership.voters.count > 1 || Set(self.configuration.peers).count < 3
            || self.configuration.view.voterCount == 1 || directory.nodes.values.contains { $0.status == .left }
        let isReplacing =
            self.supersededNodes.contains { directory.nodes[$0.node]?.address == self.address.description }
            || membership.voters.contains { directory.hasLeft($0.node) }
        let missing = directory.sortedGroups.first { name, _ in
            guard let own = self.hosts[name]?.replica?.membership else { return true }
            return own.isJoint || !own.isVoter(self.id)
        }
        if self.incarnation == nil {
            self.startupProblem = Self.unconfirmed
        } else if !hasVoters || isReplacing || membership.isJoint {
            self.startupProblem = "the cluster is still choosing its voters"
        } else if let missing, membership.isVoter(self.id) {
            self.startupProblem = "this node is still copying the group '\(missing.name)'"
        } else {
            self.startupProblem = nil
        }
    }

    static let unconfirmed = "no leader has confirmed this node yet; a majority of the voters must be running"
}

extension Weir_Cluster_JoinRequest {
    /// The content that a joining node signs with the authority's key, which binds the request to its own key.
    var signedFields: SignedFields {
        var fields = SignedFields(purpose: "weir join request 1")
        for bytes in [self.birth, self.certificateRequest] { fields.append(bytes) }
        for text in [self.address, self.httpAddress, self.clusterName, self.labels] { fields.append(Array(text.utf8)) }
        fields.append(UInt64(self.roles))
        return fields
    }
}
