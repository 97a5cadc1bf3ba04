internal import Columns
internal import CoreTypes
internal import Expressions
internal import JobExecution
internal import JobsCore
internal import Platform
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax
internal import WorkerService

/// The execution of a prepared statement, whose rows the client reads from a cursor.
struct CursorOpener: StatementComponent {
    let run: StatementRun
    var request: StatementRequest { self.run.request }

    /// Runs a prepared statement, and takes over the ticket if the work continues in the background.
    func open(
        _ statement: PreparedStatement,
        _ values: [ParameterValue],
        _ ticket: inout AdmissionTicket
    ) throws(QueryError) -> StatementResult {
        let (latest, describer) = (self.session.statements.latest.take(), StatementDescriber(binder: self.run.binder))
        guard let syntax = statement.syntax == nil ? try describer.onlyStatement() : statement.syntax else {
            return StatementResult([])
        }
        try self.session.checkDryRun(allows: syntax)
        guard syntax.isQuery else { return try self.perform(statement, syntax, values) }
        var draft: JobDraft
        if let latest, latest.statement === statement, .current < latest.expiry {
            draft = latest.draft
        } else {
            draft = try describer.bindQuery(
                statement,
                syntax,
                with: PositionalParameters(values, modifiers: statement.modifiers)
            ).draft
        }
        let query = try self.conforming(draft.members[0].query, to: statement, draft.identifiers)
        draft.members[0].query = query
        let rows = try InlineQuery(query.plan)?.rows()
        let result = StatementResult(
            query.fields,
            trimming: query.trimmedColumns,
            batches: rows.map { [$0] } ?? [],
            rest: rows == nil ? try self.start(draft, &ticket) : nil
        )
        if draft.members[0].record.changesSettings { try result.collect(draft.settingChanges) }
        return result
    }

    private func perform(
        _ statement: PreparedStatement,
        _ syntax: Statement,
        _ values: [ParameterValue]
    ) throws(QueryError) -> StatementResult {
        let (fields, commands) = (statement.fields ?? [], StoredCommandRunner(self.run.resolver))
        if statement.isSubscription, let commands {
            guard try commands.subscriptionFields(syntax) == fields else { throw Self.changedColumns }
            return StatementResult(fields, rest: try commands.subscribe(syntax))
        }
        self.session.statements.changeCount += 1
        if self.session.storedCommand(syntax) != nil, let commands {
            self.run.progress.textRows = try commands.perform(syntax)
        } else {
            self.run.binder.positional = PositionalParameters(values, modifiers: statement.modifiers)
            try self.run.execute([syntax], combinesWrites: false)
        }
        let result = StatementResult(fields, batches: ResultDelivery.batches(of: self.run.progress.textRows))
        result.writtenRows = self.run.progress.writtenRows
        return result
    }

    /// Drivers recognise this message, and then prepare the statement again.
    private static let changedColumns = QueryError(
        "changed-columns",
        "cached plan must not change result type",
        help: "the columns have changed since the statement was prepared; prepare it again"
    )

    /// Returns a query whose columns have the types that the client expects.
    private func conforming(
        _ query: BoundQuery,
        to statement: PreparedStatement,
        _ identifiers: PlanIdentifiers
    ) throws(QueryError) -> BoundQuery {
        guard let expected = statement.fields, expected.map(\.name) == query.fields.map(\.name),
            !statement.parameters.isEmpty || statement.postgresTypes == query.postgresTypes
        else {
            throw Self.changedColumns
        }
        var (query, columns) = (query, query.plan.columns)
        var values = columns.map(\.expression)
        for (index, field) in expected.enumerated() where field.type != columns[index].type {
            guard !statement.parameters.isEmpty else { throw Self.changedColumns }
            // The value of a parameter can determine a type, as in `round(x, $1)`.
            let types = [field.type, columns[index].type].map { $0.mappingScalars { $0.isDecimal ? .numeric : $0 } }
            if types[0] == types[1] { continue }
            guard SQLType.common(types[0], types[1]) == types[0] else { throw Self.changedColumns }
            values[index] = try self.session.time.apply { () throws(QueryError) in
                try .makeCast(values[index], to: types[0])
            }
            (columns[index], query.fields[index].type) = (identifiers.makeColumn(field.name, types[0]), types[0])
            query.trimmedColumns =
                query.trimmedColumns.filter { $0 != index } + (types[0].hasTrimmedText ? [index] : [])
        }
        if columns != query.plan.columns { query.plan = LogicalPlan(.project(values), [query.plan], columns: columns) }
        return query
    }

    private func start(_ draft: JobDraft, _ ticket: inout AdmissionTicket) throws(QueryError) -> ResultBuffer {
        try ticket.acquire(self.cancellation)
        let spill = JobSpillStore(self.run.batches.resources(processCount: nil).spill, counters: WorkerCounters())
        let buffer = ResultBuffer(draft.members[0].query.fields, spill: spill, spilled: self.session.statements.spilled)
        let job = try self.run.batches.plan(draft, receive: buffer.add).makeJob(text: self.text, at: 0)
        let driver = LocalJob(id: JobID(rawValue: job.name), graph: job, threadCount: self.options.threadCount)
        let (text, cancellation, observer, held) = (self.text, self.cancellation, self.session.observer, ticket.held)
        buffer.whenClosed(driver.cancel)
        do {
            try DetachedThread.start(name: "weir-query") {
                let summary = cancellation.running(driver.run, cancelJob: driver.cancel)
                if let warning = summary.skippedRecordsWarning { observer.log(.warning, warning) }
                held?.leave()
                buffer.finish(summary.state == .finished ? nil : text.masked(job.error(of: summary)))
            }
        } catch {
            buffer.finish(.cancelled)
            throw QueryError("insufficient-resources", "\(error)", cause: .transient)
        }
        ticket.held = nil
        return buffer
    }
}
