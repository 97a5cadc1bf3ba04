package import CatalogCore
package import Columns
internal import ConnectorKit
package import CoreTypes
internal import Environment
internal import JobManagement
package import JobsCore
internal import Locks
internal import Platform
package import QueryExecution
internal import Storage

/// The waits of `CREATE` and `REFRESH`.
extension ViewReaders {
    private static let noticeInterval = Duration.seconds(5)

    /// The time without a leader after which a statement stops waiting, although its view may still be built.
    private static let outageLimit = Duration.seconds(60)

    package func wait(
        for generation: String,
        of view: StoredObject,
        cancellation: QueryCancellation,
        report: (ViewNotice) -> Void
    ) throws(QueryError) {
        let own = [view.pending, view.current].compactMap(\.self).first { $0.id == generation }
        do throws(QueryError) {
            try self.watch(view, cancellation, report) { object throws(QueryError) in
                let subject = "cannot build the materialized view '\(view.name)'"
                if let pending = object.pending, pending.id == generation {
                    guard let (code, message) = pending.creationFailure else { return pending }
                    throw QueryError(code, "\(subject): \(message)")
                }
                if let failure = object.failure, failure.generation == generation {
                    throw QueryError("not-ready", "\(subject): \(failure.message)")
                }
                // A later statement builds the same definition from newer input.
                if let pending = object.pending, object.current?.id == view.current?.id, view.current != nil,
                    pending.definition == own?.definition
                {
                    return pending
                }
                // A scheduled refresh may already have succeeded the generation.
                guard let current = object.current,
                    current.id == generation || current.id != view.current?.id && current.definition == own?.definition
                else { throw QueryError("not-ready", "\(subject): another statement has cancelled or superseded it") }
                return nil
            }
        } catch {
            guard error.code != "outcome-unknown" else { throw error }
            let catalog = try self.store.update { _ = $0.discard(generation, of: view.key, failure: nil) }
            // A cancellation that arrives after the promotion has no effect.
            guard catalog[view.key]?.current?.id == generation else { throw error }
        }
        // The caller waits again when the whole deployment is ready.
        guard self.follower.state.withLock({ $0.catalog?[view.key]?.earlier == nil }) else { return }
        do { try self.awaitLoad(of: view, cancellation) } catch { if error != .cancelled { throw error } }
        self.reportHealth(of: view) { report(.warning($0)) }
    }

    package func refresh(
        _ view: StoredObject,
        cancellation: QueryCancellation,
        report: (ViewNotice) -> Void
    ) throws(QueryError) {
        var first: [String?]?
        var isHurried = false
        var hurriedTables: Set<Int>?
        var readmittedRound: UInt64?
        var started: (view: StoredObject, generation: String)?
        var request: (job: UInt64, token: UInt64, round: UInt64)?
        try self.watch(view, cancellation, report) { object throws(QueryError) in
            guard let current = object.current else { return object.pending }
            if object.earlier?.generation != nil { return try self.awaitPublication(of: object) }
            if object.isBeingRepaired || current.hasRepairedInput && current.repairCount == 0 {
                return object.pending ?? current
            }
            if object.isCapture, self.needsSnapshot(object) {
                return try self.awaitSnapshot(of: object, since: view, &isHurried)
            }
            if try self.awaitsAdmission(of: current, view, &readmittedRound) { return current }
            if try self.awaitsTables(of: current, view, &hurriedTables) { return current }
            if current.isStreaming { return try self.catchUp(current, of: view, &request) ? nil : current }
            // A build in progress may have read its input too early, but any later one will do.
            let earlier = first ?? [current.id, object.pending?.id]
            first = earlier
            if !earlier.contains(current.id) { return nil }
            if let failure = object.failure, failure.generation != view.failure?.generation,
                !earlier.contains(failure.generation)
            {
                throw QueryError("not-ready", "cannot refresh the materialized view '\(view.name)': \(failure.message)")
            }
            if let pending = object.pending { return pending }
            let (id, now) = (Generation.randomID(), SystemWallClock().millisecondsSince1970)
            let catalog = try self.store.update { catalog in
                catalog.apply(.refresh(current.id, attemptedAt: current.attemptedAt), to: view.key, newID: id, at: now)
                { $0.script(freshness: $1) }
            }
            guard let changed = catalog[view.key], changed.pending?.id == id else { return current }
            started = (changed, id)
            return nil
        }
        guard let started else {
            try self.awaitLoad(of: view, cancellation)
            return self.reportHealth(of: view) { report(.warning($0)) }
        }
        try self.wait(for: started.generation, of: started.view, cancellation: cancellation, report: report)
    }

