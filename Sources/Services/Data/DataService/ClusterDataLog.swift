internal import ClusterCore
package import ClusterService
internal import CoreTypes
package import DataCore
internal import Environment
internal import Locks
internal import WireFormat

/// A node's interface to the cluster's transactional store.
///
/// Isolation: any thread. Observers are called on the node's event loop.
package final class ClusterDataLog: DataLog, NodeService {
    private struct State {
        var followers: [any DataFollower] = []
        var time = TickPolicy()
        var deferred = DeferredWrites<Proposed>()
        var isStopped = false

        /// Whether this node has lost contact with the leader.
        var isCutOff = false

        /// The nodes by name.
        var names: [String: ReplicaID] = [:]

        /// Whether a call to the observers is already scheduled.
        var isShowing = false
        var metrics: Metrics?
    }

    /// The metrics of this node's replica.
    private struct Metrics {
        let byteCount: Int
        let spaceCount: Int
        let milliseconds: Int64
    }

    private struct Proposed: Sendable {
        let command: [UInt8]
        let give: @Sendable (Result<DataOutcome, ClusterError>) -> Void

        /// Converts the request to an older format, or returns nil if that format cannot represent it.
        func downgraded(toForm form: UInt8) -> Proposed? {
            DataCommand.downgrade(self.command, toForm: form).map { Proposed(command: $0, give: self.give) }
        }

        /// Fails the request because some nodes cannot read it.
        func refuse() {
            let needsFeeds = DataCommand.downgrade(self.command, toForm: DataCommand.feedForm) != nil
            self.give(.failure(needsFeeds ? ClusterDataLog.feedRefusal : ClusterDataLog.timerRefusal))
        }
    }

    private static let group = ".data"

    private let node: ClusterNode
    private let state = Mutex(State())

    /// The requests that are waiting for the event loop to collect them.
    ///
    /// Each caller limits the number of its own requests in flight.
    private let round = Mutex<[Proposed]>([])

    /// Creates the log.
    ///
    /// The node must already have been started.
    package init(_ node: ClusterNode) {
        self.node = node
        node.post { $0.attach(self, observing: .data, receiving: nil) }
    }

    // MARK: Data log

    package func commit(_ requests: [DataRequest]) {
        // Encode on the caller's thread to keep load off the event loop.
        self.add(requests.map { Proposed(command: DataCommand.transact($0.transaction).encoded, give: $0.give) })
    }

    /// Commits one encoded ``DataCommand``.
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
        "cannot retain the changes of a map or renew a lease while a node runs an older version: upgrade all nodes"
    )

    static let timerRefusal = ClusterError.refused(
        "cannot use named timers while a node runs an older version: upgrade all nodes"
    )

    /// Returns the newest command format that all members can read.
    ///
    /// A standalone node does not wait for the cluster directory to confirm the format.
    private static func form(on node: isolated ClusterNode) -> UInt8 {
        guard !node.configuration.isAlone else { return DataCommand.newestForm }
        return max(DataCommand.form, UInt8(clamping: node.version(of: .data)))
    }

    /// Proposes the requests in as few log entries as possible.
    ///
    /// `confirmedForm` is the format that the cluster's leader has confirmed, or nil if it has not been asked.
    private func propose(_ round: [Proposed], _ node: isolated ClusterNode, confirmedForm: UInt8? = nil) {
        let form = max(Self.form(on: node), confirmedForm ?? 0)
        var left = round[...]
        if form < DataCommand.newestForm {
            var tooNew: [Proposed] = []
            left = []
            for request in round {
                if let older = request.downgraded(toForm: form) { left.append(older) } else { tooNew.append(request) }
            }
            if confirmedForm != nil {
                for request in tooNew { request.refuse() }
            } else if !tooNew.isEmpty {
                self.proposeAfterConfirmingForm(tooNew, node)
            }
        }
        while !left.isEmpty {
            var batch = DataBatch()
            if form >= DataCommand.clockForm { batch.clock = Self.clock(of: node) }
            let requests = left.prefix { batch.add($0.command) }
            left = left.dropFirst(requests.count)
            node.call(.command(batch.encoded), group: Self.group, allowsRelay: true) { [batch] result in
                let outcomes = result.map { batch.outcomes(in: $0) }
                for (place, request) in requests.enumerated() {
                    let outcome = outcomes.map { $0[place] }
                    if case .success(.deferred) = outcome { self.postpone(request) } else { request.give(outcome) }
                }
                self.showSoon()
            }
        }
    }

    /// Asks the leader for the format before refusing requests, because this node's view may be out of date.
    private func proposeAfterConfirmingForm(_ requests: [Proposed], _ node: ClusterNode) {
        // tidy:allow bridges from the event loop
        Task {
            do throws(ClusterError) {
                let form = UInt8(clamping: try await node.confirmedVersion(of: .data))
                node.post { self.propose(requests, $0, confirmedForm: form) }
            } catch {
                for request in requests { request.give(.failure(error)) }
            }
        }
    }

    // MARK: Deferred transactions

    private var milliseconds: Int64 { Int64(self.now / .milliseconds(1)) }

    private func postpone(_ request: Proposed) {
        guard case .transact(let transaction)? = DataCommand(request.command) else {
            return request.give(.success(.unreadable))
        }
        let now = self.milliseconds
        let isKept = self.state.withLock { !$0.isStopped && $0.deferred.add(request, for: transaction, at: now) }
        if !isKept { request.give(.failure(.overloaded)) }
    }

    /// Resubmits the deferred transactions that are no longer blocked by a reservation.
    private func retryDeferred(in store: DataStore?) {
        let due = self.state.withLock {
            $0.deferred.isEmpty ? [] : $0.deferred.takeDue(in: store, at: self.milliseconds)
        }
        if !due.isEmpty { self.add(due) }
    }

    package func stop() {
        let waiting = self.state.withLock { state in
            state.isStopped = true
            return state.deferred.takeAll()
        }
        for request in waiting { request.give(.failure(.unavailable(group: Self.group))) }
    }

    /// Schedules one call to the observers for all outcomes of a batch of requests.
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
                return node.call(.query(query.encoded), group: Self.group, allowsRelay: true, give)
            }
            // A node that has just started does not know yet which groups exist. tidy:allow bridges from the event loop
            Task {
                do throws(ClusterError) {
                    guard try await node.hasGroup(Self.group) else {
                        return give(.success(DataStore().reply(query.encoded)))
                    }
                    node.post { $0.call(.query(query.encoded), group: Self.group, allowsRelay: true, give) }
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

    /// The timeout for a node's response.
    ///
    /// It allows time for the node to scan a million actors.
    private static let replyMilliseconds: Int64 = 5_000

    /// The limits on waiting for this node to replay the directory.
    private static let replayWaitsLimit: Int = 20
    private static let replayWaitMilliseconds: Int64 = 50

    package func askNodes(_ request: [UInt8], _ give: @escaping @Sendable (Result<[[UInt8]], ClusterError>) -> Void) {
        // tidy:allow bridges to the event loop
        Task { [node] in
            do throws(ClusterError) {
                // An older node would misread this as a request about jobs.
                guard try await node.confirmedVersion(of: .data) > 0 else { return give(.success([])) }
            } catch {
                return give(.failure(error))
            }
            // A restarted node has no member list until it has replayed the directory.
            for _ in 0..<Self.replayWaitsLimit where await node.version(of: .data) == 0 {
                await node.waitForChange(of: ClusterNode.metadataGroup, milliseconds: Self.replayWaitMilliseconds)
            }
            let present = await node.members.filter(\.isPresent).map(\.id)
            let replies = await node.ask(request, of: present, .data, milliseconds: Self.replyMilliseconds)
            give(.success(present.compactMap { replies[$0] }))
        }
    }

    // MARK: Node service

    package func changed(_ group: GroupView) {
        let followers = self.state.withLock { state in
            state.isCutOff = false
            return state.followers
        }
        self.show(group, to: followers)
        self.retryDeferred(in: group.state as? DataStore)
    }

    package func changed(_ members: [ClusterMember]) {
        var names: [String: ReplicaID] = [:]
        for member in members {
            // A label shared by several nodes resolves to the first of them. Node numbers and addresses are unique.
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
        places.incarnation = group.incarnation
        for follower in followers { follower.changed(store, places) }
    }

    // MARK: Time

    /// The message that requests a node's clock reading.
    ///
    /// It cannot be mistaken for an actor survey request, which is always longer than one byte.
    private static let clockRequest: [UInt8] = [0xFE]
    private static let clockTimeoutMilliseconds: Int64 = 2_000

    private static func clock(of node: isolated ClusterNode) -> ClockReading {
        ClockReading(node: node.id.node, clock: node.configuration.clock.millisecondsSince1970)
    }

    /// Returns the response to the leader's request for this node's clock, or nil for any other request.
    package func clock(for request: [UInt8]) -> [UInt8]? {
        guard request == Self.clockRequest else { return nil }
        var writer = MessageWriter()
        writer.write(self.node.configuration.clock.millisecondsSince1970)
        return writer.bytes
    }

    /// Returns whether the given request may be served now.
    ///
    /// A new leader serves no requests other than ticks until it has processed the deadlines that expired before it
    /// took over.
    package func admits(_ request: GroupRequest, at now: Int64) -> Bool {
        if self.state.withLock({ $0.time.isCurrent(at: now) }) { return true }
        guard case .command(let bytes) = request else { return false }
        return DataCommand.isTick(bytes)
    }

    /// Advances the store clock if this node is the leader.
    package func ticked(_ node: isolated ClusterNode) {
        guard let view = node.view(of: Self.group), let store = view.state as? DataStore else {
            return self.retryDeferred(in: nil)
        }
        self.retryDeferred(in: store)
        let (now, usesClocks) = (node.now, Self.form(on: node) >= DataCommand.clockForm)
        let voters = TickPolicy.Voters(view.allVoters.map(\.node), own: Self.clock(of: node), usesClocks: usesClocks)
        let (tick, polls) = self.state.withLock { state in
            state.metrics = Metrics(
                byteCount: store.byteCount,
                spaceCount: store.bytes.count,
                milliseconds: store.time
            )
            let tick = state.time.inspect(at: store, isLeader: view.isLeader, now: now, among: voters)
            return (tick, (usesClocks || store.usesClocks) && state.time.beginPoll(at: now))
        }
        for voter in view.allVoters where polls && voter != view.itself { self.askClock(of: voter, node) }
        guard let tick else { return }
        node.call(.command(tick.encoded), group: Self.group) { result in
            let outcome = (try? result.get()).flatMap { DataOutcome($0) }
            self.state.withLock { $0.time.ended(outcome) }
        }
    }

    private func askClock(of voter: ReplicaID, _ node: isolated ClusterNode) {
        let askedAt = node.now
        node.ask(Self.clockRequest, of: voter, .data, milliseconds: Self.clockTimeoutMilliseconds) { result in
            var reader = MessageReader((try? result.get()) ?? [])
            guard let clock = try? reader.read(Int64.self) else { return }
            self.node.post { node in
                let now = node.now
                self.state.withLock { $0.time.record(clock: clock, of: voter.node, askedAt: askedAt, respondedAt: now) }
            }
        }
    }

    package func count(into metrics: inout NodeMetrics) {
        guard let measured = self.state.withLock({ $0.metrics }) else { return }
        metrics.add("data_bytes", "Size of the transactional store on this node.", .gauge, [("", measured.byteCount)])
        metrics.add(
            "data_spaces",
            "Number of maps, queues, locks and programs with actors.",
            .gauge,
            [("", measured.spaceCount)]
        )
        metrics.add(
            "data_led_seconds_total",
            "The store clock, which determines when entries expire and timers fire.",
            .counter,
            [("", Double(measured.milliseconds) / 1_000)]
        )
    }
}
