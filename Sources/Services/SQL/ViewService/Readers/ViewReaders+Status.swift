internal import Synchronization
package import CatalogCore
package import Columns
internal import CoreTypes
internal import Environment
internal import JobManagement
internal import JobsCore
internal import Platform
internal import QueryPlan

/// The table `weir.views`, and the warnings about delayed views.
extension ViewReaders {
    private static let fields = [
        Field("name", .text), Field("state", .text), Field("job", .text), Field("checkpoint_age", .double),
        Field("lag", .bigint), Field("bytes", .bigint), Field("error", .text), Field("kind", .text),
        Field("row_count", .bigint), Field("pending_job", .text),
    ]

    package func systemTable(_ name: String, in catalog: CatalogState) throws(QueryError) -> (any Table)? {
        guard name == "weir.views" else { return nil }
        var (catalog, known) = (catalog, JobsLink.Generations())
        if !catalog.materializedViews.isEmpty {
            // An outdated catalog could name a generation whose job has been retired.
            (known, catalog) = (try self.cluster { try $0.generations() }, try self.store.latest())
            self.follower.manifests.keepOnly(known.jobs.values)
        }
        let views = catalog.materializedViews
        let rows = try views.map { view throws(QueryError) in try self.row(of: view, catalog, known) }
        let columns = Self.fields.indices.map { index in Column(Self.fields[index].type.storage, rows.map { $0[index] })
        }
        return MemoryTable(name, Self.fields, [ColumnBatch(columns, count: rows.count)])
    }

    /// The interval at which the reads of a view check its job, and the time for which they wait for that check.
    private static let delayCheck = (interval: Duration.seconds(5), timeout: Duration.milliseconds(200))

    /// The delay beyond a view's freshness at which reads carry a warning.
    private static let delayMilliseconds: Int64 = 15_000

    /// Returns a warning if a view's job has not failed, but is restarting after an error or cannot read its input.
    func delayWarning(for view: StoredObject, job id: UInt64) -> String? {
        let (clock, now) = (self.follower.clock, self.follower.clock.now)
        func record(_ warning: String?, in state: inout FollowedViews) {
            state.views[view.oid]?.delay = (warning, now + Self.delayCheck.interval)
            if let followed = state.views[view.oid] { state.store(followed, view.oid) }
        }
        let known = self.follower.state.withLock { state in
            let known = state.views[view.oid]?.delay ?? (warning: nil, checkAt: now)
            if known.checkAt <= now { record(known.warning, in: &state) }
            return known
        }
        let link = self.follower.link.waiting { clock.now < now + Self.delayCheck.timeout }
        guard known.checkAt <= now, let current = view.current, current.isStreaming, let job = try? link.job(id),
            let report = link.progress(of: job)
        else { return known.warning }
        let status = report.streams.first.flatMap { StreamStatus(parsing: $0) }
        var cause = report.situation.hasPrefix("runs") ? status?.retryProblem : job.restarts.reasons.last?.reason
        if cause == nil, let age = status?.checkpointAge,
            age > current.options.freshnessMilliseconds + Self.delayMilliseconds
        {
            cause = status?.warning ?? "it has not been updated for \(age / 1_000) s"
        }
        let warning = cause.map { "the materialized view '\(view.name)' may be stale: \($0)" }
        self.follower.state.withLock { record(warning, in: &$0) }
        return warning
    }

    private func row(
        of view: StoredObject,
        _ catalog: CatalogState,
        _ known: JobsLink.Generations
    ) throws(QueryError) -> [Scalar] {
        var sample = self.follower.manifests.sample(of: view, known.jobs, known.present)
        let generation = view.current ?? view.pending
        let job = try self.cluster { link in try sample.job.flatMap { try link.job($0) } }
        let report = job.flatMap {
            $0.manager.map(known.present.contains) == true ? self.follower.link.progress(of: $0) : nil
        }
        let status = report?.streams.first.flatMap { StreamStatus(parsing: $0) }
        var error = job?.failure ?? generation?.creationFailure?.message ?? status?.warning ?? status?.retryProblem
        if sample.state == .running, report?.situation.hasPrefix("runs") != true {
            (sample.state, error) = (.restarting, job?.restarts.reasons.last?.reason)
        }
        if let secret = generation.flatMap({ catalog.missingSecrets(of: $0).first }) {
            error = "the secret '\(secret)' does not exist"
        }
        let now = SystemWallClock().millisecondsSince1970
        // An idle view takes no checkpoints, and instead confirms that its last one is still complete.
        let confirmed = status.flatMap { status in status.checkpointAge.map { (status.writtenAt ?? now) - $0 } }
        let age = [sample.checkpointAt, confirmed].compactMap(\.self).max().map { Double(max(0, now - $0)) / 1_000 }
        let text = { (value: String?) in value.map { Scalar.bytes(Array($0.utf8)) } ?? .null }
        let number = { (value: Int64?) in value.map(Scalar.int64) ?? .null }
        let pending = view.pending.flatMap { known.jobs[$0.id]?.id }
        return [
            text(view.name), text(sample.state.rawValue), text(sample.job.map(JobName.text)),
            age.map(Scalar.double) ?? .null, number(status?.lagRecords), number(sample.byteCount),
            text(error ?? generation?.refreshFailure ?? sample.doubt ?? view.failure?.message),
            text(generation?.isStreaming == true ? "streaming" : "batch"), number(sample.rowCount),
            text(pending.map(JobName.text)),
        ]
    }
}
