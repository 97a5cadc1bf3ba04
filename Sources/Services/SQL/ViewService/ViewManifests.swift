internal import CatalogCore
internal import Columns
internal import CoreTypes
internal import Environment
internal import JobManagement
internal import JobsCore
internal import Locks
internal import Platform
internal import QueryExecution
internal import Storage

/// The state, health and size of a materialized view, as shown in `weir.views` and in metrics.
struct ViewSample: Sendable {
    enum State: String, Sendable {
        case building, running, restarting, replacing, ready, refreshing, stale, failed
    }

    let name: String
    var state = State.building
    var job: UInt64?
    var rowCount: Int64?
    var byteCount: Int64?
    var checkpointAt: Int64?
    var lateRecords: Int64?
    var health = JobHealth([])

    /// Whether building the view again could correct its rows, although it has not failed.
    var hasLostRecords = false
    var doubt: String?

    /// Whether the view has failed only until a row is corrected.
    var hasRowError = false

    /// Adds the state and the health of the capture that the view reads, which its own job repeats with a delay.
    mutating func follow(capture: ViewSample) {
        let own = self.health.warnings.filter { !$0.text.contains(capture.name) }
        self.health = JobHealth(own + capture.health.warnings.filter { $0.consequence != nil && !own.contains($0) })
        self.checkpointAt = [self.checkpointAt, capture.checkpointAt].compactMap(\.self).min()
        if self.state == .running, capture.state == .failed || capture.state == .restarting {
            self.state = capture.state
        }
    }

    /// Adds the health of the view's job to the warnings about the view itself.
    mutating func add(_ reported: JobHealth, freshness: Int64?, now: Int64) {
        // An idle view takes no checkpoints, and instead confirms that its last one is still complete.
        self.checkpointAt = [self.checkpointAt, reported.checkpointAt].compactMap(\.self).max()
        var warnings =
            self.health.warnings.filter { $0.kind != .missedChange || !reported.has(.missedChange) } + reported.warnings
        if reported.checkpointAt == nil, self.state != .building, let checkpointAt, let freshness,
            reported.has(.starting)
        {
            warnings.append(HealthWarning(checkpointAge: now - checkpointAt, freshness: freshness))
        }
        if let lateRecords, lateRecords > 0, !reported.has(.lateRecords) {
            let verdict = StreamDiagnosis.Verdict.lateRecords(lateRecords, cause: nil)
            warnings.append(HealthWarning(.lateRecords, verdict.weight, verdict.description))
        }
        self.health = JobHealth(warnings)
        if self.state == .running, reported.has(.starting, .restarting, .failed) { self.state = .restarting }
    }
}

/// A cache of the newest manifest of each view's job.
///
/// Isolation: any thread that may block.
final class ViewManifests: Sendable {
    private let link: JobsLink
    private let cached = Mutex<[UInt64: (digest: UInt64, checkpoint: ViewCheckpoint)]>([:])

    init(_ link: JobsLink) { self.link = link }

    /// Calls `body` with the disk of each reachable holder, in the order of `present`, until it succeeds.
    func withHolder<Value>(
        of checkpoint: StreamCheckpoint,
        _ present: [ReplicaID],
        _ body: (any Disk) throws -> Value
    ) throws(QueryError) -> Value {
        var problem =
            "the nodes that store it are down: \(checkpoint.holders.map(\.description).joined(separator: ", "))"
        for holder in present where checkpoint.holders.contains(holder) {
            do { return try body(self.link.disk(of: holder)) } catch {
                if let error = error as? QueryError, error.isSpillFailure { throw error }
                problem = "\(error)"
            }
        }
        throw QueryError("not-ready", "its checkpoint \(checkpoint.number) cannot be loaded: \(problem)")
    }

