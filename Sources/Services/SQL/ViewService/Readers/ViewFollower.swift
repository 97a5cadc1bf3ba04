internal import CatalogCore
internal import Columns
internal import CoreTypes
internal import Environment
internal import JobManagement
internal import JobsCore
internal import Locks
internal import Platform
internal import QueryExecution
internal import QueryPlan
internal import Storage
internal import ViewSnapshots

/// The threads that follow the committed checkpoints of views and load them.
///
/// The node's notification only starts a *round*, which reads the jobs and the catalog linearizably. Rounds run one at a
/// time, so no view goes backwards, even while this node's replica is catching up.
///
/// Isolation: any thread.
final class ViewFollower: Sendable {
    let link: JobsLink
    let manifests: ViewManifests
    let state = Mutex(FollowedViews())
    let clock = SystemMonotonicClock()

    private let store: any CatalogStore
    private let space: RunSpace

    /// The channel for notifications and metrics.
    private let toNode: JobsLink.Send

    /// Whether this is a node's SQL process, and not a worker, which needs its views until its job ends.
    let servesClients: Bool

    /// The node's count of changes, which is nil while a request for it is outstanding.
    private let changeCount = Mutex<[UInt8]?>([])
    private let waiters = Mutex<[Int: Wakeup]>([:])
    private let waiterCount = Atomic(0)
    private let wakeup = Wakeup()
    private let loaders = (0..<4).map { _ in Wakeup() }

    private static let heartbeatMilliseconds: Int64 = 1_000

    /// The interval between rounds on a node that has no replica, and between attempts after a failure.
    static let pollMilliseconds: Int64 = 100
    private static let spacingMilliseconds: Int64 = 5

    /// The number of times that a round starts again because the catalog has changed during it.
    private static let rereadLimit = 8

    init(store: any CatalogStore, toNode: @escaping JobsLink.Send, servesClients: Bool, memoryBytes: Int) throws {
        (self.store, self.toNode, self.servesClients) = (store, toNode, servesClients)
        self.space = RunSpace(memoryBytes: memoryBytes, spillDirectory: LocalScratchSpace.standardDirectory)
        self.link = JobsLink(send: toNode)
        self.manifests = ViewManifests(self.link)
        try DetachedThread.start(name: "weir-views") { self.follow() }
        for wakeup in self.loaders {
            try DetachedThread.start(name: "weir-loader") { while true { if !self.loadNext() { wakeup.wait() } } }
        }
    }

    // MARK: Waiting

    /// Calls `check` after every change, and at least every ``pollMilliseconds``, until it returns a value.
    func wait<Value>(
        _ cancellation: QueryCancellation,
        pause: Int64 = ViewFollower.pollMilliseconds,
        until check: () throws(QueryError) -> Value?
    ) throws(QueryError) -> Value {
        let (wakeup, number) = self.listen()
        defer { self.stopListening(number) }
        while true {
            if let value = try check() { return value }
            if cancellation.isCancelled { throw .cancelled }
            wakeup.wait(milliseconds: pause)
        }
    }

    /// Returns a signal that is raised after every change, and the number by which it is removed.
    func listen() -> (wakeup: Wakeup, number: Int) {
        let (wakeup, number) = (Wakeup(), self.waiterCount.wrappingAdd(1, ordering: .relaxed).newValue)
        self.waiters.withLock { $0[number] = wakeup }
        return (wakeup, number)
    }

    func stopListening(_ number: Int) { self.waiters.withLock { $0[number] = nil } }

    /// Starts a round, and returns its number.
    func requestRound() -> UInt64 {
        defer { self.wakeup.signal() }
        return self.state.withLock { $0.startedRound + 1 }
    }

