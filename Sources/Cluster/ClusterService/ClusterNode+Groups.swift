package import ClusterCore
import ClusterMessages
package import CoreTypes
import Environment
import EventLoops
import GossipCore
import NIOCore
import RaftCore

/// Management of this node's replicas.
extension ClusterNode {
    static let groupsFolder = "groups"
    static let metadataFolder = "metadata"

    /// This node's replica of the cluster directory, which contains only committed changes but may be out of date.
    package var directory: ClusterDirectory {
        self.hosts[Self.metadataGroup]?.machine as? ClusterDirectory ?? ClusterDirectory()
    }

    /// Returns whether a group name is valid.
    ///
    /// The name is used as a folder name, so it must consist of letters, digits, `-`, `_` and `.`, and start with a
    /// letter or a digit.
    package static func isGroupName(_ name: String) -> Bool {
        guard let first = name.utf8.first, name.utf8.count <= 64 else { return false }
        let isWord = { (byte: UInt8) in
            (0x30...0x39).contains(byte) || (0x41...0x5A).contains(byte) || (0x61...0x7A).contains(byte)
        }
        return isWord(first) && name.utf8.allSatisfy { isWord($0) || [0x2D, 0x2E, 0x5F].contains($0) }
    }

    /// Opens this node's replica of a group.
    ///
    /// `service` is the service that owns the group, or nil for the metadata group.
    func open(_ group: String, of service: String?, founding: RecoveredState) throws(ClusterError) {
        let place = service.map { GroupFolder(group: group, service: $0) }
        let folder = place.map { "\(Self.groupsFolder)/\($0.name)" } ?? Self.metadataFolder
        guard let machine = service.map({ self.kinds[$0]?.machine }) ?? ClusterDirectory.self else {
            throw .node(
                "cannot host a replica of the group '\(group)': this node does not support the service "
                    + "'\(service ?? "")'"
            )
        }
        var configuration = self.configuration.raft
        configuration.notifiesCommits = service.flatMap { self.kinds[$0]?.isFollowed } ?? false
        do {
            self.hosts[group] = try ReplicaHost(
                group: group,
                service: service,
                id: self.id,
                machine: machine,
                founding: founding,
                place: (self.disk, "\(self.configuration.directory)/\(folder)"),
                configuration: configuration,
                seed: self.random.next(),
                now: self.now
            ) { event in
                self.loop.execute { self.assumeIsolated { $0.handle(event, group) } }
            }
            if let times = self.directory.groups[group]?.times { self.hosts[group]?.use(times) }
        } catch {
            throw .node("\(error)")
        }
    }

    /// Opens the replicas that are already stored in the data directory.
    func openKnownGroups() throws(ClusterError) {
        let directory = self.configuration.directory
        let names: [String]
        do {
            guard try self.disk.list(directory).contains(Self.groupsFolder) else { return }
            names = try self.disk.list("\(directory)/\(Self.groupsFolder)")
        } catch {
            throw .node("\(error)")
        }
        for place in names.compactMap({ GroupFolder(name: $0) }) where self.mayHave(place.group, of: place.service) {
            try self.open(place.group, of: place.service, founding: RecoveredState())
        }
    }

    /// Returns whether this node supports the given service and the group name is valid for that service.
    private func mayHave(_ group: String, of service: String) -> Bool {
        guard let kind = self.kinds[service] else { return false }
        return Self.isGroupName(group) || group == kind.ownGroup
    }

    /// Creates the groups folder.
    ///
    /// If the folder exists when the node restarts, the cluster metadata must exist too.
    private func noteMetadata() {
        do {
            try self.disk.createDirectory("\(self.configuration.directory)/\(Self.groupsFolder)")
        } catch {
            self.log("\(error)")
        }
    }

    private func handle(_ event: ReplicaStorage.Event, _ group: String) {
        guard let host = self.hosts[group] else { return }
        self.perform(host.handle(event), of: host)
        self.flushLinks()
    }

