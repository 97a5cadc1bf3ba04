package import Columns
internal import ConnectorKit
internal import Expressions
internal import FluentSyntax
internal import Environment
internal import Platform
internal import QueryPlan
package import SQLBinder
internal import SQLSyntax

/// What a session keeps between its prepared statements.
struct StatementCache {
    /// The number of key lookups that are cached, beyond which the oldest is replaced.
    static let lookupLimit = 32

    var lookups: [PreparedStatement] = []

    /// The number and the length of the cached queries, of which the oldest is replaced.
    static let describedLimit = (count: 32, textBytes: 8_192)

    /// The recent queries whose description depends only on the catalog, which tools repeat for each table.
    var described: [(statement: PreparedStatement, version: QuerySession.PlanVersion)] = []

    /// The number of statements that may have changed a setting or a temporary object.
    var changeCount = 0
    var spilled = SpilledResults()

    /// The binding of the statement that was prepared last, which an immediate execution uses.
    var latest: (statement: PreparedStatement, draft: JobDraft, expiry: ContinuousClock.Instant)?

    /// The snapshots with which the last statement was described.
    ///
    /// An immediate execution reads them, so that the replacement of a view cannot change its columns in between.
    var snapshots: [any Table] = []

    var viewReads = ViewReads()

    /// The temporary objects at the start of the open transaction and at each of its savepoints.
    var marks: [TemporaryObjects] = []
    var heldViews: [String: any Table]? { self.viewReads.held }
}

/// The interface for clients that describe a statement, run it with parameters, and read its rows as columns.
///
/// These calls run on the caller's thread, which needs the stack size of ``PinnedThreads``.
extension QuerySession {
    struct PlanVersion: Equatable {
        let stored: UInt64
        let temporary: Int
    }

    func planVersion() throws(QueryError) -> PlanVersion {
        PlanVersion(stored: try self.catalogVersion(), temporary: self.statements.changeCount)
    }

    /// The user, database and settings that the system catalogs report.
    package var description: SessionDescription {
        get { self.catalog.session }
        set { (self.catalog.session, self.statements.latest) = (newValue, nil) }
    }

    /// Splits a text at its semicolons, and omits empty statements.
    package static func statementRanges(in bytes: [UInt8]) -> [Range<Int>] {
        var (scanner, ranges, start, isEmpty) = (LenientScanner(bytes: bytes), [Range<Int>](), 0, true)
        while let token = scanner.next() {
            guard token.kind == .separator, bytes[token.range.lowerBound] == UInt8(ascii: ";") else {
                isEmpty = false
                continue
            }
            if !isEmpty { ranges.append(start..<token.range.lowerBound) }
            (start, isEmpty) = (token.range.upperBound, true)
        }
        return isEmpty ? ranges : ranges + [start..<bytes.count]
    }

    /// Parses one statement, and determines the types of its columns and of the parameters without a declared type.
    package func prepare(
        _ bytes: [UInt8],
        parameterTypes: [SQLType?] = [],
        modifiers: [Int: TypeModifier] = [:],
        cancellation: QueryCancellation = QueryCancellation(),
        admission: @autoclosure () -> (any StatementAdmission)? = nil
    ) throws(QueryError) -> PreparedStatement {
        let text = QueryText(SourceFile(name: "<input>", bytes: bytes), parameters: self.options.parameters)
        self.statements.latest = nil
        self.releaseSnapshots()
        if let cached = try self.cachedLookup(text, parameterTypes), cached.modifiers == modifiers { return cached }
        let known = self.statements.described.last {
            $0.statement.declaredTypes == parameterTypes && $0.statement.modifiers == modifiers
                && $0.statement.text.source.bytes == bytes
        }
        if let known, try known.version == self.planVersion() { return known.statement }
        // Binding evaluates the constants.
        var ticket = AdmissionTicket(admission: text.mayComputeLargeValue ? admission() : nil)
        defer { ticket.held?.leave() }
        try ticket.acquire(cancellation)
        return try self.withRun(text, cancellation) { run throws(QueryError) in
            let statement = try StatementDescriber(binder: run.binder).prepare(parameterTypes, modifiers: modifiers)
            self.statements.snapshots = run.resolver.scope.map { Array($0.tables.values) } ?? []
            return statement
        }
    }

    /// Makes the next statement read the newest snapshots, which is necessary before waiting for the client.
    package func releaseSnapshots() {
        self.statements.snapshots.removeAll(keepingCapacity: true)
    }

    /// Starts or ends a transaction in which every statement sees the same snapshot of each view.
    package func holdSnapshots(_ holds: Bool) {
        guard holds != (self.statements.heldViews != nil) else { return }
        (self.statements.viewReads.held, self.statements.viewReads.reserved) = (holds ? [:] : nil, [])
        self.statements.latest = nil
    }

