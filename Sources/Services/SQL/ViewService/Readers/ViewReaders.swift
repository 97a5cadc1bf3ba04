package import CatalogCore
internal import ClusterService
package import Columns
internal import ConnectorKit
internal import CoreTypes
internal import Environment
package import JobManagement
internal import JobsCore
internal import Locks
internal import Platform
package import QueryExecution

/// The materialized views as the sessions of one process see them.
///
/// Isolation: any thread that may block.
package final class ViewReaders: ViewProvider {
    let follower: ViewFollower
    let store: any CatalogStore

    /// The threads that pass views to the streams of a worker, by OID.
    let feeders = Mutex<[Int: ViewFeeder]>([:])

    /// The time that a statement waits for columns that the catalog already shows, before it reads the old ones.
    private static let newColumnsTimeout = Duration.milliseconds(500)

    /// The time that it waits for them if other definitions may have changed with the view.
    private static let groupColumnsTimeout = Duration.seconds(5)

    /// Starts the threads, which are idle until a view is used.
    ///
    /// `toNode` leads to ``ViewNodeService/serve(_:respond:)``. If `servesClients` is false, it is the relay of a worker.
    package init(
        catalog: any CatalogStore,
        toNode: @escaping JobsLink.Send,
        memoryBytes: Int,
        servesClients: Bool = true
    ) throws {
        self.store = catalog
        self.follower = try ViewFollower(
            store: catalog,
            toNode: toNode,
            servesClients: servesClients,
            memoryBytes: memoryBytes
        )
    }

    package func checkCanChangeCatalog() throws(QueryError) {
        guard try !self.cluster({ try $0.supportsViews() }) else { return }
        throw .olderNodes
    }

    package func supportsLayers() throws(QueryError) -> Bool { try self.cluster { try $0.supportsLayers() } }

    package func supportsNamedLookups() throws(QueryError) -> Bool {
        try self.cluster { try $0.supportsNamedLookups() }
    }

    func cluster<Value>(_ body: (JobsLink) throws -> Value) throws(QueryError) -> Value {
        do { return try body(self.follower.link) } catch {
            throw QueryError("no-leader", "\(error)", cause: .transient)
        }
    }

    // MARK: Reading

    package func table(
        of view: StoredObject,
        cancellation: QueryCancellation,
        warn: (String) -> Void
    ) throws(QueryError) -> any Table {
        let gate = self.follower.state.withLock { $0.views[view.oid]?.gate }
        if let id = view.current?.id, let served = gate?.current(of: id) { return served }
        try self.acquire(view, cancellation)
        defer { self.release(view) }
        let timeout: Duration = view.hasChangedWithOthers ? Self.groupColumnsTimeout : Self.newColumnsTimeout
        let deadline: Duration = self.follower.clock.now + timeout
        let (served, warning) = try self.follower.wait(cancellation) { () throws(QueryError) -> Reading? in
            guard let reading = try self.reading(of: view) else { return nil }
            let isComing: Bool = self.follower.state.withLock { state in
                [state.catalog?[view.key]?.pending?.id, state.catalog?[view.key]?.current?.id].contains(
                    view.current?.id
                )
            }
            let waits: Bool =
                isComing && reading.served.generation != view.current?.id
                && reading.served.fields != view.definition.fields
            return waits && self.follower.clock.now < deadline ? nil : reading
        }
        let warnings: [HealthWarning] = try self.checkHealth(of: view)
        if let warning { warn(warning) }
        for found in warnings {
            // The warning above is more current and has advice, so it takes the place of one with the same cause.
            let cause = found.kind == .missedChange ? served.doubt : found.kind == .input ? served.loss : nil
            if let warning, warning.contains(cause.flatMap { found.text.contains($0) ? $0 : nil } ?? found.text) {
                continue
            }
            if let notice = found.notice(about: view) { warn(CaptureUse.hidingDigests(in: notice)) }
        }
        return served
    }

    /// Returns the warnings of an acquired view, or throws if they show that its rows are wrong.
    private func checkHealth(of view: StoredObject) throws(QueryError) -> [HealthWarning] {
        let warnings: [HealthWarning] = self.warnings(of: view)
        guard view.current?.options.allowsStale != true, let found = warnings.first(where: view.isInvalidated) else {
            return warnings
        }
        throw .wrongRows(of: view, CaptureUse.hidingDigests(in: found.text), isPartial: found.kind == .input)
    }

    /// Returns a view's rows for the named job, after waiting for a view that is being rebuilt, and stops following it.
    package func readOnce(_ pinned: StoredObject, forJob name: String) throws(QueryError) -> any Table {
        let cancellation = QueryCancellation { [tenant = Tenant.current] in tenant?.isEvicted != true }
        let choice = InputChoice(forJob: name, reading: [pinned.key], in: try self.store.latest())
        let view: StoredObject = choice.unpublished.contains(pinned.oid) ? pinned.unpublished : pinned
        try self.acquire(view, cancellation)
        defer { self.release(view, keeps: false) }
        let served: ServedSnapshot = try self.follower.wait(cancellation) { () throws(QueryError) in
            guard let served = try self.reading(of: view, waitsForBuild: true)?.served else { return nil }
            // An unchanged view may not have applied the rebuild of its own input yet.
            guard let catalog = self.follower.state.withLock({ $0.catalog }),
                case let sides = InputChoice(forJob: name, reading: [pinned.key], in: catalog).sides,
                sides.areMixed([served.version])
            else { return served }
            if let stalled = sides.stalled {
                throw .wrongRows(of: pinned, "its deployment is waiting for \(stalled)", isPartial: false)
            }
            self.hurryJobs(of: [pinned])
            return nil
        }
        if let object = self.follower.state.withLock({ $0.views[view.oid]?.object }), object.oid == view.oid {
            _ = try self.checkHealth(of: object)
        }
        return served
    }

    package func subscribe(to view: StoredObject, cancellation: QueryCancellation) throws(QueryError) -> any RowCursor {
        try self.acquire(view, cancellation)
        let subscription = ViewSubscription(to: view, self, cancellation)
        let position = subscription.position
        self.follower.state.withLock { $0.register(position) }
        try self.awaitLoad(of: view, cancellation)
        _ = try self.reading(of: view)
        _ = try self.checkHealth(of: view)
        return subscription
    }

    /// Follows a view, and protects it from eviction until ``release(_:keeps:)``.
    func acquire(_ view: StoredObject, _ cancellation: QueryCancellation) throws(QueryError) {
        let now = self.follower.clock.now
        let isKnown = self.follower.state.withLock { state in
            let isCutOff = !state.views.isEmpty && state.followsSince + FollowedViews.silenceLimit <= now
            if state.views.isEmpty { state.followsSince = now }
            var followed = state.views[view.oid] ?? FollowedView(key: view.key, firstRound: state.startedRound + 1)
            followed.userCount += 1
            followed.gate.state.withLock { $0.usedAt = now }
            state.views[view.oid] = followed
            return followed.served != nil && followed.job?.state != .failed && followed.served?.rowError == nil
                && followed.served?.doubt == nil
                || isCutOff && state.contactAt + FollowedViews.silenceLimit <= now
        }
        // A refusal must not rest on outdated knowledge.
        do { if !isKnown { try self.follower.synchronize(cancellation) } } catch {
            self.release(view)
            throw error
        }
    }

    func release(_ view: StoredObject, keeps: Bool = true) {
        self.follower.state.withLock { state in
            state.views[view.oid]?.userCount -= 1
            if let followed = state.views[view.oid], followed.userCount == 0,
                !keeps || followed.served == nil && followed.problem != nil
            {
                state.remove(view.oid)
            }
        }
    }

    typealias Reading = (served: ServedSnapshot, warning: String?)

    /// Returns what a statement may read of an acquired view, or nil if it must wait for a load.
    func reading(of view: StoredObject, waitsForBuild: Bool = false) throws(QueryError) -> Reading? {
        let now = self.follower.clock.now
        let (known, round, contactAt) = self.follower.state.withLock {
            ($0.views[view.oid], $0.finishedRound, $0.contactAt)
        }
        guard now < contactAt + FollowedViews.silenceLimit else { throw .noLeader }
        guard let followed = known, followed.firstRound <= round else { return nil }
        let subject = "the materialized view '\(view.name)'"
        guard let object = followed.object else { throw QueryError("unknown-table", "\(subject) has been dropped") }
        var warning = object.current?.refreshFailure.map {
            "\(subject) is stale, because its last refresh failed: \($0)"
        }
        let options: ViewOptions? = (view.current ?? object.current)?.options
        if let loss = followed.served?.loss, options?.allowsPartial != true {
            let cause: String = "it was rebuilt from incomplete input: \(loss)"
            guard options?.allowsStale == true else { throw .wrongRows(of: object, cause, isPartial: true) }
            warning = "\(subject) was rebuilt from incomplete input: \(loss)"
        }
        if let doubt = followed.served?.doubt {
            // The rows of the rebuild that has corrected the view are being loaded.
            if followed.served?.generation != object.current?.id, followed.isBehind, followed.problem == nil {
                return nil
            }
            guard options?.allowsStale == true else { throw .wrongRows(of: object, doubt, isPartial: false) }
            warning = "\(subject) may be wrong until CREATE OR REPLACE rebuilds it: \(doubt)"
        }
        if let error = followed.served?.rowError {
            guard view.current?.options.allowsStale == true else { throw .failedRow(of: view, error) }
            warning = "\(subject) has failed, and omits a row: \(error)"
        }
        if let cause = try self.failure(of: object, followed.job) {
            guard view.current?.options.allowsStale == true, followed.problem?.error != .building else {
                let help =
                    "REFRESH MATERIALIZED VIEW resumes it, CREATE OR REPLACE rebuilds it, and "
                    + "SET allow_stale = true reads its last rows"
                throw QueryError("not-ready", "\(subject) has failed: \(cause)\(object.stateOfRepair)", help: help)
            }
            warning = "\(subject) is stale, because it has failed: \(cause)"
        }
        if let (problem, from) = followed.problem, from <= now {
            if problem == .building, waitsForBuild || followed.isBehind { return nil }
            var error = problem
            error.message = "cannot read \(subject): \(problem.message)"
            if problem == .building, let generation = object.current ?? object.pending {
                error.message += ": " + CaptureUse.hidingDigests(in: self.progress(of: generation))
            }
            throw error
        }
        return followed.served.map { ($0, warning) }
    }

    /// Returns the error of a view's job, or that of its capture unless a new snapshot will end it.
    private func failure(of view: StoredObject, _ job: GenerationJob?) throws(QueryError) -> String? {
        func failure(of job: GenerationJob?, except fault: JobFault? = nil) throws(QueryError) -> String? {
            guard let job, job.state == .failed, let entry = try self.cluster({ try $0.job(job.id) }),
                entry.programFailure?.fault != fault
            else { return nil }
            return entry.failure.map { CaptureUse.hidingDigests(in: $0) }
        }
        if let own = try failure(of: job) { return own }
        let input = self.follower.state.withLock { state in
            state.catalog?.capture(of: view.current)?.current.flatMap {
                $0.snapshotCause == nil ? state.generations.jobs[$0.id] : nil
            }
        }
        let shared = try failure(of: input, except: .needsSnapshot)
        return view.current?.exclusion ?? shared
    }

    /// Waits until reads of a view reflect everything that was committed before the call, or fail.
    func awaitLoad(of view: StoredObject, _ cancellation: QueryCancellation) throws(QueryError) {
        try self.follower.synchronize(cancellation)
        let round = self.follower.state.withLock { $0.views[view.oid]?.wantedRound } ?? 0
        try self.follower.wait(cancellation) { () -> Void? in
            guard let followed = self.follower.state.withLock({ $0.views[view.oid] }) else { return () }
            let isRefused = followed.problem.map { $0.from <= self.follower.clock.now } ?? false
            return followed.loadedRound >= round || isRefused ? () : nil
        }
        self.follower.state.withLock { $0.views[view.oid]?.history.entries = [] }
    }
}

extension StoredObject {
    /// The end of a message about wrong rows, if Weir has tried to rebuild the view.
    fileprivate var stateOfRepair: String {
        if self.isBeingRepaired { return "; Weir is rebuilding it" }
        guard self.current?.repairCount ?? 0 > 0, let failure else { return "" }
        return "; Weir could not rebuild it: \(failure.message)"
    }
}

extension QueryError {
    static func wrongRows(of view: StoredObject, _ cause: String, isPartial: Bool) -> QueryError {
        let remedy: String = isPartial ? "SET (allow_partial = true) accepts that" : "REBUILD builds it again"
        return QueryError(
            "not-ready",
            "the rows of \(view.title) are not served, because they may be wrong: \(cause)\(view.stateOfRepair)",
            help: "ALTER MATERIALIZED VIEW … \(remedy), and SET allow_stale = true reads its rows as they are"
        )
    }

    static func failedRow(of view: StoredObject, _ error: String) -> QueryError {
        QueryError(
            "not-ready",
            "the materialized view '\(view.name)' has failed: \(error)",
            help:
                "the view recovers when the row is corrected or removed; SET allow_stale = true reads it without that row"
        )
    }
}
