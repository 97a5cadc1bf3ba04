import ClusterMessages
package import ClusterCore
package import CoreTypes
import Environment
import GossipCore
import NIOCore
import NIOPosix
import RaftCore

/// The replicas of this node.
extension ClusterNode {
    static let groupsFolder = "groups"
    static let metadataFolder = "metadata"

    /// The directory as this node knows it: what it says was decided, and there may be news.
    package var directory: ClusterDirectory {
        self.hosts[Self.metadataGroup]?.machine as? ClusterDirectory ?? ClusterDirectory()
    }

    /// Letters, digits, `-`, `_` and `.`, beginning with a letter or a digit: a group is a folder.
    package static func isGroupName(_ name: String) -> Bool {
        guard let first = name.utf8.first, name.utf8.count <= 64 else { return false }
        let isWord = { (byte: UInt8) in
            (0x30...0x39).contains(byte) || (0x41...0x5A).contains(byte) || (0x61...0x7A).contains(byte)
        }
        return isWord(first) && name.utf8.allSatisfy { isWord($0) || [0x2D, 0x2E, 0x5F].contains($0) }
    }

    /// `service`: whose group it is; nil for the directory's.
    func open(_ group: String, of service: String?, founding: RecoveredState) throws(ClusterError) {
        let place = service.map { GroupFolder(group: group, service: $0) }
        let folder = place.map { "\(Self.groupsFolder)/\($0.name)" } ?? Self.metadataFolder
        guard let machine = service.map({ self.kinds[$0]?.machine }) ?? ClusterDirectory.self else {
            throw .node("can't keep a replica of the group '\(group)': this node knows no service '\(service ?? "")'")
        }
        var configuration = self.configuration.raft
        configuration.tellsCommits = service.flatMap { self.kinds[$0]?.isFollowed } ?? false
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

    /// Those that this node has replicas of from before.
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

    /// Whether a service that this node knows may have a group of this name.
    private func mayHave(_ group: String, of service: String) -> Bool {
        guard let kind = self.kinds[service] else { return false }
        return Self.isGroupName(group) || group == kind.ownGroup
    }

    /// From now on the folder of the groups says that there must be metadata.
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

    func perform(_ outputs: [ReplicaHost.Output], of host: ReplicaHost) {
        for output in outputs {
            switch output {
            case .send(let message): self.send(.raft(message.encoded(group: host.group)), to: message.receiver)
            case .finished(let id, let outcome, let result): self.finished(id, outcome, result)
            case .serve(let reads): self.serve(reads, from: host)
            case .refused(let reads, let leader): for read in reads { self.tryAgain(read.rawValue, leader) }
            case .changed:
                if host.group == Self.metadataGroup { self.directoryChanged() } else { self.tellService(of: host) }
                self.wakeWaiters { $0.group == host.group }
            case .opened: if host.group == Self.metadataGroup { self.noteMetadata() }
            case .becameLeader(let term):
                if !self.configuration.isAlone { self.log("this node leads \(self.title(of: host)) in term \(term)") }
            case .steppedDown(let term):
                self.log("this node doesn't lead \(self.title(of: host)) any more, since term \(term)")
                self.tellService(of: host)
            case .missesLeader(let leader, let silence): self.noteMissing(leader, of: host, silence)
            case .failed(let reason, let mayRestart): self.failed(host, reason, mayRestart: mayRestart)
            }
        }
    }

    /// Says what an operator needs to know why leaders change: who was silent, and whether this node could have heard it.
    private func noteMissing(_ leader: ReplicaID, of host: ReplicaHost, _ silence: Int64) {
        let (delay, worked) = self.ticker?.worst ?? (.zero, .zero)
        let milliseconds = { (duration: Duration) in Int64(duration / .milliseconds(1)) }
        self.log(
            "node \(leader), which leads \(self.title(of: host)), was silent for \(silence) ms; this node was late by up to "
                + "\(milliseconds(delay)) ms itself, and worked for \(milliseconds(worked)) ms of them"
        )
    }

    private func title(of host: ReplicaHost) -> String {
        guard let service = host.service else { return "the cluster" }
        return self.kinds[service]?.ownGroup == host.group ? "the \(service)" : "the group '\(host.group)'"
    }

    /// A replica that stopped is opened again every second.
    private static let failureMilliseconds: Int64 = 5_000

    /// Opens the replica again after a while: what storage holds then is what counts.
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
                // Only then: a node that was started at another address says so itself before the directory does.
                let isNews = before == nil ? !self.greeters.contains(node.id) : before != node.address
                if isNews { self.learn(node.id, node.address) }
            }
        }
        self.introduce()
        self.tellMembers()
        // Who of their voters is up may have changed.
        for host in self.sortedHosts { self.tellService(of: host) }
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

    /// Takes a node off the cluster for good: nobody speaks to it any more, whatever certificate it has.
    ///
    /// One that is up gets nothing more to do, ends when others decide in its place, and only then has left.
    package func remove(_ number: UInt32) async throws(ClusterError) {
        guard let node = self.directory.nodes[number], node.status != .left else {
            throw .refused("can't remove node \(number): the cluster has no such node; 'weir nodes' lists them")
        }
        let voters = self.hosts[Self.metadataGroup]?.replica?.membership.voters ?? []
        let hasHeir = self.directory.nodes.values.contains {
            $0.id != node.id && $0.status == .up && $0.roles.contains(.voter)
        }
        guard voters != [node.id] || hasHeir else {
            throw .refused("can't remove node \(number): no other decides; add a node that may, or stop the cluster")
        }
        let command = DirectoryCommand.judge(node.id, node.status == .down ? .left : .leaving)
        _ = try await self.call(.command(command.encoded), group: Self.metadataGroup)
    }

    /// Has something done, once, when this node was asked to go and nobody needs it any more.
    package func whenRemoved(_ action: @escaping @Sendable () -> Void) {
        self.onRemoval = action
        if self.identity.hasLeft { action() }
    }

    /// After it has decided nothing for so long, others know that too.
    private static let idleMilliseconds: Int64 = 1_000

    /// Ends this node if it was asked to go.
    private func goIfAsked() {
        guard self.directory.nodes[self.id.node]?.status == .leaving, self.onRemoval != nil else { return }
        // Of a replica that is being opened nobody knows yet what it decides.
        guard !self.hosts.values.contains(where: { $0.replica?.membership.voters.contains(self.id) != false }) else {
            self.decidedAt = self.now
            return
        }
        guard self.now - self.decidedAt >= Self.idleMilliseconds else { return }
        self.leave()
    }

    /// Notes that this node belongs to the cluster no more, and ends it.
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

    /// The replica that a message is for; one is made where another node has made this one a member.
    func host(ofGroup name: String) -> ReplicaHost? {
        if let host = self.hosts[name] { return host }
        guard let group = self.directory.groups[name], !group.founders.contains(self.id) else { return nil }
        do { try self.open(name, of: group.service, founding: RecoveredState()) } catch { self.log("\(error)") }
        return self.hosts[name]
    }

    /// A replica that was without a leader for so long may not belong to its group any more, and is the last to hear that.
    private static let leaderlessMilliseconds: Int64 = 1_000

    /// Somebody who may know who leads a group, where this node has no replica that would know.
    func someMember(of group: String) -> ReplicaID? {
        if let host = self.hosts[group], self.now - host.ledAt < Self.leaderlessMilliseconds { return nil }
        let voters = self.hosts[Self.metadataGroup]?.replica?.membership.voters ?? []
        let candidates = voters.filter { $0 != self.id && !self.unreachable.contains($0) }
        return candidates.isEmpty ? nil : candidates[self.random.next(in: 0..<candidates.count)]
    }

    /// What this node's replica of a group answers, which may be behind the others; nil where it has none.
    package func knownAnswer(to query: [UInt8], in group: String) -> [UInt8]? {
        guard let host = self.hosts[group] else { return nil }
        // One that belongs to the group no more would give what it had then for ever; where nobody leads the cluster either,
        // there is nothing else.
        let isLed = { (host: ReplicaHost) in self.now - host.ledAt < Self.leaderlessMilliseconds }
        guard isLed(host) || self.hosts[Self.metadataGroup].map({ !isLed($0) }) ?? false else { return nil }
        return host.machine.answer(query)
    }

    /// Who may lead a group: one node where that is known.
    package func possibleLeaders(of group: String) -> [ReplicaID] {
        if let leader = self.hosts[group]?.replica?.leader { return [leader] }
        return self.hosts[Self.metadataGroup]?.replica?.membership.voters ?? []
    }

    /// Whether there is a group of this name, as far as anybody knows.
    package func hasGroup(_ name: String) async throws(ClusterError) -> Bool {
        if self.directory.groups[name] != nil { return true }
        return try await !self.call(.query(Array(name.utf8)), group: Self.metadataGroup).isEmpty
    }

    /// Makes a group of the voters where there is none of this name.
    ///
    /// `service`: What the group is for; `times`: how soon it takes its leader for lost, nil for the usual.
    package func makeGroup(
        _ name: String,
        of service: ServiceKind,
        times: GroupTimes? = nil
    ) async throws(ClusterError) {
        if let group = self.directory.groups[name], group.service == service.name { return }
        guard self.mayHave(name, of: service.name) else {
            throw .refused(
                "can't make a group '\(name)': a name has up to 64 letters, digits, '-', '_' and '.', and begins with a letter or a digit"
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
        // Whoever leads is too old itself.
        case .unreadable: throw self.missing(service, for: name, nil)
        case .refused, nil:
            throw .refused(
                "can't make the group '\(name)' of the \(service.name): another service has one of this name, or the cluster "
                    + "has \(ClusterDirectory.groupsLimit) groups, which is the limit"
            )
        }
    }

    /// Who decides in the cluster, which a node that begins has to read first.
    ///
    /// Empty where it never learns it.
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

    /// What this node decides as a leader: who is down, and who belongs to a group.
    func lookAtViews() {
        self.introduceIfNeeded()
        guard let metadata = self.hosts[Self.metadataGroup], let replica = metadata.replica else { return }
        if metadata.isLeader {
            let view = ViewKeeper.View(
                nodes: self.directory.sortedNodes,
                unreachable: self.unreachable,
                voters: replica.membership.voters,
                learners: replica.membership.learners,
                leader: self.id
            )
            for decision in self.keeper.look(at: view, now: self.now) { self.carryOut(decision, metadata) }
        }
        self.goIfAsked()
        if !replica.membership.isJoint, replica.membership.voters != self.toldVoters {
            self.toldVoters = replica.membership.voters
            let names = self.toldVoters.map(\.description).joined(separator: ", ")
            let title = "\(self.toldVoters.count == 1 ? "node" : "nodes") \(names)"
            if !self.configuration.isAlone { self.log("the cluster is decided by \(title)") }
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
            guard metadata.replica?.membership.isJoint == false else { return }
            self.change(metadata, voters, learners)
        }
    }

    private func change(_ host: ReplicaHost, _ voters: [ReplicaID], _ learners: [ReplicaID]) {
        // Nobody waits for it: where it is refused, the next look asks again.
        let id = ProposalID(rawValue: .max)
        self.perform(host.step(.changeMembership(id, target: Membership(voters: voters, learners: learners))), of: host)
    }

    /// A proposal of this leader that nobody waits for: what is lost is decided again.
    private func propose(_ command: DirectoryCommand) {
        guard let metadata = self.hosts[Self.metadataGroup] else { return }
        let proposal = Proposal(id: ProposalID(rawValue: .max), command: command.encoded)
        self.perform(metadata.step(.propose([proposal])), of: metadata)
    }

    /// Tells the others where this node is reached now, and what it says of itself, if they know something else.
    private func introduceIfNeeded() {
        let own = self.directory.nodes[self.id.node].flatMap { $0.id == self.id ? $0 : nil }
        if let own, own.address != self.address.description || own.httpAddress != self.httpAddress {
            self.introduce(.move(self.id, address: self.address.description, httpAddress: self.httpAddress))
        }
        let labels = self.ownLabels
        // Also where this node has no replica of the directory, or an older version that had one skipped them.
        if !self.hasSaidLabels, !labels.isEmpty || own.map({ !$0.labels.isEmpty }) ?? false {
            self.introduce(.label(self.id, labels)) { self.hasSaidLabels = true }
        }
    }

    private func introduce(_ command: DirectoryCommand, onDone: @escaping () -> Void = {}) {
        guard self.calls.numbers(where: { $0.request == .command(command.encoded) }).isEmpty else { return }
        Task {
            // Where nobody leads, the next look asks again.
            let result = try? await self.call(.command(command.encoded), group: Self.metadataGroup)
            if let result, case .done = DirectoryOutcome(result) { onDone() }
        }
    }
}