    /// Waits until everything that was committed before the call is known.
    func synchronize(_ cancellation: QueryCancellation) throws(QueryError) {
        let (deadline, first) = (
            self.clock.now + FollowedViews.silenceLimit, self.state.withLock { $0.startedRound + 1 }
        )
        try self.wait(cancellation) { () throws(QueryError) -> Void? in
            let (started, finished) = self.state.withLock { ($0.startedRound, $0.finishedRound) }
            if finished >= first { return () }
            if started < first { self.wakeup.signal() }
            guard self.clock.now < deadline else { throw .noLeader }
            return nil
        }
    }

    private func notifyWaiters() { for wakeup in self.waiters.withLock({ $0 }).values { wakeup.signal() } }

    // MARK: Rounds

    private func follow() {
        let spacing = Wakeup()
        var (reportedAt, watched) = (Duration.zero, Set<UInt64>())
        self.wakeup.wait()
        while true {
            let isNotified = (try? self.round()) == true
            let isIdle = self.state.withLock { $0.views.isEmpty } && self.waiters.withLock { $0.isEmpty }
            self.notifyWaiters()
            if isIdle || self.clock.now - reportedAt >= .milliseconds(Self.heartbeatMilliseconds) {
                reportedAt = self.clock.now
                self.trim(isDiskFull: false)
                let values = self.state.withLock {
                    "\(self.space.usedBytes) \($0.subscriptionCount) \($0.evictionCount)"
                }
                if self.servesClients { self.toNode([ViewNodeService.Request.report.rawValue] + values.utf8) { _ in } }
                self.manifests.keepOnly(self.state.withLock { $0.generations.jobs }.values)
            }
            guard !isIdle else {
                self.wakeup.wait()
                continue
            }
            // A worker's request names its jobs, so it is sent again when they are others.
            if !self.servesClients, case let ids = self.state.withLock({ Set($0.views.values.compactMap(\.job?.id)) }),
                exchange(&watched, with: ids) != ids
            {
                self.changeCount.withLock { $0 = [] }
            }
            if let seen = self.changeCount.withLock({ $0.take() }) {
                let jobs = JobWatchers.request(self.state.withLock { $0.views.values.compactMap(\.job) })
                let kind: ViewNodeService.Request = self.servesClients ? .watch : .watchJobs
                self.toNode([kind.rawValue] + (self.servesClients ? seen : jobs)) { count in
                    self.changeCount.withLock { $0 = count ?? [] }
                    if count != nil { self.wakeup.signal() }
                }
            }
            spacing.wait(milliseconds: Self.spacingMilliseconds + Int64(self.state.withLock { $0.views.count }) / 4)
            self.wakeup.wait(milliseconds: isNotified ? Self.heartbeatMilliseconds : Self.pollMilliseconds)
        }
    }

    /// Runs a round, and returns whether this node has a replica of the jobs.
    private func round() throws -> Bool {
        var (number, version) = self.state.withLock { state in
            state.startedRound += 1
            return (state.startedRound, state.catalog?.version)
        }
        for attempt in 0...Self.rereadLimit {
            let now = self.clock.now
            let (generations, catalog) = (try self.link.generations(), try self.store.latest())
            // If the catalog is the same before and after the jobs were read, both describe the same moment.
            guard exchange(&version, with: catalog.version) == catalog.version || attempt == Self.rereadLimit else {
                continue
            }
            let dueCount = self.state.withLock { [number] state in
                state.update(catalog, generations, round: number, at: now)
                return state.views.values.count(where: \.isBehind)
            }
            if dueCount > 0 { for loader in self.loaders { loader.signal() } }
            return generations.hasReplica
        }
        return false
    }

    // MARK: Loading