    private func applyLater(in group: String) {
        // The event loop would run a task that is already due before it reads its connections.
        self.loop.scheduleTask(in: .milliseconds(1)) {
            self.assumeIsolated { node in
                guard let host = node.hosts[group] else { return }
                node.perform(host.applyPostponed(), of: host)
                node.flushLinks()
            }
        }
    }

    func perform(_ outputs: [ReplicaHost.Output], of host: ReplicaHost) {
        for output in outputs {
            switch output {
            case .send(let message): self.send(.raft(message.encoded(group: host.group)), to: message.receiver)
            case .finished(let id, let outcome, let result): self.finished(id, outcome, result)
            case .serve(let reads): self.serve(reads, from: host)
            case .refused(let reads, let leader): for read in reads { self.tryAgain(read.rawValue, leader) }
            case .changed:
                if host.group == Self.metadataGroup { self.directoryChanged() } else { self.notifyService(of: host) }
                self.wakeWaiters { $0.group == host.group }
            case .postponed: self.applyLater(in: host.group)
            case .opened: if host.group == Self.metadataGroup { self.noteMetadata() }
            case .becameLeader(let term):
                if !self.configuration.isAlone {
                    self.log("this node is the leader of \(self.title(of: host)) in term \(term)")
                }
            case .steppedDown(let term):
                self.log("this node is no longer the leader of \(self.title(of: host)), as of term \(term)")
                self.notifyService(of: host)
            case .missesLeader(let leader, let silence): self.noteMissing(leader, of: host, silence)
            case .failed(let reason, let mayRestart): self.failed(host, reason, mayRestart: mayRestart)
            }
        }
    }

    /// Logs a leader timeout together with this node's own timer delay, so that an operator can diagnose leader
    /// changes.
    private func noteMissing(_ leader: ReplicaID, of host: ReplicaHost, _ silence: Int64) {
        let (delay, worked) = self.ticker?.worst ?? (.zero, .zero)
        let milliseconds = { (duration: Duration) in Int64(duration / .milliseconds(1)) }
        self.log(
            "node \(leader), the leader of \(self.title(of: host)), was silent for \(silence) ms; this node's own "
                + "timer was delayed by up to \(milliseconds(delay)) ms, including \(milliseconds(worked)) ms of busy "
                + "time"
        )
    }

    private func title(of host: ReplicaHost) -> String {
        guard let service = host.service else { return "the cluster" }
        return self.kinds[service]?.ownGroup == host.group ? "the \(service)" : "the group '\(host.group)'"
    }

    /// The time in milliseconds for which the node's status reports a failure of the metadata replica.
    ///
    /// A failed replica is reopened every second.
    private static let failureMilliseconds: Int64 = 5_000

    /// Stops a failed replica and, if it may restart, reopens it from storage after a delay.
    private func failed(_ host: ReplicaHost, _ reason: String, mayRestart: Bool) {
        guard !self.isStopped else { return }
        let what = "the replica of \(self.title(of: host)) stopped: \(reason)"
        self.log(what)
        if !mayRestart {
            self.failure = (what, .max)
        } else if host.group == Self.metadataGroup, self.failure?.end != .max {
            self.failure = (reason, self.now + Self.failureMilliseconds)
        }
        host.stop()
        guard mayRestart else { return }
        let (group, service, failed) = (host.group, host.service, ObjectIdentifier(host))
        self.loop.scheduleTask(in: .seconds(1)) {
            self.assumeIsolated { node in
                guard !node.isStopped, node.hosts[group].map({ ObjectIdentifier($0) }) == failed else { return }
                do { try node.open(group, of: service, founding: RecoveredState()) } catch { node.log("\(error)") }
            }
        }
    }

    // MARK: The directory