    package func repair(of view: StoredObject) throws(QueryError) -> (reason: String, isRequired: Bool)? {
        let known = try self.cluster { try $0.generations() }
        let sample = self.follower.manifests.sample(of: view, known.jobs, known.present)
        if sample.state == .failed && !sample.hasRowError || self.needsSnapshot(sample.job) {
            return ("it has failed", true)
        }
        if let capture = try self.store.latest().capture(of: view.current), let repair = try self.repair(of: capture) {
            return repair
        }
        if let doubt = sample.doubt { return ("it may be wrong: \(doubt)", true) }
        return sample.hasLostRecords ? ("it has dropped records or lost input", false) : nil
    }

    package func fault(of view: StoredObject) throws(QueryError) -> JobFault? {
        try self.cluster { link in
            try view.current.flatMap { try link.generations().jobs[$0.id] }.flatMap { try link.job($0.id) }?
                .programFailure?.fault
        }
    }

    package func input(of view: StoredObject) throws(QueryError) -> ViewInput? {
        let known = try self.cluster { try $0.generations() }
        let checkpoint = view.current.flatMap { known.jobs[$0.id]?.checkpoint }
        return checkpoint.flatMap { try? self.follower.manifests.read($0, known.present) }?.manifest.viewInput
    }

    package func waitForRestart(of view: StoredObject, cancellation: QueryCancellation) throws(QueryError) {
        try self.watch(view, cancellation, { _ in }) { object in
            guard let current = object.current,
                let job = self.follower.state.withLock({ $0.generations.jobs[current.id] })
            else {
                return nil
            }
            return (try? self.follower.link.job(job.id))?.program.runs(current) == true ? nil : current
        }
        // The next statement must not take the view for one that has failed.
        try self.follower.synchronize(cancellation)
    }

    /// Asks a generation's job once to cover all input, and returns whether it has committed such a checkpoint.
    private func catchUp(
        _ generation: Generation,
        of view: StoredObject,
        _ request: inout (job: UInt64, token: UInt64, round: UInt64)?
    ) throws(QueryError) -> Bool {
        let (known, round) = self.follower.state.withLock { ($0.generations, $0.finishedRound) }
        guard let job = known.jobs[generation.id] else { return false }
        guard let asked = request, asked.job == job.id else {
            // After a failure, the request is repeated, which does no harm.
            if let token = try? self.follower.link.perform(.view(job.id, .refresh)) {
                request = (job.id, token, self.follower.requestRound())
            }
            return false
        }
        guard round >= asked.round else { return false }
        if job.state == .failed, let cause = try? self.follower.link.job(job.id)?.failure {
            let subject = view.isCapture ? "the capture of the database" : "the materialized view '\(view.name)'"
            throw QueryError("not-ready", "cannot refresh \(subject): \(cause)")
        }
        let checkpoint = job.checkpoint.flatMap { try? self.follower.manifests.read($0, known.present) }
        guard let checkpoint, checkpoint.isReady, checkpoint.token >= asked.token else { return job.state == .finished }
        if let error = checkpoint.rowError { throw .failedRow(of: view, error) }
        guard let doubt = checkpoint.doubt, !view.isCapture, !generation.options.allowsStale else { return true }
        if view.canBeRepaired, generation.repairCount == 0 { return false }
        throw .wrongRows(of: self.follower.state.withLock { $0.catalog?[view.key] } ?? view, doubt, isPartial: false)
    }

