internal import CatalogCore
internal import Columns
internal import Environment
internal import JobManagement
internal import JobsCore
internal import Locks
internal import Platform
internal import QueryExecution
internal import ViewSnapshots

/// The reference to a view's newest snapshot that cached plans use, which takes no lock that other views share.
final class SnapshotGate: Sendable {
    struct State {
        /// The snapshot, or nil if a read may need to wait, warn or fail.
        var open: ServedSnapshot?
        var validUntil = Duration.zero
        var usedAt = Duration.zero
    }

    let state = Mutex(State())

    func current(of generation: String) -> ServedSnapshot? {
        let now = SystemMonotonicClock().now
        return self.state.withLock { state in
            state.usedAt = now
            guard let open = state.open, now < state.validUntil, open.generation == generation else { return nil }
            return open
        }
    }
}

/// What a process knows about one view that it has read.
struct FollowedView {
    let key: ObjectKey
    let gate = SnapshotGate()

    /// The number of subscriptions and waiting statements, during which the view is not evicted.
    var userCount = 0

    /// Whether a stream of this process reads the view.
    var isStreamed = false

    /// The tables of a capture that the streams read, once for each stream.
    var tables: [String] = []

    /// The round after which the checkpoint is loaded again, because a further stream reads it.
    var reloadRound: UInt64?

    /// The first round that started after the view's first use.
    let firstRound: UInt64
    var object: StoredObject?
    var job: GenerationJob?
    var served: ServedSnapshot?
    var history = SnapshotHistory()

    /// The number of the round that found ``job``'s checkpoint, and of the round whose checkpoint was last loaded.
    var wantedRound: UInt64 = 0
    var loadedRound: UInt64 = 0
    var isLoading = false
    var retryAt = Duration.zero
    let blobs = FetchedBlobs()

    /// The refresh that a new job must have completed before its rows succeed ``served``.
    var handover: (job: UInt64, token: UInt64)?

    /// The reason why the newest checkpoint is not served, and the time from which reads fail because of it.
    var problem: (error: QueryError, from: Duration)?

    var health = CheckedHealth()

    var isBehind: Bool { self.loadedRound < self.wantedRound }

    /// Whether a read needs neither a warning nor an error.
    var isHealthy: Bool {
        self.job != nil && self.job?.state != .failed && self.object?.current?.refreshFailure == nil
            && self.served?.loss == nil && self.served?.doubt == nil && self.served?.rowError == nil
            && self.health.warnings.isEmpty
    }

    mutating func note(_ error: QueryError, from time: Duration) {
        self.problem = (error, min(time, self.problem?.from ?? time))
    }
}

/// The views that a process follows, and the holders of their snapshots.
struct FollowedViews {
    private struct Held { weak var holder: (any SnapshotHolder)? }

    /// The time for which a node serves its snapshots without knowing that they are the newest.
    static let silenceLimit = Duration.seconds(10)

    /// The time after which an unused view is evicted, if the views do not all fit in memory.
    private static let unusedLimit = Duration.seconds(600)

    /// The published views by OID, and the unpublished generations by the OID of ``StoredObject/unpublished``.
    var views: [Int: FollowedView] = [:]
    var catalog: CatalogState?
    private(set) var published: CatalogState?
    var generations = JobsLink.Generations()

    /// The numbers of the last rounds that have started and succeeded in reading the catalog and the jobs.
    var startedRound: UInt64 = 0
    var finishedRound: UInt64 = 0
    var contactAt = Duration.zero

    /// The time since which there have been views, and therefore regular rounds.
    var followsSince = Duration.zero

    /// The jobs that readers have recently asked to catch up, with the time of the request.
    var hurriedAt: [UInt64: Duration] = [:]

    private var held: [Held] = []
    private(set) var evictionCount = 0

    /// Records the result of a round.
    mutating func update(_ catalog: CatalogState, _ generations: JobsLink.Generations, round: UInt64, at now: Duration)
    {
        let isChanged = catalog.version != self.catalog?.version
        if isChanged { self.published = catalog.published }
        (self.catalog, self.generations, self.finishedRound, self.contactAt) = (catalog, generations, round, now)
        for (oid, var view) in self.views where view.firstRound <= round {
            if isChanged || view.object == nil {
                view.object = (oid < 0 ? catalog : self.published)?[view.key].flatMap { $0.oid == abs(oid) ? $0 : nil }
            }
            let job = view.object?.current.flatMap { generations.jobs[$0.id] }
            if job?.checkpoint?.digest != view.job?.checkpoint?.digest {
                (view.wantedRound, view.retryAt) = (round, now)
                if view.health.warnings.contains(where: { $0.consequence == .stale }) { view.health.checkAt = now }
            }
            if view.reloadRound ?? .max <= round { (view.wantedRound, view.reloadRound) = (round, nil) }
            if job?.id != view.job?.id { view.health.warnings = [] }
            if job?.epoch != view.job?.epoch { view.health.checkAt = now }
            if isChanged,
                !view.health.warnings.isEmpty || view.object?.lineageWarnings(in: self.published).isEmpty == false
            {
                view.health.checkAt = now
            }
            view.job = job
            if job?.checkpoint == nil { view.note(.building, from: view.served == nil ? now : now + Self.silenceLimit) }
            self.store(view, oid)
            if view.object == nil, view.userCount == 0 { self.remove(oid) }
        }
    }

