internal import CatalogCore
internal import Columns
internal import CoreTypes
internal import Expressions
internal import JobsCore
internal import SQLBinder
internal import SQLSyntax
internal import StreamFormats
internal import StreamQuery
internal import TableKit
internal import Units

/// The writing of a materialized view's script, once its query has been bound.
struct GenerationBuilder: StatementComponent {
    let request: StatementRequest
    let draft: JobDraft
    let context: BindingContext
    let scope: StoredScope
    let view: StoredObject
    let query: Statement
    let written: [OptionSyntax]

    /// Whether all nodes can run a script that has rules.
    let supportsRules: Bool

    /// A generation with its plan, and the warnings for the statement that stores it.
    struct Candidate {
        var generation: Generation
        let plan: PlannedView
        var warnings: [String] = []
    }

    private static let viewOptions = [
        "allow_partial", "allow_skew", "allow_stale", "freshness", "lookup", "max_size", "order_by", "parallelism",
        "refresh",
        "retain",
    ]

    /// The errors for operations that a query over the view can perform, but a stream cannot.
    private static let streamRefusals = ["unbounded-sort", "missing-watermark", "not-repeatable"]

    private static let skewedInputs: String = "skewed-inputs"

    private static let clockCalls = [
        "now", "today", "transaction_timestamp", "statement_timestamp", "clock_timestamp", "unix_timestamp", "age",
        "current_row_timestamp", "get_current_timestamp",
    ]
    private static let clockWords = [
        "current_date", "current_time", "current_timestamp", "localtime", "localtimestamp",
    ]

    /// The intervals in milliseconds at which a batch view can be refreshed.
    private static let refreshIntervals: ClosedRange<Int64> = 1_000...366 * 86_400_000

    /// Returns the generation that has the newest rules with which the query can be planned.
    func candidate() throws(QueryError) -> Candidate {
        var candidate: Candidate = try self.candidateWithNewestRules()
        try self.checkStaysCurrent(candidate.plan)
        guard self.session.server?.dryRun == nil else { return candidate }
        // The job reads the tables later, so a change in between costs only a needless rebuild. It also reports errors.
        do {
            candidate.generation.lookupDigest = try candidate.plan.lookupDigest(
                self.streamFormats,
                self.session.options
            )
        } catch {
            candidate.generation.lookupDigest = ""
        }
        return candidate
    }

    private func candidateWithNewestRules() throws(QueryError) -> Candidate {
        // The choice of a capture does not decide whether a view is valid.
        guard self.session.options.offline == nil else { return try self.candidateWithOwnSlots() }
        let own = try self.namingLookups(of: self.candidateWithOwnSlots())
        guard self.supportsRules, own.generation.isStreaming,
            let rules = ViewJob(script: Array(own.generation.script.utf8))?.rules,
            self.capture(for: own.generation.script, asksDatabase: false) != nil
        else { return own }
        do {
            let shared = try self.candidate(with: rules.union(.readsCapture))
            return shared.generation.capture == nil ? own : shared
        } catch {
            // A temporal join needs the versions that a capture does not keep.
            guard error.code == "unsupported" else { throw error }
            return own
        }
    }

    /// Plans a streaming view again if its state would otherwise contain the address of a table.
    private func namingLookups(of plain: Candidate) throws(QueryError) -> Candidate {
        guard self.supportsRules, plain.generation.isStreaming,
            plain.plan.draft.inputs.contains(where: {
                self.streamFormats.hasEnd($0.reference) && !TableAddress(of: $0.reference).isEmpty
            }), let rules = ViewJob(script: Array(plain.generation.script.utf8))?.rules,
            try self.session.server?.views.supportsNamedLookups() == true
        else { return plain }
        return try self.candidate(with: rules.union(.namesLookups))
    }

    private func capture(for script: String, asksDatabase: Bool) -> CaptureChoice? {
        CaptureChoice(
            for: script,
            of: self.view.key,
            in: self.scope.catalog,
            self.streamFormats,
            asksDatabase: asksDatabase
        )
    }