    /// Returns a generation for which the deployment of a rebuilt view is waiting, or throws if it is not building any.
    private func awaitPublication(of view: StoredObject) throws(QueryError) -> Generation? {
        let lagging: [StoredObject] = self.follower.state.withLock { $0.catalog?.lagging(inGroupOf: view) } ?? []
        guard let first = lagging.first else { return view.current }
        if let pending = lagging.compactMap(\.pending).first(where: \.isRequested) { return pending }
        throw QueryError(
            "not-ready",
            "cannot refresh \(view.title), because its deployment is waiting for \(first.title)",
            help: "correct that definition and run its file again, or restore the earlier definitions"
        )
    }

    /// Lets a capture try the tables of an excluded view once more, and returns whether the outcome is still unknown.
    private func awaitsAdmission(
        of generation: Generation,
        _ view: StoredObject,
        _ readmittedRound: inout UInt64?
    ) throws(QueryError) -> Bool {
        guard let exclusion = generation.exclusion else { return false }
        let (catalog, round) = self.follower.state.withLock { ($0.catalog, $0.finishedRound) }
        // Unless its tables are separate, the attempt could stop the capture's other readers.
        if readmittedRound == nil, catalog?.capture(of: generation)?.current?.capture?.hasSeparateTables == true {
            try self.store.update { $0.annotate(generation.id, of: view.key, Generation.exclusionNote, nil) }
            readmittedRound = self.follower.requestRound()
        }
        // The generation may have been read before the round.
        guard round <= readmittedRound ?? 0, readmittedRound != nil else {
            throw QueryError("not-ready", "cannot refresh the materialized view '\(view.name)': \(exclusion)")
        }
        return true
    }

    /// Ends the pauses before the snapshots of a view's failed tables once, and returns whether any is outstanding.
    private func awaitsTables(
        of generation: Generation,
        _ view: StoredObject,
        _ hurried: inout Set<Int>?
    ) throws(QueryError) -> Bool {
        let copies = (self.follower.state.withLock { $0.catalog }?.troubledCopies(of: generation) ?? []).filter {
            $0.copy.state != .ready
        }
        let failed = copies.filter { $0.copy.state == .failed }
        if hurried == nil, !failed.isEmpty {
            hurried = Set(failed.map(\.copy.number))
            try self.store.update { $0.hurryTables(of: generation) }
        }
        if let (table, copy) = failed.first(where: { hurried?.contains($0.copy.number) == false }) {
            let subject = "cannot refresh the materialized view '\(view.name)'"
            throw QueryError("not-ready", "\(subject): cannot take a snapshot of '\(table)': \(copy.cause ?? "")")
        }
        return !copies.isEmpty
    }

    /// Returns whether the current generation of a capture is about to be replaced, because it cannot continue.
    private func needsSnapshot(_ capture: StoredObject) -> Bool {
        let known = self.follower.state.withLock { $0.generations }
        let sample = self.follower.manifests.sample(of: capture, known.jobs, known.present)
        return capture.current?.snapshotCause != nil || sample.doubt != nil || self.needsSnapshot(sample.job)
    }

    /// Ends the pause before a capture's next snapshot once, and returns the generation to wait for.
    private func awaitSnapshot(
        of capture: StoredObject,
        since start: StoredObject,
        _ isHurried: inout Bool
    ) throws(QueryError) -> Generation? {
        if let failure = capture.failure, failure.generation != start.failure?.generation {
            throw QueryError("not-ready", "cannot take a new snapshot of the database: \(failure.message)")
        }
        if let current = capture.current, capture.pending == nil, !exchange(&isHurried, with: true) {
            try self.store.update { $0.annotate(current.id, of: capture.key, Generation.snapshotsNote, nil) }
        }
        return capture.pending ?? capture.current
    }

