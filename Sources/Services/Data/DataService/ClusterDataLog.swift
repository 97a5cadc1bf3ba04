internal import ClusterCore
package import ClusterService
internal import CoreTypes
package import DataCore
internal import Synchronization

/// The exact data of a cluster, as one of its nodes has them.
///
/// Isolation: any thread; followers are called on the node's event loop.
package final class ClusterDataLog: DataLog, NodeService {
    private struct State {
        var followers: [any DataFollower] = []
        var time = LedTime()

        /// Whether this node has lost touch with whoever leads.
        var isCutOff = false

        /// What the nodes are called.
        var names: [String: ReplicaID] = [:]

        /// Whether followers are about to look.
        var isShowing = false
        var figures: Figures?
    }

    /// What this node's copy has.
    private struct Figures {
        let byteCount: Int
        let spaceCount: Int
        let milliseconds: Int64
    }

    private struct Proposed: Sendable {
        let command: [UInt8]
        let give: @Sendable (Result<DataOutcome, ClusterError>) -> Void
    }

    private static let group = ".data"

    private let node: ClusterNode
    private let state = Mutex(State())

    /// What has come since the event loop looked; each caller bounds what it has under way.
    private let round = Mutex<[Proposed]>([])

    /// The node must have been started.
    package init(_ node: ClusterNode) {
        self.node = node
        node.post { $0.attach(self, observing: .data, receiving: nil) }
    }

    // MARK: Data log

    package func commit(_ requests: [DataRequest]) {
        // On the caller's thread: the event loop has enough to do.
        self.add(requests.map { Proposed(command: DataCommand.transact($0.transaction).encoded, give: $0.give) })
    }

    /// The same for one ``DataCommand``.
    package func commit(
        encoded command: [UInt8],
        _ give: @escaping @Sendable (Result<DataOutcome, ClusterError>) -> Void
    ) {
        self.add([Proposed(command: command, give: give)])
    }

    private func add(_ encoded: [Proposed]) {
        let isFirst = self.round.withLock { round in
            defer { round += encoded }
            return round.isEmpty
        }
        if isFirst { self.node.post { self.endRound($0) } }
    }

    private func endRound(_ node: isolated ClusterNode) {
        let round = self.round.withLock { exchange(&$0, with: []) }
        guard node.directory.groups[Self.group] == nil else { return self.propose(round, node) }
        // tidy:allow bridges from the event loop
        Task {
            do throws(ClusterError) {
                try await node.makeGroup(Self.group, of: .data)
                node.post { self.propose(round, $0) }
            } catch {
                for request in round { request.give(.failure(error)) }
            }
        }
    }

    static let feedRefusal = ClusterError.refused(
        "can't retain the changes of a map or renew a lease while a node runs an older version: upgrade all nodes"
    )

    /// In as few entries as hold them.
    private func propose(_ round: [Proposed], _ node: isolated ClusterNode) {
        var left = round[...]
        let version = node.version(of: .data)
        let isOld = version == Int(DataCommand.form)
        if version < DataCommand.feedForm {
            let needsFeeds = { (request: Proposed) in request.command.first == DataCommand.feedForm }
            for request in round where needsFeeds(request) { request.give(.failure(Self.feedRefusal)) }
            left.removeAll(where: needsFeeds)
        }
        while !left.isEmpty {
            var batch = DataBatch()
            let requests = left.prefix { batch.add(isOld ? DataCommand.inFirstForm($0.command) : $0.command) }
            left = left.dropFirst(requests.count)
            node.call(.command(batch.encoded), group: Self.group) { [batch] result in
                let outcomes = result.map { batch.outcomes(in: $0) }
                for (place, request) in requests.enumerated() { request.give(outcomes.map { $0[place] }) }
                self.showSoon()
            }
        }
    }

    /// Outcomes come together: those of a round are followed by one look.
    private func showSoon() {
        let isFirst = self.state.withLock { state in
            defer { state.isShowing = true }
            return !state.isShowing
        }
        guard isFirst else { return }
        self.node.post { node in
            let followers = self.state.withLock { state in
                state.isShowing = false
                return state.followers
            }
            if let view = node.view(of: Self.group) { self.show(view, to: followers) }
        }
    }

    package func ask(_ query: DataQuery, _ give: @escaping @Sendable (Result<[UInt8], ClusterError>) -> Void) {
        self.node.post { node in
            guard node.directory.groups[Self.group] == nil else {
                return node.call(.query(query.encoded), group: Self.group, give)
            }
            // A node that has just begun doesn't know yet what there is.
            // tidy:allow bridges from the event loop
            Task {
                do throws(ClusterError) {
                    guard try await node.hasGroup(Self.group) else {
                        return give(.success(DataStore().answer(query.encoded)))
                    }
                    node.post { $0.call(.query(query.encoded), group: Self.group, give) }
                } catch {
                    give(.failure(error))
                }
            }
        }
    }

    package func add(_ follower: any DataFollower) {
        self.state.withLock { $0.followers.append(follower) }
        self.show(to: follower)
    }

    package func remove(_ follower: any DataFollower) {
        self.state.withLock { $0.followers.removeAll { $0 === follower } }
    }

    package func show(to follower: any DataFollower) {
        self.node.post { node in
            if let view = node.view(of: Self.group) { self.show(view, to: [follower]) }
        }
    }

    // MARK: Requests to all nodes

    /// For a node's answer: it may look at a million actors first.
    private static let answerMilliseconds: Int64 = 5_000

    package func askNodes(_ question: [UInt8], _ give: @escaping @Sendable (Result<[[UInt8]], ClusterError>) -> Void) {
        // tidy:allow bridges to the event loop
        Task { [node] in
            // An older node would take the question for one about jobs.
            guard await node.version(of: .data) > 0 else { return give(.success([])) }
            let present = await node.members.filter(\.isPresent).map(\.id)
            let answers = await node.ask(question, of: present, .data, milliseconds: Self.answerMilliseconds)
            give(.success(present.compactMap { answers[$0] }))
        }
    }

    // MARK: Node service

    package func changed(_ group: GroupView) {
        let followers = self.state.withLock { state in
            state.isCutOff = false
            return state.followers
        }
        self.show(group, to: followers)
    }

    package func changed(_ members: [ClusterMember]) {
        var names: [String: ReplicaID] = [:]
        for member in members {
            // Of several with one label the first has it; numbers and addresses are each node's own.
            for name in DataPlaces.sharedNames(address: member.address, labels: member.labels.texts) {
                names[name] = names[name] ?? member.id
            }
            for name in ["\(member.id.node)", member.address] { names[name] = member.id }
        }
        self.state.withLock { $0.names = names }
    }

    package func lostLeader(of group: String) {
        let followers = self.state.withLock { state in
            state.isCutOff = true
            return state.followers
        }
        for follower in followers { self.show(to: follower) }
    }

    private func show(_ group: GroupView, to followers: [any DataFollower]) {
        guard let store = group.state as? DataStore else { return }
        let (isCutOff, names) = self.state.withLock { ($0.isCutOff, $0.names) }
        var places = DataPlaces(itself: group.itself, all: isCutOff ? [] : group.voters, names: names)
        places.life = group.life
        for follower in followers { follower.changed(store, places) }
    }

    /// Lets the time of the data pass, where this node leads them.
    package func ticked(_ node: isolated ClusterNode) {
        guard let view = node.view(of: Self.group), let store = view.state as? DataStore else { return }
        let now = node.now
        let tick = self.state.withLock { state in
            state.figures = Figures(
                byteCount: store.byteCount,
                spaceCount: store.bytes.count,
                milliseconds: store.time
            )
            return state.time.look(at: store, isLeader: view.isLeader, now: now)
        }
        guard let tick else { return }
        node.call(.command(tick.encoded), group: Self.group) { result in
            let outcome = (try? result.get()).flatMap { DataOutcome($0) }
            self.state.withLock { $0.time.ended(outcome) }
        }
    }

    package func count(into metrics: inout NodeMetrics) {
        guard let figures = self.state.withLock({ $0.figures }) else { return }
        metrics.add("data_bytes", "What the exact data take here.", .gauge, [("", figures.byteCount)])
        metrics.add("data_spaces", "Maps, queues, locks and programs with actors.", .gauge, [("", figures.spaceCount)])
        metrics.add(
            "data_led_seconds_total",
            "The time of the data: it passes while somebody leads them.",
            .counter,
            [("", Double(figures.milliseconds) / 1_000)]
        )
    }
}