    private func directoryChanged() {
        let directory = self.directory
        self.commonVersions = directory.commonVersions
        for node in directory.sortedNodes {
            if node.status == .left {
                self.forget(node.id)
            } else {
                let before = self.listedAddresses.updateValue(node.address, forKey: node.id)
                // Keep the known address unless the directory entry has changed, because a node that restarts at a new
                // address announces it before the cluster directory is updated.
                let hasChanged = before == nil ? !self.greeters.contains(node.id) : before != node.address
                if hasChanged { self.learn(node.id, node.address) }
            }
        }
        self.introduce()
        self.notifyMembersChanged()
        // The set of voters that are up may have changed.
        for host in self.sortedHosts { self.notifyService(of: host) }
        self.noteIdentity()
        for (name, group) in directory.sortedGroups where group.founders.contains(self.id) && self.hosts[name] == nil {
            let founding = RecoveredState.founding(Membership(voters: group.founders))
            do { try self.open(name, of: group.service, founding: founding) } catch { self.log("\(error)") }
        }
        for (name, group) in directory.groups { if let times = group.times { self.hosts[name]?.use(times) } }
    }

    private func forget(_ node: ReplicaID) {
        self.listedAddresses[node] = nil
        guard self.addresses.removeValue(forKey: node) != nil else { return }
        self.links.removeValue(forKey: node)?.close()
        self.bulkLinks.removeValue(forKey: node)?.close()
        self.introduced.remove(node)
        self.unreachable.remove(node)
        self.perform(self.gossip.step(.removed(node)))
    }

    /// Removes a node from the cluster permanently.
    ///
    /// Members then refuse its connections, even if it has a valid certificate.
    ///
    /// A node that is up is assigned no new work, exits once other nodes have replaced it as a voter, and is only then
    /// marked as having left.
    package func remove(_ number: UInt32) async throws(ClusterError) {
        guard let node = self.directory.nodes[number], node.status != .left else {
            throw .refused("cannot remove node \(number): the cluster has no such node; 'weir nodes' lists them")
        }
        let voters = self.hosts[Self.metadataGroup]?.replica?.membership.voters ?? []
        let hasSuccessor = self.directory.nodes.values.contains {
            $0.id != node.id && $0.status == .up && $0.roles.contains(.voter)
        }
        guard voters != [node.id] || hasSuccessor else {
            throw .refused(
                "cannot remove node \(number): it is the only voter; add a node that can vote, or stop the cluster"
            )
        }
        let command = DirectoryCommand.judge(node.id, node.status == .down ? .left : .leaving)
        _ = try await self.call(.command(command.encoded), group: Self.metadataGroup)
    }

    /// Registers an action to run once, when this node has been asked to leave and is no longer needed.
    package func whenRemoved(_ action: @escaping @Sendable () -> Void) {
        self.onRemoval = action
        if self.identity.hasLeft { action() }
    }

    /// The delay in milliseconds before a leaving node exits after it stops voting, so that the other nodes can learn
    /// of the change.
    private static let idleMilliseconds: Int64 = 1_000

    /// Leaves the cluster if this node has been asked to leave, is no longer a voter and has handed over its data.
    private func leaveIfAsked() {
        guard self.directory.nodes[self.id.node]?.status == .leaving, self.onRemoval != nil else { return }
        // A replica that is still loading may turn out to be a voter.
        guard !self.hosts.values.contains(where: { $0.replica?.membership.voters.contains(self.id) != false }) else {
            self.decidedAt = self.now
            return
        }
        guard self.now - self.decidedAt >= Self.idleMilliseconds else { return }
        guard !self.services.contains(where: { $0.isHandingOver }) else { return }
        self.leave()
    }

    /// Records that this node no longer belongs to the cluster, and runs the removal action.
    func leave() {
        guard !self.identity.hasLeft else { return }
        self.log("this node was removed from the cluster")
        self.identity.hasLeft = true
        let (identity, log, onRemoval) = (self.identity, self.log, self.onRemoval)
        let file = IdentityFile(disk: self.disk, directory: self.configuration.directory)
        self.files.submit { _ in
            do { try file.write(identity) } catch { log("\(error)") }
            onRemoval?()
        }
    }

    /// Returns the local replica of the given group, creating it if another node has added this node to the group.
    func host(ofGroup name: String) -> ReplicaHost? {
        if let host = self.hosts[name] { return host }
        guard let group = self.directory.groups[name], !group.founders.contains(self.id) else { return nil }
        do { try self.open(name, of: group.service, founding: RecoveredState()) } catch { self.log("\(error)") }
        return self.hosts[name]
    }

