package import JobsCore

/// What a checkpoint shows about the health of its view.
package protocol ViewCheckpointFacts {
    var isReady: Bool { get }
    var changedAt: Int64 { get }
    var rowError: String? { get }
    var skippedRow: String? { get }
    var viewInput: ViewInput { get }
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

    private var hasOldAddress: Bool { self.current?.notes[Generation.oldAddressNote] != nil }

    /// Whether the view follows replaced definitions of its inputs, and no rebuild is under way.
    private var hasMissedRebuild: Bool { self.current?.isOutdated == true && self.replacement == nil }

    /// What the catalog knows to be wrong with the rows of the object and of all views above it.
    private var defect: String? {
        if self.hasOldAddress { return "has the rows from the old address of a table until a refresh has completed" }
        if self.current?.hasRepairedInput == true { return "must be rebuilt, because one of its inputs has been" }
        // Only an earlier release leaves an unfinished deployment without the earlier version.
        guard self.isStalled, self.earlier == nil else { return nil }
        return "has not changed together with its inputs; repeat the statement or the file that changed them"
    }

    /// Returns the warnings that a change of the catalog causes in a view and in all layers above it at the same time.
    package func lineageWarnings(in catalog: CatalogState?) -> [HealthWarning] {
        guard let catalog else { return [] }
        let keys: Set<ObjectKey> = CatalogState.closure(of: self.requirements) { catalog[$0]?.requirements ?? [] }
        let inputs: [StoredObject] = catalog.ordered(keys.filter { catalog[$0]?.defect != nil })
        guard let cause = self.defect == nil ? inputs.first : self, let defect = cause.defect else { return [] }
        let subject: String = cause.key == self.key ? "it" : "its input '\(cause.name)'"
        return [HealthWarning(.changedDefinitions, .warning, "\(subject) \(defect)")]
    }

    /// Returns whether a warning shows that the rows are wrong, and not only old.
    package func isInvalidated(by warning: HealthWarning) -> Bool {
        guard warning.consequence == .wrong else { return false }
        // A source's own warning is only a suspicion, which the ordinary removal of a recent log also raises.
        if warning.kind == .input { return warning.severity == .problem && self.current?.options.allowsPartial != true }
        return warning.kind == .missedChange || warning.kind == .changedDefinitions
    }

    /// The freshness in milliseconds, if a stream maintains the view's current rows.
    package var freshness: Int64? { self.current.flatMap { $0.isStreaming ? $0.options.freshnessMilliseconds : nil } }

    /// Returns the warnings about a view that its job does not know.
    package func warnings(
        in catalog: CatalogState?,
        _ checkpoint: (any ViewCheckpointFacts)?,
        now: Int64
    ) -> [HealthWarning] {
        guard let generation = self.current ?? self.pending else { return [] }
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
            let seconds = max(generation.nextSnapshotAt - now, 0) / 1_000 + 1
            let attempt = self.failure.map { "; the last attempt failed: \($0.message)" } ?? ""
            let action =
                self.pending == nil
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
        if generation.exclusion == nil, let catalog {
            warnings += catalog.tableWarnings(of: generation, checkpoint, now: now)
        }
        if self.hasMissedRebuild {
            let cause = self.failure.map { ": \($0.message)" } ?? ""
            let text = "it still follows earlier definitions, because its rebuild has not completed\(cause)"
            let advice: String = "; repeat the statement or the file that changed them"
            warnings.append(HealthWarning(.changedDefinitions, .problem, text + advice))
        }
        warnings += self.lineageWarnings(in: catalog)
        if let overdue = self.overdueRefresh(now: now) { warnings.append(overdue) }
        if !generation.options.allowsPartial, let checkpoint, checkpoint.isReady,
            let loss = checkpoint.viewInput.loss(since: generation.originalInput)
        {
            warnings.append(HealthWarning(.input, .problem, "the view was rebuilt from incomplete input: \(loss)"))
        }
        return warnings
    }
}

extension CatalogState {
    /// Returns a warning for each table of a view that is being copied again after a failure.
    fileprivate func tableWarnings(
        of reader: Generation,
        _ checkpoint: (any ViewCheckpointFacts)?,
        now: Int64
    ) -> [HealthWarning] {
        self.troubledCopies(of: reader).compactMap { table, copy in
            guard copy.state != .ready else {
                let isApplied: Bool = checkpoint?.changedAt ?? .max >= copy.startedAt
                return isApplied ? nil : HealthWarning(.stale, .warning, "it is applying a new snapshot of '\(table)'")
            }
            let action: String =
                copy.state == .failed
                ? "will take a new snapshot of '\(table)' in \(max(copy.retryAt - now, 0) / 1_000 + 1) s"
                : "is taking a new snapshot of '\(table)'"
            let text = "Weir \(action), because the capture cannot follow that table: \(copy.cause ?? "")"
            return HealthWarning(.restarting, .problem, text)
        }
    }
}

extension HealthWarning {
    /// Returns the warning as a client of the view receives it, or nil if it does not concern the view's rows.
    package func notice(about view: StoredObject) -> String? {
        self.consequence.map {
            "the \(view.isCapture ? "capture" : "materialized view") '\(view.name)' may be \($0.rawValue): \(self.text)"
        }
    }
}