    /// Loads the view that has waited longest, or returns false if none is due.
    private func loadNext() -> Bool {
        let next = self.state.withLock { state -> (Int, FollowedView, [ReplicaID])? in
            let now = self.clock.now
            let due = state.views.lazy.filter { $1.isBehind && !$1.isLoading && $1.retryAt <= now }
            guard let (oid, view) = due.min(by: { $0.value.loadedRound < $1.value.loadedRound }) else { return nil }
            state.views[oid]?.isLoading = true
            return (oid, view, state.generations.present)
        }
        guard let (oid, before, present) = next else { return false }
        let startedAt = self.clock.now
        let result = Result { () throws(QueryError) in try self.load(before, oid, present) }
        var isDiskFull = false
        self.state.withLock { state in
            guard var view = state.views[oid], view.gate === before.gate else { return }
            let now = self.clock.now
            view.isLoading = false
            switch result {
            case .success(let served?):
                state.register(served)
                let lagging: [[SourceVersion]] =
                    now < view.history.keptUntil ? state.versions(behind: served, of: oid) : []
                view.history.add(view.served, before: served, lagging: lagging)
                (view.served, view.problem, view.loadedRound) = (served, nil, before.wantedRound)
            case .success(nil):
                view.loadedRound = before.wantedRound
                view.note(.building, from: view.served == nil ? now : now + FollowedViews.silenceLimit)
            case .failure(.catchingUp):
                view.problem = nil
                if view.wantedRound == before.wantedRound { view.retryAt = now + .milliseconds(Self.pollMilliseconds) }
            case .failure(let error):
                isDiskFull = error.isSpillFailure
                view.note(error, from: isDiskFull && view.served == nil ? now : now + FollowedViews.silenceLimit)
                let pause = Duration.milliseconds(Self.pollMilliseconds) + (isDiskFull ? now - startedAt : .zero)
                if view.wantedRound == before.wantedRound || isDiskFull { view.retryAt = now + pause }
            }
            state.store(view, oid)
        }
        if isDiskFull { self.trim(isDiskFull: true) }
        self.notifyWaiters()
        return true
    }

    private func trim(isDiskFull: Bool) {
        guard self.servesClients else { return }
        self.state.withLock { $0.trim(memoryBytes: self.space.limitBytes, isDiskFull: isDiskFull, now: self.clock.now) }
    }

    /// Returns whether a checkpoint includes all input of the snapshot that is being served.
    ///
    /// The last checkpoint of a replaced job may be ahead of its successor, which is therefore asked to catch up.
    private func hasOvertaken(_ checkpoint: ViewCheckpoint, _ view: FollowedView, _ oid: Int) -> Bool {
        // A stream that has restarted may have read the previous job's checkpoints.
        guard view.served != nil || view.isStreamed, let job = view.job, job.id != view.served?.job,
            !job.state.isTerminal
        else {
            return true
        }
        // Any refresh after the promotion will do, so the readers of all nodes wait only for the first one.
        if let current = view.object?.current, current.id != view.served?.generation,
            case let promoted = current.originalInput,
            promoted.coveredAt != nil, checkpoint.token > promoted.token
        {
            return true
        }
        if let handover = view.handover, handover.job == job.id { return checkpoint.token >= handover.token }
        if let token = try? self.link.perform(.view(job.id, .refresh)) {
            self.state.withLock { $0.views[oid]?.handover = (job.id, token) }
        }
        return false
    }

    /// Returns the snapshot of a view's newest known checkpoint, or nil if the view has not caught up yet.
    private func load(_ view: FollowedView, _ oid: Int, _ present: [ReplicaID]) throws(QueryError) -> ServedSnapshot? {
        guard let object = view.object, let generation = object.current, let committed = view.job?.checkpoint,
            case let checkpoint = try self.manifests.read(committed, present), checkpoint.isReady
        else { return nil }
        if generation.isStreaming, !self.hasOvertaken(checkpoint, view, oid) { throw .catchingUp }
        let versions = try self.versions(of: view, generation, checkpoint, committed, present)
        let rows =
            if let own = versions.first, !object.isCapture { own.rows } else {
                try ViewSnapshot(ViewLayout([], key: []), runs: [])
            }
        let table = ViewTable(object.name, generation.definition.fields, rows) {
            [gate = view.gate, id = generation.id] in
            gate.current(of: id)
        }
        var loss = view.served?.loss
        assert(checkpoint.manifest.number == committed.number, "a reader serves only the committed checkpoint")
        if view.served?.job != committed.job {
            let input = checkpoint.manifest.viewInput
            loss = generation.options.allowsPartial ? nil : input.loss(since: generation.originalInput)
        }
        return ServedSnapshot(
            table,
            oid: oid,
            generation: generation.id,
            job: committed.job,
            loss: loss,
            of: checkpoint,
            version: checkpoint.version(ofView: object.oid, job: committed.job, generation: generation.createdAt),
            // A snapshot that is revoked must not keep its rows.
            versions: self.servesClients ? [] : versions,
            loadedAt: self.clock.now
        )
    }

