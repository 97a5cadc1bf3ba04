internal import CatalogCore
internal import Columns
internal import Locks
internal import Platform
internal import QueryExecution
internal import SQLBinder
internal import SQLServer
internal import WireFormat

/// The execution of one HTTP request.
///
/// Isolation: one thread executes the request, and any thread may cancel it.
final class CallRun: Sendable {
    private struct State {
        var reply = SQLReply()
        var deadline: ContinuousClock.Instant?
        var isAbandoned = false
        var changesCatalog = false
    }

    private static let contentTypes: [SQLRequest.Format: String] = [
        .jsonl: "application/x-ndjson", .csv: "text/csv; charset=utf-8", .table: "text/plain; charset=utf-8",
    ]

    let body = ResponseSpool()
    let cancellation: QueryCancellation
    private let client: QueryAdmission.Client
    private let admission: QueryAdmission
    private let processID: Int32
    private let state = Mutex(State())

    init(_ call: SQLCall, admission: QueryAdmission) {
        let cancellation = QueryCancellation()
        // The process IDs of connections are positive.
        let processID = -1 - Int32(truncatingIfNeeded: call.number & 0x3FFF_FFFF)
        self.client = QueryAdmission.Client(processID: processID, user: call.user, isAdmin: call.isAdmin) { _ in
            cancellation.cancel()
        }
        (self.admission, self.cancellation, self.processID) = (admission, cancellation, processID)
    }

    var reply: SQLReply {
        var reply = self.state.withLock { $0.reply }
        reply.byteCount = self.body.byteCount
        return reply
    }

    var isAbandoned: Bool { self.state.withLock { $0.isAbandoned } }
    var isOverdue: Bool { self.state.withLock { $0.deadline }.map { $0 <= .current } ?? false }

    /// Cancels the request because its client has gone.
    ///
    /// A change of the catalog continues, so that the timeout of a proxy cannot discard a view that is being built.
    func abandon() {
        let continues = self.state.withLock { state in
            state.isAbandoned = true
            return state.changesCatalog
        }
        if !continues { self.cancellation.cancel() }
    }

    /// Runs the statements in order, and writes the result of the last one.
    func execute(_ request: SQLRequest, in session: CallSession) throws(SQLProblem) {
        let bytes = Array((request.sql ?? "").utf8)
        let ranges = QuerySession.statementRanges(in: bytes)
        guard !ranges.isEmpty else { throw .invalid("the request has no statement; send {\"sql\": \"SELECT 1\"}") }
        try session.apply(request.settings ?? [:])
        if request.settings?["dialect"] != nil { session.queries.hasChosenDialect = true }
        session.queries.description.clients = self.admission
        session.queries.description.processID = self.processID
        self.admission.add(self.client)
        defer { self.admission.remove(self.client) }
        self.state.withLock { state in
            state.deadline = request.timeout.map { .current + .milliseconds($0) }
            if let type = Self.contentTypes[request.format ?? .json] { state.reply.contentType = type }
        }
        defer { self.state.withLock { $0.reply.notices += session.notices.take() } }
        for range in ranges {
            do throws(QueryError) {
                try self.run(Array(bytes[range]), isLast: range == ranges.last, request, in: session)
            } catch {
                var error = self.body.failure ?? error
                if error.cause == .cancelled, self.isOverdue { error.message = "the request has exceeded its timeout" }
                var problem = SQLProblem(error, sqlState: error.code == "read-only" ? "25006" : nil)
                let count = { (end: Int) in bytes.prefix(range.lowerBound + end).count { $0 & 0xC0 != 0x80 } }
                let start = bytes[range].prefix { $0 <= 0x20 }.count
                let place = error.range ?? (ranges.count > 1 ? start..<start : nil)
                problem.characters = place.map { count($0.lowerBound)..<count($0.upperBound) }
                throw problem
            }
        }
    }

    private func prepare(
        _ bytes: [UInt8],
        _ parameters: [SQLRequest.Parameter],
        in session: QuerySession
    ) throws(QueryError) -> PreparedStatement {
        let place: any StatementAdmission = self.admission.place(for: nil, of: self.client)
        let statement = try session.prepare(bytes, cancellation: self.cancellation, admission: place)
        // A number stays a number if the statement implies no type, and a fraction is not rounded to an integer.
        let types = zip(statement.parameterTypes, parameters).map { inferred, given in
            inferred == .text || [.integer, .bigint].contains(inferred) && Int32(given.text ?? "0") == nil
                ? given.type : nil
        }
        guard types.contains(where: { $0 != nil }) else { return statement }
        return try session.prepare(bytes, parameterTypes: types, cancellation: self.cancellation, admission: place)
    }