    private func candidateWithOwnSlots() throws(QueryError) -> Candidate {
        guard self.supportsRules, !(try self.options().job.isBatch) else { return try self.candidate(with: []) }
        let views = self.scope.tables.keys.compactMap { self.scope.catalog[.relation($0)] }
        let follows =
            self.draft.isEndless || self.draft.inputs.isEmpty || views.contains { $0.current?.isStreaming == true }
        var streamed: ViewJob.Rules = follows && !views.isEmpty ? .followsViews : []
        if !streamed.isEmpty, self.origins(capture: nil).areRelated, try self.supportsNewestRules() {
            streamed.insert(.sharesVersions)
        }
        if self.mentionsClock, let timed = try self.timedCandidate(with: streamed.union(.followsClock)) { return timed }
        do { return try self.candidate(with: streamed) } catch {
            guard !streamed.isEmpty, !self.draft.isEndless, error.cause == .query, error.code != Self.skewedInputs
            else { throw error }
            var batch = try self.candidate(with: [])
            batch.warnings = [
                "the view is a batch view, because it cannot follow its input: \(error.message); \(error.help)"
            ]
            return batch
        }
    }

    private func supportsNewestRules() throws(QueryError) -> Bool {
        if self.session.options.offline != nil { return true }
        return try self.session.server?.views.supportsNamedLookups() == true
    }

    /// Examines the inputs of the view, if it reads its own tables from the given capture.
    private func origins(capture own: String?) -> InputOrigins {
        let (catalog, isOffline) = (self.scope.catalog, self.session.options.offline != nil)
        return InputOrigins(of: self.view.definition.dependencies.map(\.key), in: catalog) { reader in
            // A check without a server chooses no captures.
            isOffline ? "" : reader.map { ($0.replacement ?? $0.current)?.capture?.name } ?? own
        } database: { table in
            try? catalog.reference(of: table).flatMap(self.streamFormats.transactionLog)
        }
    }

    /// Returns a generation that updates some comparisons with the current time, if there is one.
    private func timedCandidate(with rules: ViewJob.Rules) throws(QueryError) -> Candidate? {
        let supportsFlags: Bool = try self.supportsNewestRules()
        for attempt in (supportsFlags ? [rules.union(.flagsTimes)] : []) + [rules] {
            if let timed = try? self.candidate(with: attempt), timed.plan.stream?.followsClock == true { return timed }
        }
        return nil
    }

    /// Writes and plans the script of the view with the given rules.
    ///
    /// A view of an earlier release that has dead letters continues to write them to the folder of its table.
    func candidate(with rules: ViewJob.Rules, sharesDeadLetters: Bool = false) throws(QueryError) -> Candidate {
        let (job, options) = try self.options()
        let rules: ViewJob.Rules = options.allowsSkew ? rules.subtracting(.sharesVersions) : rules
        let expansion = ViewExpansion(request: self.request, catalog: self.scope.catalog)
        if rules.contains(.sharesVersions) {
            let plain = try self.candidate(with: rules, expanding: [], sharesDeadLetters: sharesDeadLetters)
            if self.origins(capture: plain.generation.capture?.name).unversioned == nil { return plain }
        }
        let expands = !job.isBatch && rules.contains(.followsViews) && !options.allowsSkew
        let expanded = expands ? try expansion.views(below: self.view) : []
        let candidate = try self.candidate(with: rules, expanding: expanded, sharesDeadLetters: sharesDeadLetters)
        // A second evaluation of such a view would not give the values that it has stored.
        for view in expanded where candidate.plan.meaning.isVolatile {
            guard let script = self.scope.catalog[view.key]?.current?.script,
                try self.plan(script).stream?.isVolatile == true
            else { continue }
            throw QueryError(
                Self.skewedInputs,
                "the view would see a change in '\(view.name)' and in its other inputs at different times, because it "
                    + "cannot recompute values such as random() and PROCTIME()",
                help: "add WITH (allow_skew = true) to accept that"
            )
        }
        return candidate
    }