    private func versions(
        of view: FollowedView,
        _ generation: Generation,
        _ checkpoint: ViewCheckpoint,
        _ committed: StreamCheckpoint,
        _ present: [ReplicaID]
    ) throws(QueryError) -> [ViewVersion] {
        func load(
            _ checkpoint: ViewCheckpoint,
            _ fields: [Field],
            after previous: ViewSnapshot?
        ) throws(QueryError) -> ViewVersion {
            let rows = try self.manifests.withHolder(of: committed, present) { disk in
                try view.blobs.load(checkpoint, fields, after: previous, in: self.space) { file, range in
                    try Self.read(file, range, of: checkpoint, committed, on: disk)
                }
            }
            let traits: RowTraits = generation.definition.traits ?? RowTraits()
            var version = ViewVersion(rows, fields, traits: traits, watermark: checkpoint.watermark)
            version.origins = self.servesClients ? nil : checkpoint.origins(in: JobsLink.directory(of: committed))
            version.isLocal = present.first.map(committed.holders.contains) ?? false
            return version
        }
        guard view.object?.isCapture == true else {
            return [try load(checkpoint, generation.definition.fields, after: view.served?.snapshots.first)]
        }
        let unread: [Int: String] = checkpoint.viewInput.unreadTables
        let parts = zip(generation.capture?.numbers ?? [], generation.capture?.parts ?? []).filter {
            view.tables.contains($1.table) && unread[$0] == nil
        }
        return try parts.map { number, part throws(QueryError) -> ViewVersion? in
            guard let own = ViewCheckpoint(checkpoint.manifest, part: number) else {
                // The job may not have restarted with a table that the catalog has added.
                if part.copy != nil { return nil }
                throw .damagedView("a table is missing")
            }
            let previous = view.served?.versions.last {
                $0.part?.serves(part) == true && $0.fields == part.storedFields
                    && $0.number == number
            }
            var version = try load(own, part.storedFields, after: previous?.rows)
            (version.part, version.number) = (part, number)
            return version
        }.compactMap(\.self)
    }

    private static func read(
        _ file: String,
        _ range: Range<Int>,
        of checkpoint: ViewCheckpoint,
        _ committed: StreamCheckpoint,
        on disk: any Disk
    ) throws -> [UInt8] {
        do { return try JobsLink.readBlob(file, of: committed, range, on: disk) } catch {
            guard (error as? EnvironmentError)?.reason == .notFound,
                let blob = checkpoint.manifest.blobs.first(where: { $0.file == file })
            else { throw error }
            // The store knows whether the blob has been set aside as damaged.
            let store = DiskCheckpointStore(disk: disk, directory: JobsLink.directory(of: committed))
            _ = try store.reader(of: blob, in: checkpoint.manifest)
            throw error
        }
    }
}

extension QueryError {
    /// Whether this node's own disk is the cause, so that another copy of a checkpoint would not help.
    var isSpillFailure: Bool { self.code == "disk-full" || self.code == "spill-failed" }

    static let noLeader = QueryError(
        "no-leader",
        "cannot read materialized views: this node has not reached the cluster's leader for 10 s",
        help: "connect to another node, or start a majority of the nodes",
        cause: .transient
    )
}