    private func cachedLookup(_ text: QueryText, _ types: [SQLType?]) throws(QueryError) -> PreparedStatement? {
        guard self.statements.heldViews == nil else { return nil }
        for known in self.statements.lookups.reversed() where known.declaredTypes == types {
            guard let plan = known.lookup?.plan, let literals = plan.literals(in: text.source.bytes),
                try plan.version == self.planVersion(), let snapshot = try? plan.current()
            else { continue }
            self.statements.snapshots.append(snapshot)
            let copy = PreparedStatement(text, syntax: nil, command: known.command, declaredTypes: types)
            (copy.fields, copy.trimmedColumns, copy.lookup) = (known.fields, known.trimmedColumns, (plan, literals))
            (copy.parameters, copy.parameterPostgresTypes) = (known.parameters, known.parameterPostgresTypes)
            (copy.postgresTypes, copy.modifiers) = (known.postgresTypes, known.modifiers)
            return copy
        }
        return nil
    }

    /// Runs a statement.
    ///
    /// A query continues in the background, and any other statement is complete when the call returns.
    package func open(
        _ statement: PreparedStatement,
        parameters: [ParameterValue] = [],
        cancellation: QueryCancellation = QueryCancellation(),
        admission: (any StatementAdmission)? = nil
    ) throws(QueryError) -> StatementResult {
        let values = try self.values(parameters, for: statement)
        defer { self.releaseSnapshots() }
        if let (plan, literals) = statement.lookup, self.statements.heldViews == nil,
            try plan.version == self.planVersion(),
            let rows = try plan.rows(parameters: values, literals: literals)
        {
            self.statements.viewReads.marks[plan.view] = SystemMonotonicClock().now
            return StatementResult(statement.fields ?? [], trimming: statement.trimmedColumns, batches: [rows])
        }
        var ticket = AdmissionTicket(admission: admission)
        defer { ticket.held?.leave() }
        if statement.needsAdmission { try ticket.acquire(cancellation) }
        return try self.withRun(statement.text, cancellation) { run throws(QueryError) in
            try CursorOpener(run: run).open(statement, values, &ticket)
        }
    }

    private func values(
        _ given: [ParameterValue],
        for statement: PreparedStatement
    ) throws(QueryError) -> [ParameterValue] {
        guard given.count == statement.parameters.count else {
            let counts = "\(statement.parameters.count), but the number of values is \(given.count)"
            throw QueryError("parameter-count", "the number of parameters is \(counts)")
        }
        var values = given
        for (index, parameter) in statement.parameters.enumerated() where values[index].type != parameter.type {
            // Keys are usually integers, and this avoids the cost of a general cast.
            if parameter.type == .bigint || parameter.type == .integer, case .bytes(let bytes) = values[index].value,
                let number = Int64(String(decoding: bytes, as: UTF8.self)),
                parameter.type == .bigint || Int32(exactly: number) != nil
            {
                values[index] = ParameterValue(.int64(number), parameter.type)
                continue
            }
            do throws(QueryError) {
                values[index] = try self.time.at(JobDraft().nowMicroseconds).apply { () throws(QueryError) in
                    try given[index].converted(to: parameter.type)
                }
            } catch {
                throw QueryError(
                    error.code,
                    "the parameter \(parameter.name) is invalid: \(error.message)",
                    help: error.help
                )
            }
        }
        return values
    }

    /// Changes one of Weir's own settings, as `SET` does.
    package func set(_ name: String, to value: String) throws(QueryError) {
        let key = name.lowercased()
        self.statements.changeCount += 1
        if key == Dialect.setting { return self.catalog.dialect = try Dialect(named: value) }
        if key == DateOrder.setting { return try self.settings.set(key, to: value, zones: self.zones) }
        if key == "timezone", value == self.settings.zone ?? "UTC" { return }
        let isWord = key.utf8.allSatisfy { $0 == UInt8(ascii: "_") || $0 &- UInt8(ascii: "a") < 26 }
        let text =
            "SET \(isWord ? key : key.asQuotedText) = \(key == "search_path" && !value.isEmpty ? value : value.asQuotedText)"
        do { _ = try self.open(self.prepare(Array(text.utf8))) } catch {
            throw QueryError(error.code, error.message, help: error.help)
        }
    }

    private func withRun<Value>(
        _ text: QueryText,
        _ cancellation: QueryCancellation,
        _ body: (StatementRun) throws(QueryError) -> Value
    ) throws(QueryError) -> Value {
        let run = StatementRun(StatementRequest(self, text: text, results: .columns, cancellation: cancellation))
        do { return try run.cancellably { () throws(QueryError) in try body(run) } } catch {
            // An interrupted function reports its row as invalid.
            if error.cause == .query, cancellation.isCancelled { throw .cancelled }
            throw text.masked(self.advising(error))
        }
    }
}
