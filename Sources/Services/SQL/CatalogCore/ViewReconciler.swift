package import CoreTypes
package import JobsCore

/// A pure function that derives, from the stored views and their jobs, the steps that make them agree.
///
/// It remembers nothing, so a new leader continues the work of its predecessor. Every step can be repeated, delayed or
/// lost.
package struct ViewReconciler {
    /// What the checkpoints and restarts of a pending generation show.
    package enum Verdict: Hashable, Sendable {
        case ready(ViewInput)
        case failed(String)
    }

    package enum Step: Hashable, Sendable {
        case submit(JobSubmission, of: ObjectKey, generation: String)
        case change(ObjectKey, Change)
        case retire(job: UInt64)
        /// Restarts a stream from its checkpoint, with the script that its generation now has.
        case rewrite(job: UInt64, script: String, parallelism: Int?)
        /// Restarts a failed stream after a pause, because the cause may have been an outage.
        case retry(job: UInt64, epoch: UInt64)
        /// Drops a retired job's replication slots, and then releases the job.
        case release(job: UInt64)
        case copy(StreamCheckpoint, to: ReplicaID)
    }

    /// A change to a stored view, which does nothing unless the named generation is still in the expected place.
    package enum Change: Hashable, Sendable {
        case promote(String, ViewInput)
        case fail(String, code: String, message: String)
        case discard(String)
        case refresh(String, attemptedAt: Int64)
        /// Creates, revises, replaces or drops a capture, according to the needs of its readers at that moment.
        case capture(CapturePlanner.Trouble?, TableReport?)
    }

    /// The catalog, which must have been read after ``jobs``, or a new job would appear to belong to no view.
    package var catalog: CatalogState
    package var jobs: [GenerationJob]

    /// Returns the program of a job.
    private let programs: (UInt64) -> JobSubmission?
    private let script: CapturePlanner.Script
    package var verdicts: [String: Verdict] = [:]

    /// The IDs of the generations whose jobs have found that input which they had read has been corrected.
    package var corrected: Set<String> = []

    /// The trouble of each capture that has any, by its name.
    package var troubles: [String: CapturePlanner.Trouble] = [:]

    /// The states of each capture's tables by its name, or nil until all nodes can separate them.
    package var tables: [String: TableReport]?

    /// The number of slots that views may occupy, or nil while it is unknown.
    package var slotCount: Int?

    /// The reachable nodes that store checkpoints.
    package var present: [ReplicaID] = []

    /// All members of the cluster, including those that are down.
    package var members: [ReplicaID] = []

    /// The time for which a view that could not be created remains, so that its creator can read the error.
    static let failureMilliseconds: Int64 = 5_000
    private static let copyCount = 3

    /// The pauses in milliseconds after failed repairs, which double.
    private static let repairPauses: (first: Int64, limit: Int64) = (10_000, 3_600_000)

    package init(catalog: CatalogState, jobs: JobCatalog, script: @escaping CapturePlanner.Script) {
        self.script = script
        (self.catalog, self.jobs) = (catalog, jobs.generationJobs)
        self.programs = { jobs[$0]?.program }
    }

    /// Returns the steps that are due at the given time, in milliseconds since 1970.
    package func steps(at now: Int64) -> [Step] {
        let views = self.catalog.materializedViews.sorted { $0.oid < $1.oid }
        let jobs = Dictionary(self.jobs.map { ($0.generation, $0) }) { $1 }
        let wanted = Set((views.flatMap(\.liveGenerations) + views.compactMap(\.earlier?.generation)).map(\.id))
        var steps = self.jobs.compactMap { self.step(for: $0, isWanted: wanted.contains($0.generation)) }
        let isRunning = { (generation: Generation) in jobs[generation.id]?.state.isTerminal == false }
        var free = self.slotCount.map {
            $0 * SlotQueue.viewsPerSlot - views.count { $0.liveGenerations.contains(where: isRunning) }
        }
        for view in views {
            for generation in view.liveGenerations
            where jobs[generation.id] == nil && self.canStart(generation, of: view) {
                // A replacement, a refresh or a restored view is always admitted.
                if view.current == nil {
                    guard let count = free else { continue }
                    free = count - 1
                    guard count > 0 else {
                        let change = Change.fail(generation.id, code: "insufficient-resources", message: Self.noSlot)
                        steps.append(.change(view.key, change))
                        continue
                    }
                }
                let script = Array(generation.script.utf8)
                var program = JobSubmission(view: view.key.name, generation: generation.id, script: script)
                program.settings.parallelism = generation.options.parallelism
                steps.append(.submit(program, of: view.key, generation: generation.id))
            }
            for generation in view.liveGenerations where generation.isRevised && generation.isStreaming {
                guard let job = jobs[generation.id], !job.isRetired, self.programs(job.id)?.runs(generation) == false
                else { continue }
                steps.append(
                    .rewrite(job: job.id, script: generation.script, parallelism: generation.options.parallelism)
                )
            }
            if let current = view.current, current.isStreaming, let job = jobs[current.id], job.state == .failed {
                steps.append(.retry(job: job.id, epoch: job.epoch))
            }
            if let change = self.change(ofPending: view.pending, at: now) ?? self.repair(of: view, at: now) {
                steps.append(.change(view.key, change))
            }
        }
        for name in self.catalog.captureNames {
            var future = self.catalog
            let planner = CapturePlanner(name, in: future, script: self.script)
            let (trouble, tables) = (self.troubles[name], self.tables.map { $0[name] ?? TableReport() })
            guard planner.apply(to: &future, trouble: trouble, tables: tables, newID: "", at: now) else { continue }
            steps.append(.change(.relation(name), .capture(trouble, tables)))
        }
        return steps + self.refreshes(of: views, jobs, at: now)
    }

    private static let noSlot =
        "no slot is free, and \(SlotQueue.viewsPerSlot) running views share each one; drop a view, cancel a stream, or "
        + "start the nodes with more --slots"

    private func step(for job: GenerationJob, isWanted: Bool) -> Step? {
        if job.isRetired { return .release(job: job.id) }
        // An object that a newer release has written may own the job.
        guard isWanted else {
            return self.catalog[.relation(self.programs(job.id)?.viewName ?? "")]?.kind == .unreadable
                ? nil : .retire(job: job.id)
        }
        guard var checkpoint = job.checkpoint, !self.members.isEmpty else { return nil }
        // A view whose copies were all on removed nodes is rebuilt by a new job.
        guard checkpoint.holders.contains(where: self.members.contains) else { return .retire(job: job.id) }
        checkpoint.holders.removeAll { !self.present.contains($0) }
        let others = self.present.filter { !checkpoint.holders.contains($0) }
        guard (1..<Self.copyCount).contains(checkpoint.holders.count), !others.isEmpty else { return nil }
        return .copy(checkpoint, to: others[Int(job.id % UInt64(others.count))])
    }

    /// Returns whether a generation's inputs are ready, and its secrets exist, which is not so after a restore.
    private func canStart(_ generation: Generation, of view: StoredObject) -> Bool {
        generation.awaited.isEmpty && self.catalog.missingSecrets(of: generation).isEmpty
            && (view.isCapture || generation.id == view.current?.id || !self.catalog.waitsForCapture(generation))
    }

    private func change(ofPending pending: Generation?, at now: Int64) -> Change? {
        guard let pending else { return nil }
        if let failedAt = pending.failedAt {
            return abs(now - failedAt) >= Self.failureMilliseconds ? .discard(pending.id) : nil
        }
        if let exclusion = pending.exclusion { return .fail(pending.id, code: "not-ready", message: exclusion) }
        let isAbandoned = { (id: String) in !self.catalog.materializedViews.contains { $0.pending?.id == id } }
        if pending.awaited.contains(where: isAbandoned) {
            return .fail(pending.id, code: "not-ready", message: "the replacement of a view that it reads has failed")
        }
        return switch self.verdicts[pending.id] {
        case .ready(let input): .promote(pending.id, input)
        case .failed(let message): .fail(pending.id, code: "not-ready", message: message)
        case nil: nil
        }
    }

    /// Builds a streaming view again from its corrected input, which succeeds only if none of its input is gone.
    private func repair(of view: StoredObject, at now: Int64) -> Change? {
        guard view.pending == nil, let current = view.current,
            current.hasRepairedInput || view.canBeRepaired && self.corrected.contains(current.id)
        else { return nil }
        let pause: Int64 = min(Self.repairPauses.first << min(current.repairCount, 16) / 2, Self.repairPauses.limit)
        guard current.repairCount == 0 || now - current.attemptedAt >= pause else { return nil }
        return .refresh(current.id, attemptedAt: current.attemptedAt)
    }

    /// Starts the most overdue refreshes, but no more than one for each slot.
    private func refreshes(of views: [StoredObject], _ jobs: [String: GenerationJob], at now: Int64) -> [Step] {
        let due = views.compactMap { view -> (at: Int64, step: Step)? in
            guard view.pending == nil, let current = view.current, let dueAt = current.refreshDueAt, dueAt <= now,
                jobs[current.id]?.state.isTerminal == true
            else { return nil }
            return (dueAt, .change(view.key, .refresh(current.id, attemptedAt: current.attemptedAt)))
        }
        let limit = max(1, self.slotCount ?? 1) - views.count { $0.pending?.isStreaming == false }
        return due.sorted { $0.at < $1.at }.prefix(max(0, limit)).map(\.step)
    }
}