    /// Follows a view for a stream, and returns the first round whose checkpoint the stream may read.
    mutating func stream(_ view: StoredObject, tables: [String], at now: Duration) -> UInt64 {
        if self.views.isEmpty { self.followsSince = now }
        let round: UInt64 = self.startedRound + 1
        var followed: FollowedView = self.views[view.oid] ?? FollowedView(key: view.key, firstRound: round)
        (followed.userCount, followed.isStreamed, followed.reloadRound) = (followed.userCount + 1, true, round)
        followed.tables += tables
        self.views[view.oid] = followed
        return round
    }

    mutating func endStream(of oid: Int, tables: [String]) {
        for table in tables {
            if let index = self.views[oid]?.tables.firstIndex(of: table) { self.views[oid]?.tables.remove(at: index) }
        }
        self.views[oid]?.userCount -= 1
        if self.views[oid]?.userCount == 0 { self.remove(oid) }
    }

    /// Stores a view, and opens or closes its gate.
    mutating func store(_ view: FollowedView, _ oid: Int) {
        self.views[oid] = view
        let end = min(self.contactAt + Self.silenceLimit, view.health.validUntil)
        view.gate.state.withLock { gate in
            (gate.open, gate.validUntil) = (view.isHealthy ? view.served : nil, min(end, view.problem?.from ?? end))
        }
    }

    /// Returns the known versions of the other views that are furthest behind a snapshot.
    func versions(behind served: ServedSnapshot, of oid: Int) -> [[SourceVersion]] {
        let behind: [(time: Int64, oid: Int)] = self.views.compactMap { other, view in
            guard other != oid, served.loadedAt < view.history.keptUntil, let version = view.served?.version,
                served.version.isAhead(of: version)
            else { return nil }
            return (version.time, other)
        }
        return behind.sorted(by: <).prefix(SnapshotHistory.laggingLimit).compactMap { self.views[$0.oid] }.map { view in
            (view.history.entries.map(\.served) + [view.served].compactMap(\.self)).map(\.version)
        }
    }

    mutating func finishCheck(of oid: Int, _ found: [HealthWarning]?, startedAt start: Duration, at now: Duration) {
        guard var view = self.views[oid] else { return }
        view.health.finish(found, startedAt: start, at: now)
        self.store(view, oid)
    }

    mutating func remove(_ oid: Int) { self.views.removeValue(forKey: oid)?.gate.state.withLock { $0.open = nil } }

    // MARK: Space

    mutating func register(_ holder: any SnapshotHolder) {
        self.held.removeAll { $0.holder == nil }
        self.held.append(Held(holder: holder))
    }

    var subscriptionCount: Int { self.held.count { $0.holder is ViewSubscription.Position } }

    /// Returns the size of the distinct runs of some snapshots, in memory and on disk.
    private static func byteCount(of snapshots: [ViewSnapshot]) -> Int {
        var seen: Set<ObjectIdentifier> = []
        return snapshots.flatMap(\.runs).reduce(0) {
            seen.insert(ObjectIdentifier($1)).inserted ? $0 + $1.byteCount : $0
        }
    }

    /// Evicts unused views, and ends the readers of the oldest outdated snapshots.
    ///
    /// Unless the disk is full, the newest of them remains, however much its view has shrunk.
    mutating func trim(memoryBytes: Int, isDiskFull: Bool, now: Duration) {
        var current = self.views.values.flatMap { $0.served?.snapshots ?? [] }
        if Self.byteCount(of: current) > memoryBytes {
            let usedBefore = now - (isDiskFull ? Self.silenceLimit : Self.unusedLimit)
            for (oid, view) in self.views
            where view.userCount == 0 && view.gate.state.withLock({ $0.usedAt }) < usedBefore {
                self.remove(oid)
                self.evictionCount += 1
            }
            current = self.views.values.flatMap { $0.served?.snapshots ?? [] }
        }
        let currentBytes = Self.byteCount(of: current)
        // The earlier versions for statements that read several views must not displace those of running statements.
        let earlier: [ViewSnapshot] = self.views.values.flatMap { $0.history.entries.flatMap(\.served.snapshots) }
        let isShort: Bool =
            isDiskFull || Self.byteCount(of: current + earlier) - currentBytes > max(currentBytes, memoryBytes / 2)
        for (oid, view) in self.views where !view.history.entries.isEmpty && (isShort || now >= view.history.keptUntil)
        {
            self.views[oid]?.history.entries = []
        }
        let known = Set(current.map { ObjectIdentifier($0) })
        var outdated = self.held.compactMap(\.holder).filter { holder in
            holder.snapshots.contains { !known.contains(ObjectIdentifier($0)) }
        }.sorted { $0.loadedAt > $1.loadedAt }
        let newestBytes = Self.byteCount(of: current + (outdated.first?.snapshots ?? [])) - currentBytes
        let allowance = isDiskFull ? memoryBytes / 2 : max(currentBytes / 2 * 3, newestBytes, memoryBytes)
        while !outdated.isEmpty, Self.byteCount(of: current + outdated.flatMap(\.snapshots)) - currentBytes > allowance
        {
            outdated.removeLast().revoke()
            self.evictionCount += 1
        }
    }
}

extension StoredObject {
    /// The copy under which a process follows the newest generation while readers still see an earlier one.
    var unpublished: StoredObject {
        var copy: StoredObject = self
        copy.oid = -abs(self.oid)
        return copy
    }
}

extension QueryError {
    static let catchingUp = QueryError("not-ready", "its new job has not reached the old one yet")
    static let building = QueryError("not-ready", "it is still being built")
}