    /// The time in milliseconds without a leader after which a replica suspects that it has been removed from its group
    /// without notice.
    private static let leaderlessMilliseconds: Int64 = 1_000

    /// Returns a node that may know the leader of a group, or nil if the local replica has recently heard from a
    /// leader.
    func someMember(of group: String) -> ReplicaID? {
        if let host = self.hosts[group], self.now - host.ledAt < Self.leaderlessMilliseconds { return nil }
        let voters = self.hosts[Self.metadataGroup]?.replica?.membership.voters ?? []
        let candidates = voters.filter { $0 != self.id && !self.unreachable.contains($0) }
        return candidates.isEmpty ? nil : candidates[self.random.next(in: 0..<candidates.count)]
    }

    /// Evaluates a query on this node's replica, which may be stale.
    ///
    /// Returns nil if the node has no usable replica.
    package func localReply(to query: [UInt8], in group: String) -> [UInt8]? {
        guard let host = self.hosts[group] else { return nil }
        // Do not use a leaderless replica, which may have been removed from its group and would then stay stale
        // forever. The exception is when the cluster has no leader either, because no fresher state is then available.
        let isLed = { (host: ReplicaHost) in self.now - host.ledAt < Self.leaderlessMilliseconds }
        guard isLed(host) || self.hosts[Self.metadataGroup].map({ !isLed($0) }) ?? false else { return nil }
        return host.machine.reply(query)
    }

    /// Returns the leader of a group if it is known, or otherwise all voters.
    package func possibleLeaders(of group: String) -> [ReplicaID] {
        if let leader = self.hosts[group]?.replica?.leader { return [leader] }
        return self.hosts[Self.metadataGroup]?.replica?.membership.voters ?? []
    }

    /// Returns whether the given group exists, querying the leader if the local directory does not list it.
    package func hasGroup(_ name: String) async throws(ClusterError) -> Bool {
        if self.directory.groups[name] != nil { return true }
        return try await !self.call(.query(Array(name.utf8)), group: Self.metadataGroup).isEmpty
    }

    /// Creates a group on the cluster's voters, unless it already exists.
    ///
    /// `service` is the service that owns the group. `times` holds its Raft timeouts, or is nil for the defaults.
    package func makeGroup(
        _ name: String,
        of service: ServiceKind,
        times: GroupTimes? = nil
    ) async throws(ClusterError) {
        if let group = self.directory.groups[name], group.service == service.name { return }
        guard self.mayHave(name, of: service.name) else {
            throw .refused(
                "cannot create the group '\(name)': a name must start with a letter or a digit, contain only letters, "
                    + "digits, '-', '_' and '.', and be at most 64 characters long"
            )
        }
        let founders = await self.knownVoters()
        guard !founders.isEmpty else { throw .unavailable(group: name) }
        let command = DirectoryCommand.createGroup(
            name: name,
            service: service.name,
            founders: founders,
            times: times
        )
        let result = try await self.call(.command(command.encoded), group: Self.metadataGroup)
        switch DirectoryOutcome(result) {
        case .done: return
        case .outdated(let node): throw self.missing(service, for: name, node)
        // The leader's own version is too old.
        case .unreadable: throw self.missing(service, for: name, nil)
        case .refused, nil:
            throw .refused(
                "cannot create the group '\(name)' for the \(service.name) service: another service has a group with "
                    + "this name, or the cluster has reached the limit of \(ClusterDirectory.groupsLimit) groups"
            )
        }
    }

    /// Returns the cluster's voters, waiting for them to be loaded if this node is still starting.
    ///
    /// Returns an empty array after a timeout.
    private func knownVoters() async -> [ReplicaID] {
        let deadline = self.now + self.configuration.callTimeout
        while true {
            let voters = self.hosts[Self.metadataGroup]?.replica?.membership.voters ?? []
            let left = deadline - self.now
            guard voters.isEmpty, left > 0, !self.isStopped else { return voters }
            await self.waitForChange(of: Self.metadataGroup, milliseconds: left)
        }
    }

    // MARK: Views