/// The names of the notes that the reconciler stores with a generation.
private enum Note {
    static let bytesLimit = 64 << 10
    static let input = "input"
    static let failedAt = "failed-at"
    static let code = "failure-code"
    static let message = "failure"
    package static let attemptedAt = "refreshed-at"
    static let repairs = "repairs"
    static let failedRefresh = "failed-refresh"
}

extension CatalogState {

    /// Applies a change, in which a new generation would have the ID `newID`.
    package mutating func apply(
        _ change: ViewReconciler.Change,
        to key: ObjectKey,
        newID: String,
        at now: Int64,
        script: @escaping CapturePlanner.Script
    ) {
        if case .capture(let trouble, let tables) = change {
            CapturePlanner(key.name, in: self, script: script)
                .apply(to: &self, trouble: trouble, tables: tables, newID: newID, at: now)
        }
        guard let view = self[key] else { return }
        switch change {
        case .capture: break
        case .promote(let id, var input):
            guard view.pending?.failedAt == nil, self.promote(id, of: key) else { return }
            if view.isBeingRepaired { self.invalidateReaders(ofRepaired: view) }
            input.version = nil
            let text = input.entries.map { "\($1) \($0)" }.sorted().joined(separator: "\n")
            if text.utf8.count <= Note.bytesLimit { self.annotate(id, of: key, Note.input, text) }
        case .discard(let id): _ = self.discard(id, of: key, failure: nil)
        case .refresh(let id, let attemptedAt):
            guard view.current?.id == id, view.current?.attemptedAt == attemptedAt,
                self.beginRefresh(of: key, id: newID, at: now)
            else { return }
            _ = self.annotate(id, of: key, Note.attemptedAt, "\(now)")
            if let current = view.current, current.isStreaming {
                self.annotate(id, of: key, Note.repairs, "\(current.repairCount + 1)")
            }
        case .fail(let id, let code, let message):
            guard let pending = view.pending, pending.id == id, pending.failedAt == nil else { return }
            for (reader, generation) in self.readers(ofCapture: key.name) where self.waitsForCapture(generation) {
                self.apply(
                    .fail(generation.id, code: code, message: message),
                    to: reader.key,
                    newID: newID,
                    at: now,
                    script: script
                )
            }
            guard let current = view.current else {
                for (name, value) in [(Note.failedAt, "\(now)"), (Note.code, code), (Note.message, message)] {
                    _ = self.annotate(id, of: key, name, value)
                }
                return
            }
            if pending.definition == current.definition, !current.isStreaming {
                _ = self.annotate(current.id, of: key, Note.failedRefresh, message)
            }
            _ = self.discard(id, of: key, failure: message)
        }
    }

