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

    /// Whether the view applies its earlier definition to the rows of a rebuilt input until its own rebuild completes.
    private var isMixed: Bool { self.current?.followsNewInput == true && self.replacement != nil }

    /// Returns the warnings that a change of the catalog causes in a view and in all layers above it at the same time.
    package func lineageWarnings(in catalog: CatalogState?) -> [HealthWarning] {
        guard let catalog else { return [] }
        let keys: Set<ObjectKey> = CatalogState.closure(of: self.requirements) { catalog[$0]?.requirements ?? [] }
        let inputs: [StoredObject] = catalog.ordered(
            keys.filter { catalog[$0].map { $0.hasOldAddress || $0.hasMissedRebuild || $0.isMixed } == true }
        )
        var warnings: [HealthWarning] = []
        if let moved = self.hasOldAddress ? self : inputs.first(where: \.hasOldAddress) {
            let subject = moved.key == self.key ? "it" : "its input '\(moved.name)'"
            let text = "\(subject) has the rows from the old address of a table until a refresh has completed"
            warnings.append(HealthWarning(.stale, .warning, text))
        }
        if self.isMixed {
            let text = "it applies its earlier definition to a rebuilt input until its own rebuild has completed"
            warnings.append(HealthWarning(.changedDefinitions, .warning, text))
        } else if let outdated = inputs.first(where: { $0.hasMissedRebuild || $0.isMixed }) {
            let text = "the rebuild of its input '\(outdated.name)' has not completed"
            warnings.append(HealthWarning(.changedDefinitions, .warning, text))
        } else if self.freshness != nil, catalog.warningOfMixedDefinitions(in: [self.key]) != nil {
            warnings.append(HealthWarning(.changedDefinitions, .warning, "only some of its inputs have been replaced"))
        }
        return warnings
    }

    /// Whether the view has such a warning, or is itself the cause of one.
    package func hasLineageWarnings(in catalog: CatalogState, now: Int64) -> Bool {
        self.hasMissedRebuild || !self.lineageWarnings(in: catalog).isEmpty
            || self.warningOfMixedInput(in: catalog, changedAt: nil, nil, now: now) != nil
    }

    /// The time in which a reader passes on a replaced input besides its freshness, and the longest such warning.
    private static let replacementDelays: (usual: Int64, limit: Int64) = (2_000, 10_000)

    /// Returns a warning while the view may still have rows that an input has computed from mixed definitions.
    package func warningOfMixedInput(
        in catalog: CatalogState?,
        changedAt: Int64?,
        _ version: SourceVersion?,
        now: Int64
    ) -> HealthWarning? {
        guard let catalog, let current, let freshness = self.freshness else { return nil }
        let keys: Set<ObjectKey> = CatalogState.closure(of: self.requirements) { catalog[$0]?.requirements ?? [] }
        let input: ObjectKey? = keys.filter { key in
            guard let input = catalog[key], let time = input.current?.mixedUntil, current.createdAt < time else {
                return false
            }
            // A generation of the same deployment has started only after its inputs.
            if self.changeGroup != nil, self.changeGroup == input.changeGroup, !self.lagsBehindGroup,
                current.createdAt >= input.current?.createdAt ?? .max
            {
                return false
            }
            if let read = version?.origins[input.oid]?.generation, read < time, read != input.current?.createdAt {
                return true
            }
            // The version lacks an input that it has reached by two paths that disagree, or through a batch view.
            let (usual, limit) = Self.replacementDelays
            return now - freshness - (changedAt ?? .min < time ? limit : usual) < time
        }.min()
        return input.map {
            HealthWarning(
                .changedDefinitions,
                .warning,
                "it may not have applied the rebuild of its input '\($0.name)' yet"
            )
        }
    }

    /// The warning of a statement that reads the rows of a replaced generation under the new definitions.
    package var warningOfEarlierRows: String {
        "\(self.title) has been replaced, so the result may combine its earlier rows with new definitions"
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
        let (changedAt, version) = (checkpoint?.changedAt, checkpoint?.viewInput.version)
        let mixed: HealthWarning? = self.warningOfMixedInput(in: catalog, changedAt: changedAt, version, now: now)
        warnings += [mixed, self.overdueRefresh(now: now)].compactMap(\.self)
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