    /// Proposes changes of node status and group membership for the groups that this node leads.
    func checkViews() {
        self.introduceIfNeeded()
        guard let metadata = self.hosts[Self.metadataGroup], let replica = metadata.replica else { return }
        if metadata.isLeader {
            var view = ViewKeeper.View(
                nodes: self.directory.sortedNodes,
                unreachable: self.unreachable,
                voters: replica.membership.voters,
                learners: replica.membership.learners,
                leader: self.id
            )
            if !self.unreachable.isEmpty { view.superseded = self.supersededNodes }
            for decision in self.keeper.inspect(at: view, now: self.now) { self.carryOut(decision, metadata) }
        }
        self.leaveIfAsked()
        self.checkStartup(replica.membership)
        if let problem = self.directoryProblem { self.log("warning: \(problem)") }
        if !replica.membership.isJoint, replica.membership.voters != self.loggedVoters {
            self.loggedVoters = replica.membership.voters
            let names = self.loggedVoters.map(\.description).joined(separator: ", ")
            let title = "\(self.loggedVoters.count == 1 ? "node" : "nodes") \(names)"
            if !self.configuration.isAlone { self.log("the cluster's voters are now: \(title)") }
        }
        for host in self.sortedHosts where host !== metadata && host.isLeader {
            guard let membership = host.replica?.membership, !membership.isJoint else { continue }
            let change = ViewKeeper.step(
                from: (membership.voters, membership.learners),
                to: (replica.membership.voters, [])
            )
            if let change { self.change(host, change.voters, change.learners) }
        }
    }

    private func carryOut(_ decision: ViewKeeper.Decision, _ metadata: ReplicaHost) {
        switch decision {
        case .judge(let node, let status): self.propose(.judge(node, status))
        case .changeMembership(let voters, let learners):
            guard let replica = metadata.replica, !replica.membership.isJoint else { return }
            // A node needs a quorum to finish joining, so the quorum must not depend on it before it has the log.
            let added = voters.filter { !replica.membership.isVoter($0) }
            guard added.allSatisfy({ replica.matchIndex(of: $0) ?? .zero > .zero }) else { return }
            self.change(metadata, voters, learners)
        }
    }

    private func change(_ host: ReplicaHost, _ voters: [ReplicaID], _ learners: [ReplicaID]) {
        // No caller waits for the result. If the change is rejected, the next check proposes it again.
        let id = ProposalID(rawValue: .max)
        self.perform(host.step(.changeMembership(id, target: Membership(voters: voters, learners: learners))), of: host)
    }

    /// Proposes a directory change without waiting for the result.
    ///
    /// A lost proposal is repeated by a later check.
    private func propose(_ command: DirectoryCommand) {
        guard let metadata = self.hosts[Self.metadataGroup] else { return }
        let proposal = Proposal(id: ProposalID(rawValue: .max), command: command.encoded)
        self.perform(metadata.step(.propose([proposal])), of: metadata)
    }

    /// Proposes this node's current addresses and labels if its directory entry is out of date.
    private func introduceIfNeeded() {
        let own = self.directory.nodes[self.id.node].flatMap { $0.id == self.id ? $0 : nil }
        if let own, own.address != self.address.description || own.httpAddress != self.httpAddress {
            self.introduce(.move(self.id, address: self.address.description, httpAddress: self.httpAddress))
        }
        let labels = self.ownLabels
        // Send the labels even if this node has no replica of the directory, or if an older version skipped them when
        // applying the log to its replica.
        if !self.hasReportedLabels, !labels.isEmpty || own.map({ !$0.labels.isEmpty }) ?? false {
            self.introduce(.label(self.id, labels)) { self.hasReportedLabels = true }
        }
    }

    private func introduce(_ command: DirectoryCommand, onDone: @escaping () -> Void = {}) {
        guard self.calls.numbers(where: { $0.request == .command(command.encoded) }).isEmpty else { return }
        Task {
            // If there is no leader, the next check retries.
            let result = try? await self.call(.command(command.encoded), group: Self.metadataGroup)
            if let result, case .done = DirectoryOutcome(result) { onDone() }
        }
    }
}