    private func run(_ bytes: [UInt8], isLast: Bool, _ request: SQLRequest, in session: CallSession) throws(QueryError)
    {
        self.client.begin(bytes)
        let statement = try self.prepare(bytes, request.parameters ?? [], in: session.queries)
        guard !statement.isSubscription else {
            let help = "run COPY (SUBSCRIBE …) TO STDOUT in a PostgreSQL client, or repeat a query"
            throw QueryError("unsupported", "SUBSCRIBE is not available over HTTP", help: help)
        }
        let isQuery = statement.command == "SELECT" && statement.fields != nil
        let isReadOnly = isQuery || !statement.changesCatalog && StatementOutline(bytes).isInspectionOrSetting
        guard isReadOnly || request.readOnly != true else {
            throw QueryError("read-only", "cannot run \(statement.command) in a read-only request")
        }
        if !isQuery { session.hasOnlyQueried = false }
        try self.state.withLock { state throws(QueryError) in
            guard !state.isAbandoned else { throw .cancelled }
            state.changesCatalog = statement.changesCatalog
            if !isReadOnly, !state.reply.changes.contains(statement.command) {
                state.reply.changes.append(statement.command)
            }
        }
        let given = (request.parameters ?? []).prefix(isLast ? .max : statement.parameterTypes.count)
        let result = try session.queries.open(
            statement,
            parameters: given.map { .untyped($0.text) },
            cancellation: self.cancellation,
            admission: self.admission.place(for: statement, of: self.client)
        )
        defer { result.close() }
        guard isLast else { return try self.drain(result) { _ in true } }
        try self.write(result, of: statement, request, in: session)
    }

    /// Passes batches to `receive` until the result ends or `receive` returns false.
    private func drain(
        _ result: StatementResult,
        _ receive: (ColumnBatch) throws(QueryError) -> Bool
    ) throws(QueryError) {
        while true {
            switch try result.next(waitingMilliseconds: 100) {
            case .end: return
            case .pending: break
            case .rows(let batch): guard try receive(batch) else { return }
            }
            if self.cancellation.isCancelled { throw .cancelled }
        }
    }

    private func write(
        _ result: StatementResult,
        of statement: PreparedStatement,
        _ request: SQLRequest,
        in session: CallSession
    ) throws(QueryError) {
        let isDocument = request.format == .json
        guard isDocument || statement.fields != nil else { return try self.drain(result) { _ in true } }
        var output = ResultOutput(ResultFormat(rawValue: request.format?.rawValue ?? "") ?? .json) {
            self.body.append($0)
        }
        (output.rowLimit, output.widthLimit) = (request.limit, request.width)
        let writer = try RowWriter(
            result,
            in: session.queries,
            to: output,
            isList: isDocument,
            isText: request.values == .text
        )
        if isDocument {
            let head = JSONValue(["command": .string(statement.command), "columns": Self.columns(writer.fields)])
            self.body.append(text: head.text.dropLast() + ",\"rows\":[")
        }
        let limit = (isDocument ? request.limit : nil) ?? .max
        var count = 0
        try self.drain(result) { batch throws(QueryError) in
            try writer.write(batch.count > limit - count ? batch[0..<limit - count] : batch)
            count += batch.count
            return count <= limit
        }
        try writer.finish()
        guard isDocument else { return }
        let tail = JSONValue([
            "rowCount": .count(statement.fields == nil ? Int(result.writtenRows) : min(count, limit)),
            "truncated": .boolean(count > limit),
            "readOnly": .boolean(self.reply.changes.isEmpty),
            "notices": .array(session.notices.take().map { .string($0) }),
        ])
        self.body.append(text: "]," + tail.text.dropFirst() + "\n")
    }

    private static func columns(_ fields: [Field]) -> JSONValue {
        .array(fields.map { JSONValue(["name": .string($0.name), "type": .string($0.typeDescription)]) })
    }

    /// Writes the stored objects, and the rows of `weir.views`.
    func listCatalog(in session: CallSession) throws(SQLProblem) {
        do throws(QueryError) {
            let stored = try session.queries.storedObjects()
            let names = Dictionary(stored.map { ($0.key, $0.name) }) { first, _ in first }
            let objects = stored.map { object in
                JSONValue([
                    "name": .string(object.name), "kind": .string(object.kind.rawValue),
                    "columns": Self.columns(object.definition.fields),
                    "definition": .string(session.queries.definition(of: object)),
                    "dependencies": .array(
                        object.definition.dependencies.compactMap { names[$0.key].map { .string($0) } }
                    ),
                ])
            }
            self.body.append(text: "{\"objects\":\(JSONValue.array(objects).text),\"views\":[")
            // This small query skips admission, so that the dashboard can show the catalog of a busy node.
            let statement = try self.prepare(Array("FROM weir.views".utf8), [], in: session.queries)
            let result = try session.queries.open(statement, cancellation: self.cancellation)
            defer { result.close() }
            let output = ResultOutput(.json) { self.body.append($0) }
            let writer = try RowWriter(result, in: session.queries, to: output, isList: true, isText: false)
            try self.drain(result) { batch throws(QueryError) in
                try writer.write(batch)
                return true
            }
            self.body.append(text: "]}\n")
        } catch {
            throw SQLProblem(error)
        }
    }
}
