internal import CatalogCore
internal import Columns
internal import CoreTypes
internal import Environment
internal import JobManagement
package import JobsCore
internal import Locks
internal import Platform
package import QueryExecution
internal import Storage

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

    private func newest(of job: GenerationJob?, _ present: [ReplicaID]) -> ViewCheckpoint? {
        guard let last = job?.checkpoint else { return nil }
        // A busy view may have replaced the checkpoint already.
        return (try? self.read(last, present)) ?? self.cached.withLock { $0[last.job]?.checkpoint }
    }

    func keepOnly(_ jobs: some Sequence<GenerationJob>) {
        let kept = Set(jobs.map(\.id))
        self.cached.withLock { $0 = $0.filter { kept.contains($0.key) } }
    }

    /// Returns a warning if a batch view without a schedule was computed before the last change of a view that it reads.
    func lag(
        of view: StoredObject,
        in catalog: CatalogState?,
        _ jobs: [String: GenerationJob],
        _ present: [ReplicaID]
    ) -> HealthWarning? {
        func checkpoint(of view: StoredObject) -> ViewCheckpoint? {
            self.newest(of: view.current.flatMap { jobs[$0.id] }, present)
        }
        guard let current = view.current, !current.isStreaming, current.options.refreshMilliseconds == nil,
            let inputs = catalog?.inputs(of: current), !inputs.isEmpty, let coveredAt = checkpoint(of: view)?.coveredAt,
            let newer = inputs.first(where: { checkpoint(of: $0)?.changedAt ?? 0 > coveredAt })
        else { return nil }
        let text =
            "it is a batch view, and '\(newer.name)' has had input since its last refresh; run REFRESH MATERIALIZED VIEW"
        return HealthWarning(.stale, .warning, text)
    }

    /// Returns a warning if the checkpoint of a view that a stream follows, directly or not, shows that its rows are wrong.
    func defect(
        below view: StoredObject,
        in catalog: CatalogState,
        _ jobs: [String: GenerationJob],
        _ present: [ReplicaID]
    ) -> HealthWarning? {
        guard view.freshness != nil else { return nil }
        for input in catalog.ancestors(of: view)
        where input.freshness != nil && input.current?.options.allowsStale == false {
            let warnings: [HealthWarning] = self.sample(of: input, jobs, present).health.warnings
            // The warnings about definitions reach all layers through the catalog.
            guard let found = warnings.first(where: { $0.isPermanent && input.isInvalidated(by: $0) }) else { continue }
            return HealthWarning(found.kind, found.severity, "its input '\(input.name)' is not served: \(found.text)")
        }
        return nil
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
        let found = self.newest(of: job, present)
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
        sample.health = JobHealth(
            view.warnings(in: catalog, found, now: SystemWallClock().millisecondsSince1970) + stored
        )
        sample.deriveState(of: view, job, found)
        return sample
    }
}

extension ViewCheckpoint: ViewCheckpointFacts {
    package var viewInput: ViewInput { self.manifest.viewInput }
}