    /// Returns whether a job's last restart had a recent cause for which its source advises a new snapshot.
    private func needsSnapshot(_ id: UInt64?) -> Bool {
        guard let id, let job = try? self.follower.link.job(id) else { return false }
        return job.programFailure?.fault == .needsSnapshot
    }

    /// Waits while `awaited` returns a generation, whose progress it reports.
    private func watch(
        _ view: StoredObject,
        _ cancellation: QueryCancellation,
        _ report: (ViewNotice) -> Void,
        awaited: (StoredObject) throws(QueryError) -> Generation?
    ) throws(QueryError) {
        let startedAt = self.follower.clock.now
        var (noticeAt, first): (Duration, UInt64?) = (startedAt, nil)
        try self.follower.wait(cancellation) { () throws(QueryError) -> Void? in
            first = first ?? self.follower.requestRound()
            let (catalog, round, contactAt) = self.follower.state.withLock {
                ($0.catalog, $0.finishedRound, $0.contactAt)
            }
            let now = self.follower.clock.now
            guard now - max(contactAt, startedAt) < Self.outageLimit else {
                let message = "it is unknown whether '\(view.name)' will be built: this node cannot reach a leader"
                throw QueryError("outcome-unknown", message, help: "query weir.views on another node")
            }
            guard let catalog, round >= first ?? 0 else { return nil }
            guard let object = catalog[view.key], object.oid == view.oid else {
                throw QueryError("unknown-table", "the materialized view '\(view.name)' has been dropped")
            }
            guard let generation = try awaited(object) else { return () }
            if !catalog.missingSecrets(of: generation).isEmpty {
                throw QueryError("not-ready", "cannot build '\(view.name)': \(self.progress(of: generation))")
            }
            if now - noticeAt >= Self.noticeInterval {
                noticeAt = now
                report(.progress("waiting for '\(view.name)': \(self.progress(of: generation))"))
            }
            return nil
        }
    }

    /// Describes how far a generation has got, or what it is waiting for.
    func progress(of generation: Generation) -> String {
        let (catalog, known) = self.follower.state.withLock { ($0.catalog, $0.generations.jobs[generation.id]) }
        if let secret = catalog?.missingSecrets(of: generation).first {
            return "the secret '\(secret)' does not exist; create it with CREATE SECRET"
        }
        guard generation.awaited.isEmpty else { return "a view that it reads is being rebuilt" }
        if known == nil, let pending = catalog?.capture(of: generation)?.pending {
            return "the capture of the database is taking a snapshot: " + self.progress(of: pending)
        }
        if catalog?.capture(of: generation)?.pending == nil, let table = catalog?.awaitedTables(of: generation).first {
            return "the capture of the database is taking a snapshot of '\(table.table)', which starts once the open "
                + "writing transactions of the server have ended"
        }
        guard let id = known?.id, let job = try? self.follower.link.job(id) else {
            return "its job has not started yet"
        }
        let nodes = self.follower.state.withLock { $0.generations.present }
        let (name, report) = (JobName.text(of: id), self.follower.link.progress(of: job, waitingOn: nodes))
        guard let status = report?.streams.first.flatMap({ StreamStatus(parsing: $0) }),
            status.state != JobState.restarting.rawValue
        else {
            let restart = job.restarts.reasons.last.map { ", and was restarted because \($0.reason)" } ?? ""
            return "\(name) \(report?.situation ?? "is starting")\(restart)"
        }
        let lag = status.lagRecords.map { $0 > 0 ? ", and \(Quantity.exact($0)) remain" : "" } ?? ""
        let idle = status.lagRecords == 0 ? status.slowestSplit.map { "'\($0)' is holding back event time" } : nil
        let problem =
            (status.warning ?? status.retryProblem ?? status.checkpointProblem ?? idle).map { "; \($0)" } ?? ""
        return "\(name) has read \(Quantity.exact(status.inputRecords ?? 0)) records\(lag)\(problem)"
    }
}