    /// Marks the streams that cannot apply the retractions of a repair, and that are therefore repaired in turn.
    private mutating func invalidateReaders(ofRepaired view: StoredObject) {
        for reader in self.dependents(of: view.key) {
            guard let current = reader.current, current.isStreaming,
                PinnedObjects(in: Array(current.script.utf8)).catalog[view.key]?.definition.traits?.onlyAppends == true
            else { continue }
            // A repair in progress has read the earlier rows.
            if reader.isBeingRepaired { self[reader.key]?.pending = nil }
            self[reader.key]?.current?.hasRepairedInput = true
        }
    }
}

extension Generation {
    fileprivate var failedAt: Int64? { self.notes[Note.failedAt].flatMap { Int64($0) } }

    /// The error of a view's first generation, which is about to be discarded together with the view.
    package var creationFailure: (code: String, message: String)? {
        self.notes[Note.message].map { (self.notes[Note.code] ?? "not-ready", $0) }
    }

    /// The error of the latest refresh that should have replaced this generation.
    package var refreshFailure: String? { self.notes[Note.failedRefresh] }

    /// The input that the generation had when it became current, with which a rebuilt one is compared.
    package var originalInput: ViewInput {
        let lines = (self.notes[Note.input] ?? "").split(separator: "\n").map { $0.split(separator: " ", maxSplits: 1) }
        return ViewInput(
            entries: Dictionary(lines.filter { $0.count == 2 }.map { (String($0[1]), Int64($0[0]) ?? 0) }) { $1 }
        )
    }

    /// The number of times that Weir has tried to rebuild this generation of a stream without being asked.
    package var repairCount: Int { min(max(self.notes[Note.repairs].flatMap { Int($0) } ?? 0, 0), 1 << 30) }

    /// The start of this generation, or of the latest attempt to refresh it.
    package var attemptedAt: Int64 { max(self.createdAt, self.notes[Note.attemptedAt].flatMap { Int64($0) } ?? 0) }

    package var refreshDueAt: Int64? { self.options.refreshMilliseconds.map { self.attemptedAt + min($0, .max / 2) } }
}

extension JobSubmission {
    /// Returns whether the job has the script and the parallelism that a generation now has.
    package func runs(_ generation: Generation) -> Bool {
        self.settings.parallelism == generation.options.parallelism && self.source.elementsEqual(generation.script.utf8)
    }
}

extension StoredObject {
    /// Whether Weir may rebuild the view by itself, which excludes a view that has only a database's earlier changes.
    package var canBeRepaired: Bool {
        !self.isCapture && self.freshness != nil && self.current?.definition.traits?.isDerived == false
    }

    package var isBeingRepaired: Bool {
        !self.isCapture && self.freshness != nil && self.pending?.isRequested == false
    }

    /// The generations that need a job.
    package var liveGenerations: [Generation] {
        [self.current, self.pending].compactMap(\.self).filter { $0.failedAt == nil }
    }
}