    private func candidate(
        with rules: ViewJob.Rules,
        expanding expanded: [StoredObject],
        sharesDeadLetters: Bool
    ) throws(QueryError) -> Candidate {
        var (job, options) = try self.options()
        job.rules = job.isBatch ? [] : rules
        try self.checkInputs(job)
        let body =
            String(decoding: self.query.source[self.query.rangeWithHint], as: UTF8.self) + "\n;"
            + self.pinnedLines(expanding: expanded)
        job.rules.remove(.ownsDeadLetters)
        if self.supportsRules, !job.isBatch, !sharesDeadLetters, Self.hasDeadLetters(body) {
            job.rules.insert(.ownsDeadLetters)
        }
        let head = self.head(job)
        var script = head + body
        let capture =
            job.rules.contains(.readsCapture)
            ? self.capture(for: script, asksDatabase: self.session.server?.dryRun == nil) : nil
        script += capture?.pinnedLines ?? ""
        guard script.utf8.count <= JobSubmission.sourceBytesLimit else {
            let limit = JobSubmission.sourceBytesLimit >> 20
            throw QueryError("limit-exceeded", "the view and the definitions that it uses exceed \(limit) MiB")
        }
        let plan: PlannedView
        do { plan = try self.plan(script) } catch { throw self.explaining(error, of: job, offset: head.utf8.count) }
        for case let table as StreamInputTable in plan.draft.inputs.map(\.table)
        where job.isBatch && table.stored == nil && table.snapshot == nil {
            let message =
                "a view with the option refresh cannot read '\(table.streaming.name)', which only a stream can read"
            throw QueryError("unsupported", message, help: "remove refresh, or declare a second table without follow")
        }
        var definition = self.view.definition
        definition.traits = self.supportsRules ? plan.stream?.viewTraits : nil
        let logs = try plan.draft.inputs.map { input throws(QueryError) in
            try self.streamFormats.transactionLog(of: input.reference)
        }
        definition.traits?.isDerived = !logs.contains(nil) && plan.stream?.readsArrivalTime != true
        var generation = Generation(id: Generation.randomID(), script: script, definition: definition)
        (generation.options, generation.createdAt) = (options, self.context.nowMicroseconds / 1_000)
        generation.isStreaming = plan.stream != nil
        if let parts = plan.stream?.capturedParts, !parts.isEmpty { generation.capture = capture?.use(of: parts) }
        return Candidate(generation: generation, plan: plan, warnings: self.warnings(about: plan, options))
    }

    static func hasDeadLetters(_ script: String) -> Bool { script.lowercased().contains("dead_letter") }

    func plan(_ script: String) throws(QueryError) -> PlannedView {
        try PlannedView(script, secrets: self.scope.catalog, now: self.context.nowMicroseconds, like: self.request)
    }

    private func head(_ job: ViewJob) -> String {
        var head = job.header + "SET dialect = '\(self.context.catalog.dialect.rawValue)';\n"
        if let zone = self.session.settings.zone { head += "SET timezone = '\(zone)';\n" }
        if case let limit = self.context.catalog.environment.recursionLimit, limit != SQLLimits.iterations {
            head += "SET recursion_limit = \(limit);\n"
        }
        if case let order = self.view.definition.dateOrder, order != .monthFirst {
            head += "SET \(DateOrder.setting) = '\(order.rawValue)';\n"
        }
        let path = self.view.definition.searchPath.map(\.asQuotedName)
        return path.isEmpty ? head : head + "SET search_path = \(path.joined(separator: ", "));\n"
    }

    private func pinnedLines(expanding expanded: [StoredObject]) -> String {
        let (catalog, dependencies) = (self.scope.catalog, self.view.definition.dependencies)
        var keys = dependencies.map(\.key)
        var substitutes = expanded
        if dependencies.contains(where: {
            $0.columnCount < catalog[$0.key]?.definition.fields.count ?? 0 && $0.key.namespace == .relation
        }) {
            var own = Definition(text: "")
            own.dependencies = dependencies
            substitutes.append(StoredObject(.view, name: PinnedObjects.queryName, own))
            keys.append(.relation(PinnedObjects.queryName))
        }
        return PinnedObjects.lines(for: keys, in: catalog, replacing: substitutes)
    }

