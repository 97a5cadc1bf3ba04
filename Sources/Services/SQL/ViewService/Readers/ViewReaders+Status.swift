package import CatalogCore
package import Columns
internal import CoreTypes
internal import Environment
internal import JobManagement
internal import JobsCore
internal import Locks
internal import Platform
internal import QueryPlan

/// The table `weir.views`, and the warnings that reads carry.
extension ViewReaders {
    private static let fields = [
        Field("name", .text), Field("state", .text), Field("job", .text), Field("checkpoint_age", .double),
        Field("lag", .bigint), Field("bytes", .bigint), Field("error", .text), Field("kind", .text),
        Field("row_count", .bigint), Field("pending_job", .text), Field("health", .text), Field("warnings", .text),
        Field("late_records", .bigint),
    ]

    package func systemTable(_ name: String, in catalog: CatalogState) throws(QueryError) -> (any Table)? {
        guard name == "weir.views" else { return nil }
        var (catalog, known) = (catalog, JobsLink.Generations())
        if !catalog.materializedViews.isEmpty {
            // An outdated catalog could name a generation whose job has been retired.
            (known, catalog) = (try self.cluster { try $0.generations() }, try self.store.latest())
            self.follower.manifests.keepOnly(known.jobs.values)
        }
        let views = catalog.materializedViews.filter { !$0.isCapture }
        let rows = try views.map { view throws(QueryError) in try self.row(of: view, catalog, known) }
        let columns = Self.fields.indices.map { index in Column(Self.fields[index].type.storage, rows.map { $0[index] })
        }
        return MemoryTable(name, Self.fields, [ColumnBatch(columns, count: rows.count)], isSystemTable: true)
    }

    /// The interval at which a read looks for the result of a check that another read has started.
    private static let checkPollMilliseconds: Int64 = 10

    /// Returns the warnings of a followed view that concern its readers.
    func warnings(of view: StoredObject) -> [HealthWarning] {
        guard view.freshness != nil else { return self.warnings(ofBatch: view) }
        let wakeup = Wakeup()
        var hasStarted = false
        while true {
            let now = self.follower.clock.now
            let (starts, health) = self.follower.state.withLock { [hasStarted] state in
                (!hasStarted && state.views[view.oid]?.health.start(at: now) == true, state.views[view.oid]?.health)
            }
            if starts {
                hasStarted = true
                self.startCheck(of: view, startedAt: now, wakeup)
            }
            guard let health else { return [] }
            if let found = health.result(at: now, hasStarted: hasStarted) { return found }
            wakeup.wait(milliseconds: Self.checkPollMilliseconds)
        }
    }

    private func warnings(ofBatch view: StoredObject) -> [HealthWarning] {
        let now = self.follower.clock.now
        let (known, catalog) = self.follower.state.withLock { ($0.generations, $0.published) }
        guard let object = catalog?[view.key] else { return [] }
        let lag = self.follower.manifests.lag(of: object, in: catalog, known.jobs, known.present)
        let others: [HealthWarning] = [lag].compactMap(\.self) + object.lineageWarnings(in: catalog)
        let found =
            object.warnings(in: nil, nil, now: SystemWallClock().millisecondsSince1970).filter { $0.kind != .failed }
            + others
        self.follower.state.withLock { state in
            if state.views[view.oid]?.health.start(at: now) == true {
                state.finishCheck(of: view.oid, found, startedAt: now, at: now)
            }
        }
        return found
    }

    /// Asks for the health of a view's job on another thread, so that a late reply still reaches later reads.
    private func startCheck(of view: StoredObject, startedAt start: Duration, _ wakeup: Wakeup) {
        let check: @Sendable () -> Void = { [follower] in
            let (known, catalog) = follower.state.withLock { ($0.generations, $0.published) }
            var sample = follower.manifests.sample(of: catalog?[view.key] ?? view, in: catalog, known.jobs, [])
            let isTimely: @Sendable () -> Bool = { follower.clock.now - start < CheckedHealth.timeout }
            let reply = try? self.addHealth(
                to: &sample,
                of: view,
                in: catalog,
                known,
                follower.link.waiting(while: isTimely)
            )
            let found = reply != nil && isTimely() ? sample.health.warnings.filter { $0.consequence != nil } : nil
            follower.state.withLock { $0.finishCheck(of: view.oid, found, startedAt: start, at: follower.clock.now) }
            wakeup.signal()
        }
        do { try DetachedThread.start(name: "weir-health") { check() } } catch { check() }
    }