    func read(_ checkpoint: StreamCheckpoint, _ present: [ReplicaID]) throws(QueryError) -> ViewCheckpoint {
        if let known = self.cached.withLock({ $0[checkpoint.job] }), known.digest == checkpoint.digest {
            return known.checkpoint
        }
        return try self.withHolder(of: checkpoint, present) { disk in
            let store = DiskCheckpointStore(disk: disk, directory: JobsLink.directory(of: checkpoint))
            let manifest = try store.storedManifest(checkpoint.number, toResume: false)
            guard manifest.digest == checkpoint.digest, let found = ViewCheckpoint(manifest) else {
                throw CheckpointError.state("the manifest is not the one that the view has committed")
            }
            self.cached.withLock { $0[checkpoint.job] = (checkpoint.digest, found) }
            return found
        }
    }

    func keepOnly(_ jobs: some Sequence<GenerationJob>) {
        let kept = Set(jobs.map(\.id))
        self.cached.withLock { $0 = $0.filter { kept.contains($0.key) } }
    }

    /// Returns the warnings about a view that its job does not know.
    static func warnings(
        of view: StoredObject,
        in catalog: CatalogState?,
        _ checkpoint: ViewCheckpoint?
    ) -> [HealthWarning] {
        guard let generation = view.current ?? view.pending else { return [] }
        var warnings: [HealthWarning] = []
        if let secret = catalog?.missingSecrets(of: generation).first {
            warnings.append(HealthWarning(.starting, .problem, "the secret '\(secret)' does not exist"))
        }
        if let failure = generation.creationFailure?.message ?? generation.refreshFailure ?? generation.exclusion
            ?? checkpoint?.rowError
        {
            warnings.append(HealthWarning(.failed, .problem, failure))
        }
        if let row = checkpoint?.skippedRow {
            warnings.append(HealthWarning(.rejectedRecords, .warning, "a row is skipped: \(row)"))
        }
        if let cause = generation.snapshotCause {
            let seconds = max(generation.nextSnapshotAt - SystemWallClock().millisecondsSince1970, 0) / 1_000 + 1
            let attempt = view.failure.map { "; the last attempt failed: \($0.message)" } ?? ""
            let action =
                view.pending == nil
                ? "will take a new snapshot of the database in \(seconds) s"
                : "is taking a new snapshot of the database"
            warnings.append(
                HealthWarning(
                    .restarting,
                    .problem,
                    "Weir \(action), because the capture cannot continue: \(cause)\(attempt)"
                )
            )
        }
        if let capture = catalog?.capture(of: generation)?.current, capture.isRepair, let checkpoint,
            checkpoint.changedAt < capture.createdAt
        {
            warnings.append(HealthWarning(.stale, .warning, "it is applying a new snapshot of the database"))
        }
        if generation.isOutdated, view.replacement == nil {
            let cause = view.failure.map { ": \($0.message)" } ?? ""
            let text =
                "it still follows the earlier definitions of its inputs, because its rebuild has not completed\(cause)"
            warnings.append(
                HealthWarning(.changedDefinitions, .problem, text + "; ALTER MATERIALIZED VIEW … REBUILD repeats it")
            )
        }
        if let moved = view.oldAddressWarning(in: catalog) { warnings.append(moved) }
        if let overdue = view.overdueRefresh(now: SystemWallClock().millisecondsSince1970) { warnings.append(overdue) }
        if !generation.options.allowsPartial, let checkpoint, checkpoint.isReady,
            let loss = checkpoint.manifest.viewInput.loss(since: generation.originalInput)
        {
            warnings.append(HealthWarning(.input, .problem, "the view was rebuilt from incomplete input: \(loss)"))
        }
        return warnings
    }

    /// Returns a warning if a batch view without a schedule was computed before the last change of a view that it reads.
    func lag(
        of view: StoredObject,
        in catalog: CatalogState?,
        _ jobs: [String: GenerationJob],
        _ present: [ReplicaID]
    ) -> HealthWarning? {
        func checkpoint(of view: StoredObject) -> ViewCheckpoint? {
            guard let last = view.current.flatMap({ jobs[$0.id]?.checkpoint }) else { return nil }
            return (try? self.read(last, present)) ?? self.cached.withLock { $0[last.job]?.checkpoint }
        }
        guard let current = view.current, !current.isStreaming, current.options.refreshMilliseconds == nil,
            let inputs = catalog?.inputs(of: current), !inputs.isEmpty, let coveredAt = checkpoint(of: view)?.coveredAt,
            let newer = inputs.first(where: { checkpoint(of: $0)?.changedAt ?? 0 > coveredAt })
        else { return nil }
        let text =
            "it is a batch view, and '\(newer.name)' has had input since its last refresh; run REFRESH MATERIALIZED VIEW"
        return HealthWarning(.stale, .warning, text)
    }