    /// Moves an error from the script, whose query starts at the given offset, to the statement.
    private func explaining(_ error: QueryError, of job: ViewJob, offset: Int) -> QueryError {
        var error = self.scope.masking(error)
        if !job.isBatch, self.draft.isEndless, Self.streamRefusals.contains(error.code) {
            error.help += "; alternatively, compute this part in a plain view that reads the materialized view"
        }
        let (range, shift) = (self.query.range, self.query.range.lowerBound - offset)
        error.range = error.range.map { ($0.lowerBound + shift..<$0.upperBound + shift).clamped(to: range) }
        return error
    }

    /// Whether the query, or any view that it could expand, may read the current time.
    private var mentionsClock: Bool {
        var names = MentionedNames(in: Array(self.query.source[self.query.range]))
        for object in self.scope.catalog.ancestors(of: self.view) {
            names.add(Array(object.definition.text.utf8))
            if object.kind == .function, let function = try? object.function() { names.add(Array(function.body.utf8)) }
        }
        return !names.calls.isDisjoint(with: Self.clockCalls) || !names.words.isDisjoint(with: Self.clockWords)
    }

    /// Returns warnings about the parts of a view that its author may expect to stay current or cheap, but that do not.
    private func warnings(about plan: PlannedView, _ options: ViewOptions) -> [String] {
        // The state of a view is expected to grow, but the cost of its updates is not.
        var warnings = (plan.stream?.explained.warnings ?? []).filter { $0.code == "growing-cost" }.map(
            self.scope.masking
        )
        .map { "\($0.message); \($0.help)" }
        if self.query.hasIgnoredOrder {
            warnings.append(
                "ORDER BY without LIMIT has no effect in a materialized view; sort in the queries that read it"
            )
        }
        guard options.refreshMilliseconds == nil else { return warnings }
        let (periodic, live) = ("add WITH (refresh = '1 min')", "a table with follow = true, a topic or change capture")
        guard plan.stream != nil else {
            let cause = "the view reads no stream, so it changes only with REFRESH MATERIALIZED VIEW"
            return warnings + ["\(cause); \(periodic), or read \(live)"]
        }
        guard !self.readsLookupsOnce else { return warnings }
        return warnings
            + plan.boundedTables(self.streamFormats).map {
                "the view applies changes to '\($0)' only with REFRESH MATERIALIZED VIEW; to follow them, read \(live)"
            }
    }

    private var readsLookupsOnce: Bool { self.written.contains { $0.name.key == "lookup" } }

    /// Throws if the rows of a stream would soon differ from the result of its query.
    private func checkStaysCurrent(_ plan: PlannedView) throws(QueryError) {
        guard let stream = plan.stream else { return }
        if stream.freezesClock {
            throw QueryError(
                "unsupported",
                "the view cannot follow the current time, because it would read now() only once for each row",
                help: "use it only in comparisons such as ts > now() - INTERVAL '1 hour', compute this part in a plain "
                    + "view that reads the materialized view, or write PROCTIME() for the time at which a row arrives"
            )
        }
        // The rebuild of a stored definition reads the table again, so it must remain possible.
        guard !self.readsLookupsOnce, !self.scope.isRepeating,
            let table = plan.boundedTables(self.streamFormats, where: \.isDatabase).first
        else { return }
        throw QueryError(
            "unsupported",
            "the view would read the table '\(table)' only once, and then miss its changes",
            help: "declare that table with a connector that follows it, such as 'postgres-cdc', or add "
                + "WITH (lookup = 'once') to read it again only with REFRESH"
        )
    }