    /// Shows the warnings of a view that has just been built or refreshed, and makes the next read check them again.
    func reportHealth(of view: StoredObject, _ warn: (String) -> Void) {
        let (catalog, known) = self.follower.state.withLock { state in
            state.views[view.oid]?.health.invalidate()
            if let followed = state.views[view.oid] { state.store(followed, view.oid) }
            return (state.published, state.generations)
        }
        guard let object = catalog?[view.key], object.freshness != nil else { return }
        var sample = self.follower.manifests.sample(of: object, known.jobs, known.present)
        _ = try? self.addHealth(to: &sample, of: object, in: catalog, known, self.follower.link)
        for warning in sample.health.warnings { warning.notice(about: view).map(warn) }
    }

    /// Adds the health of a view's job and of its capture to a sample, and returns the job's lag and why it has not started.
    private func addHealth(
        to sample: inout ViewSample,
        of view: StoredObject,
        in catalog: CatalogState?,
        _ known: JobsLink.Generations,
        _ link: JobsLink
    ) throws -> (lag: Int64?, wait: String?) {
        let (job, present) = (try sample.job.flatMap { try link.job($0) }, known.present)
        let isWaiting: Bool = job?.state != .running
        let report = job.flatMap {
            isWaiting || $0.manager.map(present.contains) == true ? link.progress(of: $0, waitingOn: present) : nil
        }
        let now = SystemWallClock().millisecondsSince1970
        sample.add(job?.health(report, now: now) ?? .unreported, freshness: view.freshness, now: now)
        if let capture = catalog?.capture(of: view.current) {
            var input = self.follower.manifests.sample(of: capture, in: catalog, known.jobs, [])
            _ = try self.addHealth(to: &input, of: capture, in: nil, known, link)
            sample.follow(capture: input)
        }
        if let catalog, let inherited = self.follower.manifests.defect(below: view, in: catalog, known.jobs, present) {
            sample.health = JobHealth(sample.health.warnings + [inherited], checkpointAt: sample.health.checkpointAt)
        }
        let lag: Int64? = report?.streams.first.flatMap { StreamStatus(parsing: $0) }?.lagRecords
        return (lag, isWaiting ? report?.startup?.reason : nil)
    }

    /// Returns why the job of a refresh or a replacement has not started.
    private static func wait(of id: UInt64, _ known: JobsLink.Generations, _ link: JobsLink) throws -> String? {
        guard let job = try link.job(id), job.state != .running, !job.state.isTerminal else { return nil }
        return link.progress(of: job, waitingOn: known.present)?.startup?.reason
    }

    private func row(
        of view: StoredObject,
        _ catalog: CatalogState,
        _ known: JobsLink.Generations
    ) throws(QueryError) -> [Scalar] {
        var sample = self.follower.manifests.sample(of: view, in: catalog, known.jobs, known.present)
        let generation = view.current ?? view.pending
        let (lag, wait) = try self.cluster { try self.addHealth(to: &sample, of: view, in: catalog, known, $0) }
        let errors = sample.health.warnings.filter { $0.consequence != nil }.map(\.text)
        var warnings = sample.health.warnings.filter { $0.severity != .note }.map { "\($0.kind.rawValue): \($0.text)" }
        if let wait { warnings.append("\(HealthWarning.Kind.starting.rawValue): its job \(wait)") }
        let pending = view.pending.flatMap { known.jobs[$0.id]?.id }
        if let pending, pending != sample.job, let wait = try self.cluster({ try Self.wait(of: pending, known, $0) }) {
            warnings.append("\(HealthWarning.Kind.starting.rawValue): its next job \(wait)")
        }
        let now = SystemWallClock().millisecondsSince1970
        let age = sample.checkpointAt.map { Double(max(0, now - $0)) / 1_000 }
        let text = { (value: String?) in value.map { Scalar.bytes(Array($0.utf8)) } ?? .null }
        let message = { (value: String?) in text(value.map { CaptureUse.hidingDigests(in: $0) }) }
        let number = { (value: Int64?) in value.map(Scalar.int64) ?? .null }
        return [
            text(view.name), text(sample.state.rawValue), text(sample.job.map(JobName.text)),
            age.map(Scalar.double) ?? .null, number(lag), number(sample.byteCount),
            message(errors.isEmpty ? view.failure?.message : errors.joined(separator: "; ")),
            text(generation?.isStreaming == true ? "streaming" : "batch"), number(sample.rowCount),
            text(pending.map(JobName.text)), text(sample.health.status.rawValue),
            message(warnings.isEmpty ? nil : warnings.joined(separator: "\n")), number(sample.lateRecords),
        ]
    }
}
