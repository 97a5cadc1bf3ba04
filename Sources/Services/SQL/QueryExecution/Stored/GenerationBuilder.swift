internal import CatalogCore
internal import Columns
internal import CoreTypes
internal import JobsCore
internal import Platform
internal import SQLBinder
internal import SQLSyntax
internal import StreamFormats
internal import TableKit
internal import Units

/// The writing of a materialized view's script, once its query has been bound.
struct GenerationBuilder: StatementComponent {
    let request: StatementRequest
    let draft: JobDraft
    let context: BindingContext
    let scope: StoredScope

    private static let viewOptions = [
        "allow_partial", "allow_stale", "freshness", "max_size", "order_by", "parallelism", "refresh", "retain",
    ]

    /// The errors for operations that a query over the view can perform, but a stream cannot.
    private static let streamRefusals = ["unbounded-sort", "missing-watermark", "not-repeatable"]

    private static let clockCalls = ["now", "today", "transaction_timestamp", "statement_timestamp", "clock_timestamp"]
    private static let clockWords = [
        "current_date", "current_time", "current_timestamp", "localtime", "localtimestamp",
    ]

    /// The intervals in milliseconds at which a batch view can be refreshed.
    private static let refreshIntervals: ClosedRange<Int64> = 1_000...366 * 86_400_000

    /// Writes and plans the script of a view.
    func generation(
        of view: StoredObject,
        _ query: Statement,
        options written: [OptionSyntax]
    ) throws(QueryError) -> Generation {
        let (definition, entropy) = (view.definition, SystemEntropy())
        let (job, options) = try Self.options(written, values: self.context.values(of: written), of: view)
        try self.checkInputs(isBatch: job.isBatch)
        var head = job.header + "SET dialect = '\(self.context.catalog.dialect.rawValue)';\n"
        if let zone = self.session.settings.zone { head += "SET timezone = '\(zone)';\n" }
        if case let limit = self.context.catalog.environment.recursionLimit, limit != SQLLimits.iterations {
            head += "SET recursion_limit = \(limit);\n"
        }
        let path = definition.searchPath.map { "\"\($0.replacing("\"", with: "\"\""))\"" }
        if !path.isEmpty { head += "SET search_path = \(path.joined(separator: ", "));\n" }
        let script =
            head + String(decoding: query.source[query.rangeWithHint], as: UTF8.self) + "\n;"
            + PinnedObjects.lines(for: definition.dependencies.map(\.key), in: self.scope.catalog)
        guard script.utf8.count <= JobSubmission.sourceBytesLimit else {
            let limit = JobSubmission.sourceBytesLimit >> 20
            throw QueryError("limit-exceeded", "the view and the definitions that it uses exceed \(limit) MiB")
        }
        let id = entropy.next().hexadecimal(digitCount: 16) + entropy.next().hexadecimal(digitCount: 16)
        var generation = Generation(id: id, script: script, definition: definition)
        (generation.options, generation.createdAt) = (options, self.context.nowMicroseconds / 1_000)
        do { generation.isStreaming = try self.plan(script: Array(script.utf8)) } catch {
            var error = self.scope.masking(error)
            if !job.isBatch, self.draft.isEndless,
                Self.streamRefusals.contains(error.code)
            {
                error.help += "; alternatively, compute this part in a plain view that reads the materialized view"
            }
            let shift = query.range.lowerBound - head.utf8.count
            error.range = error.range.map { ($0.lowerBound + shift..<$0.upperBound + shift).clamped(to: query.range) }
            throw error
        }
        self.explainLimits(of: generation, query)
        return generation
    }

    /// Warns about the parts of a view that its author may expect to stay current, but that do not.
    private func explainLimits(of generation: Generation, _ query: Statement) {
        if query.hasIgnoredOrder {
            self.notify("ORDER BY without LIMIT has no effect in a materialized view; sort in the queries that read it")
        }
        guard generation.options.refreshMilliseconds == nil else { return }
        let (periodic, live) = ("add WITH (refresh = '1 min')", "a table with follow = true, a topic or change capture")
        guard generation.isStreaming else {
            let cause = "the view reads no stream, so it changes only with REFRESH MATERIALIZED VIEW"
            return self.notify("\(cause); \(periodic), or read \(live)")
        }
        let bounded = self.draft.inputs.filter { self.streamFormats.hasEnd($0.reference) }
        for name in Set(bounded.map { $0.reference.tableName ?? $0.table.summary }).sorted() {
            self.notify(
                "the view does not follow changes to '\(name)', even with REFRESH; \(periodic), or read \(live)"
            )
        }
        var names = MentionedNames(in: Array(query.source[query.range]))
        for key in self.scope.catalog.expansion(of: generation.definition.dependencies.map(\.key)) {
            if let view = self.scope.catalog[key], view.kind == .view { names.add(Array(view.definition.text.utf8)) }
        }
        guard !names.calls.isDisjoint(with: Self.clockCalls) || !names.words.isDisjoint(with: Self.clockWords) else {
            return
        }
        self.notify(
            "the view does not update or remove its rows as time passes; compare with the current time in the queries "
                + "that read it, use the option retain, or \(periodic)"
        )
    }

    /// Plans a script as its job will, and returns whether it is a stream.
    private func plan(script: [UInt8]) throws(QueryError) -> Bool {
        var options = self.session.options
        options.parameters.merge(self.scope.catalog.secretParameters(for: script)) { $1 }
        options.viewTables = { [tables = self.scope.tables] view throws(QueryError) in
            guard let table = tables[view.key.name] else { throw CatalogState.outdated }
            return table
        }
        let session = QuerySession(
            options: options,
            connectors: self.session.connectors,
            observer: self.session.observer
        )
        let planned = try session.planView(script, cancellation: self.cancellation)
        // The state of a view is expected to grow, but the cost of its updates is not.
        for warning in planned.warnings where warning.code == "growing-cost" {
            let masked = self.scope.masking(warning)
            self.notify("\(masked.message); \(masked.help)")
        }
        return planned.isStream
    }

    private func checkInputs(isBatch: Bool) throws(QueryError) {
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
        guard !isBatch, self.draft.isEndless else { return }
        if let name = self.scope.tables.keys.min() {
            let help = "put the shared query in a plain view and read that, or add WITH (refresh = '1 min')"
            throw refusal("both follow a stream and read the materialized view '\(name)'", help)
        }
        guard self.draft.inputs.allSatisfy({ $0.reference.options["slot"] == nil }) else {
            throw refusal("read a table that has the option slot", "remove it; each view has its own replication slot")
        }
    }

    private static func options(
        _ written: [OptionSyntax],
        values: [String: TableOption],
        of view: StoredObject
    ) throws(QueryError) -> (ViewJob, ViewOptions) {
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
        case "allow_partial", "allow_stale":
            guard let flag = TableOptions.flags[text.lowercased()] else { throw invalid("true or false") }
            if name == "allow_stale" { options.allowsStale = flag } else { options.allowsPartial = flag }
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