    private func checkInputs(_ job: ViewJob) throws(QueryError) {
        func refusal(_ subject: String, _ help: String) -> QueryError {
            QueryError("unsupported", "a materialized view cannot \(subject)", help: help)
        }
        guard !self.context.record.readsSession,
            self.scope.tables.keys.allSatisfy({ self.scope.catalog[.relation($0)] != nil })
        else {
            throw refusal("read system tables or the properties of a session", "use CREATE VIEW")
        }
        guard self.session.settings.stateTimeToLive == nil else {
            throw refusal(
                "use state_ttl, because expired state is not retracted",
                "SET state_ttl = '0', and use retain"
            )
        }
        guard !job.isBatch, self.draft.isEndless else { return }
        if let name = self.scope.tables.keys.min(), !job.rules.contains(.followsViews) {
            let help = "upgrade all nodes first"
            throw refusal("both follow a stream and read the materialized view '\(name)'", help)
        }
        guard self.draft.inputs.allSatisfy({ $0.reference.options["slot"] == nil }) else {
            throw refusal(
                "read a table that has the option slot",
                "remove it; Weir chooses the replication slots of views"
            )
        }
    }

    private func options() throws(QueryError) -> (job: ViewJob, options: ViewOptions) {
        let (view, written, values) = (self.view, self.written, try self.context.values(of: self.written))
        var (job, options, columns) = (ViewJob(name: view.name), ViewOptions(), view.definition.fields.map(\.name))
        for name in written.map(\.name) {
            var text = values[name.key]?.text ?? ""
            if case .list(let items) = values[name.key]?.value {
                text = items.compactMap { TableOption($0).text }.joined(separator: ", ")
            }
            try QueryError.at(name.range) { () throws(QueryError) in
                if try !job.set(name.key, to: text, columns: columns) { try Self.set(name.key, to: text, in: &options) }
            }
        }
        job.isBatch = options.refreshMilliseconds != nil
        if job.isBatch, let other = values["freshness"] {
            let help = "use refresh to recompute the view periodically, or freshness to follow a stream"
            throw QueryError("option-value", "refresh and freshness cannot be combined", help: help, at: other.range)
        }
        (options.freshnessMilliseconds, options.retainMilliseconds) = (job.freshness, job.retain)
        (options.maxBytes, options.orderBy) = (job.maxBytes, job.orderBy.map { columns[$0] })
        return (job, options)
    }

    private static func set(_ name: String, to text: String, in options: inout ViewOptions) throws(QueryError) {
        func invalid(_ expected: String) -> QueryError {
            QueryError("option-value", "the option \(name) must be \(expected), but it is '\(text)'")
        }
        switch name {
        case "refresh":
            guard let time = DurationText.milliseconds(text), Self.refreshIntervals.contains(time) else {
                throw invalid("a duration from '1 s' to '366 days'")
            }
            options.refreshMilliseconds = time
        case "allow_partial", "allow_skew", "allow_stale":
            guard let flag = TableOptions.flags[text.lowercased()] else { throw invalid("true or false") }
            switch name {
            case "allow_stale": options.allowsStale = flag
            case "allow_skew": options.allowsSkew = flag
            default: options.allowsPartial = flag
            }
        case "lookup":
            guard text.lowercased() == "once" else { throw invalid("'once'") }
        case "parallelism":
            guard let count = Int(text), (1...RunSettings.parallelismLimit).contains(count) else {
                throw invalid("a number from 1 to \(RunSettings.parallelismLimit)")
            }
            options.parallelism = count
        case "state_ttl":
            let message = "a materialized view cannot use state_ttl, because expired state is not retracted"
            throw QueryError("unsupported", message, help: "use retain")
        default:
            let nearest = Spelling.nearest(to: name, among: Self.viewOptions).map { "did you mean \($0)? " } ?? ""
            let help = nearest + "the options are " + Self.viewOptions.joined(separator: ", ")
            throw QueryError("unknown-option", "a materialized view has no option '\(name)'", help: help)
        }
    }
}

extension Statement {
    /// Whether a query has a final `ORDER BY` that selects no rows.
    fileprivate var hasIgnoredOrder: Bool {
        guard case .query(let query) = self.kind else { return false }
        if case .select(let select) = query.body, !select.distinctOn.isEmpty { return false }
        return !query.order.isEmpty && query.limit == nil && query.offset == nil
    }
}