    /// Describes a view, from the cache alone if `present` is empty.
    func sample(
        of view: StoredObject,
        in catalog: CatalogState? = nil,
        _ jobs: [String: GenerationJob],
        _ present: [ReplicaID]
    ) -> ViewSample {
        let job = (view.current ?? view.pending).flatMap { jobs[$0.id] }
        var sample = ViewSample(name: view.name, job: job?.id)
        // A busy view may have replaced the checkpoint already.
        let found = job?.checkpoint.flatMap { last in
            (try? self.read(last, present)) ?? self.cached.withLock { $0[last.job]?.checkpoint }
        }
        (sample.rowCount, sample.byteCount) = (found?.rowCount, found?.byteCount)
        sample.doubt = found?.doubt
        sample.checkpointAt = found?.manifest.createdAt
        sample.lateRecords = found?.manifest.lateRecords
        sample.hasLostRecords =
            sample.lateRecords ?? 0 > 0 || found?.manifest.warnings.contains(where: \.isPermanent) == true
        // The warnings of the checkpoint are known even if no job is running.
        var stored = found?.manifest.warnings.filter(\.isPermanent) ?? []
        if stored.isEmpty, let doubt = found?.doubt { stored.append(.init(.missedChange, .problem, doubt)) }
        if let lag = self.lag(of: view, in: catalog, jobs, present) { stored.append(lag) }
        sample.health = JobHealth(Self.warnings(of: view, in: catalog, found) + stored)
        sample.hasRowError = found?.rowError != nil && job?.state != .failed
        if view.current?.snapshotCause != nil {
            sample.state = .restarting
        } else if job?.state == .failed || view.pending?.creationFailure != nil || sample.hasRowError
            || view.current?.exclusion != nil
        {
            sample.state = .failed
        } else if let current = view.current, job?.checkpoint != nil, found?.isReady != false {
            let settled: ViewSample.State =
                current.isStreaming ? .running : current.refreshFailure == nil ? .ready : .stale
            sample.state =
                view.pending.map {
                    ($0.definition, $0.script) == (current.definition, current.script) ? .refreshing : .replacing
                } ?? settled
        }
        return sample
    }
}

extension StoredObject {
    /// The time that a scheduled refresh may take beyond its interval, in milliseconds.
    private static let refreshGrace: Int64 = 15_000

    /// Returns a warning if a scheduled refresh has been running for longer than the interval between refreshes.
    func overdueRefresh(now: Int64) -> HealthWarning? {
        guard let current, let pending, pending.definition == current.definition,
            let interval = current.options.refreshMilliseconds, now - pending.createdAt - Self.refreshGrace > interval
        else { return nil }
        let text =
            "its refresh has not ended after \((now - pending.createdAt) / 1_000) s; weir.views names its pending_job"
        return HealthWarning(.stale, .warning, text)
    }

    /// Returns a warning if the rows come from the old address of a table, directly or through another view.
    func oldAddressWarning(in catalog: CatalogState?) -> HealthWarning? {
        guard let moved = catalog?.viewWithOldAddress(from: self) else { return nil }
        let subject = moved.key == self.key ? "it" : "its input '\(moved.name)'"
        let text = "\(subject) has the rows from the old address of a table until a refresh has completed"
        return HealthWarning(.stale, .warning, text)
    }

    /// The freshness in milliseconds, if a stream maintains the view's current rows.
    var freshness: Int64? { self.current.flatMap { $0.isStreaming ? $0.options.freshnessMilliseconds : nil } }
}
