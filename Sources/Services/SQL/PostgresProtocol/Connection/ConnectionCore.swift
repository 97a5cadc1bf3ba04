package import Columns
internal import SQLBinder
internal import SQLSyntax

/// The state of an authenticated connection: its statements, portals, transaction and settings.
///
/// It reaches the socket, the clock and the query engine only through its backend.
///
/// Isolation: one thread.
package final class ConnectionCore {
    /// The work since the caller last reset these numbers.
    package var counts = (statements: 0, errors: 0, rows: 0)

    let backend: any ConnectionBackend
    var output = TextWriter()
    var settings: ConnectionSettings
    var transaction = Transaction()
    var portals: [(name: String, portal: Portal)] = []
    private var statements: [String: ParsedStatement] = [:]
    private var statementBytes = 0

    /// The text to which the position of an error refers.
    private var currentText: [UInt8] = []

    /// Whether an error in the extended protocol has occurred since the last Sync message.
    private var isSkipping = false

    /// Applies the startup parameters, and notifies the client that it has logged in.
    package init(
        _ backend: any ConnectionBackend,
        login: LoginExchange,
        isSuperuser: Bool,
        key: (processID: Int32, secret: Int32)
    ) throws(QueryError) {
        self.backend = backend
        self.settings = try ConnectionSettings(backend, login: login, isSuperuser: isSuperuser)
        self.output.authentication(0)
        self.settings.reportChanges(to: &self.output)
        self.output.message("K") { body in
            body.append(bigEndian: key.processID)
            body.append(bigEndian: key.secret)
        }
        try self.becomeReady()
    }

    /// The time for which the client may now be silent, and the error that then ends the connection.
    package var idleLimit: (milliseconds: Int, error: QueryError)? {
        let isIdle = self.transaction.status == .idle
        let limit = isIdle ? self.settings.timeouts.session : self.settings.timeouts.transaction
        guard limit > 0 else { return nil }
        return (limit, .fatal(isIdle ? .idleSession : .idleTransaction, "the connection was idle for \(limit) ms"))
    }

    package var isInTransaction: Bool { self.transaction.status != .idle }
    package var hasFailedTransaction: Bool { self.transaction.status == .failed }

    /// Answers the complete messages in the input, and returns false if the client has ended the connection.
    ///
    /// - Throws: An error that ends the connection, which the caller reports.
    package func process(_ input: inout MessageFramer) throws(QueryError) -> Bool {
        while var message = try input.next(hasKind: true, byteLimit: ProtocolLimits.messageBytes) {
            guard message.kind != "X" else { return false }
            guard !self.isSkipping || message.kind == "S" else { continue }
            let endsExchange = message.kind == "Q" || message.kind == "S" || message.kind == "F"
            do { try self.answer(message.kind, &message.body) } catch {
                guard !error.isFatal else { throw error }
                self.report(error)
                self.isSkipping = true
            }
            self.currentText = []
            if endsExchange {
                try self.becomeReady()
            } else if self.isSkipping || self.output.count >= ProtocolLimits.outputBytes {
                try self.flush()
            }
        }
        return true
    }

    private func answer(_ kind: Unicode.Scalar, _ body: inout FieldReader) throws(QueryError) {
        switch kind {
        case "Q":
            let text = Array(try body.string().utf8)
            try body.finish()
            try self.runSimple(text)
        case "P": try self.parse(&body)
        case "B": try self.bind(&body)
        case "D", "C":
            let (object, name) = (Unicode.Scalar(try body.integer(UInt8.self)), try body.string())
            try body.finish()
            guard object == "S" || object == "P" else { throw .malformed("it names no statement or portal") }
            guard kind == "C" else { return try self.describe(name, isPortal: object == "P") }
            if object == "S" { self.removeStatement(name) } else { self.removePortal(name) }
            self.output.message("3")
        case "E":
            let (name, limit) = (try body.string(), Int(try body.integer(Int32.self)))
            try body.finish()
            let portal = try self.portal(name)
            self.currentText = portal.statement.text
            self.backend.startStatement(portal.statement.text, timeoutMilliseconds: self.settings.timeouts.statement)
            try self.execute(portal, limit: limit > 0 ? limit : .max, isSimple: false)
        case "H": try self.flush()
        case "S": try body.finish()
        case "F": throw QueryError(state: .unsupported, "function call messages are not supported", help: "use SELECT")
        // A client may send data before it learns that COPY FROM STDIN was refused.
        case "c", "d", "f": break
        default: throw .malformed("the login has already ended")
        }
    }

    private func ranges(in text: [UInt8]) -> [Range<Int>] {
        let isSingle = SessionStatement.isSelect(text) && !text.dropLast().contains(UInt8(ascii: ";"))
        guard !isSingle else { return [text.indices] }
        let ranges = self.backend.statementRanges(in: text)
        // An unclosed comment must fail instead of hiding the statements after it.
        let rest = (ranges.last?.upperBound ?? 0)..<text.count
        return rest.count > 1 && (try? SQLParser(Array(text[rest]))) == nil ? ranges + [rest] : ranges
    }

    private func runSimple(_ text: [UInt8]) throws(QueryError) {
        self.removeStatement("")
        self.removePortal("")
        self.currentText = text
        let ranges = self.ranges(in: text)
        if ranges.isEmpty { self.output.message("I") }
        for range in ranges {
            self.transaction.isImplicitBlock = ranges.count > 1
            let source = Array(text[range])
            self.backend.startStatement(source, timeoutMilliseconds: self.settings.timeouts.statement)
            do throws(QueryError) {
                let statement = try self.prepare(source)
                guard statement.parameters.isEmpty else {
                    throw QueryError(state: .unknownParameter, "there is no parameter $\(statement.parameters.count)")
                }
                let portal = Portal(statement, parameters: [], formats: ValueFormats(), byteCount: statement.byteCount)
                try self.execute(portal, limit: .max, isSimple: true)
            } catch {
                throw error.moved(by: range.lowerBound)
            }
            if self.output.count >= ProtocolLimits.outputBytes { try self.flush() }
        }
    }

    /// Parses and binds a statement, which must belong to the query engine if `isQuery` is set.
    func prepare(
        _ text: [UInt8],
        name: String = "",
        types: [UInt32] = [],
        isQuery: Bool = false
    ) throws(QueryError) -> ParsedStatement {
        let syntax = try SessionStatement(text)
        try self.transaction.admit(syntax)
        let isPlain = if case .query = syntax { true } else { false }
        guard isPlain || !isQuery else { throw QueryError(state: .syntax, "this statement cannot be prepared") }
        var engine: EngineStatement?
        if let query = syntax.query {
            do {
                engine = try self.backend.prepare(query.text, types: types.map { PostgresType(oid: $0) })
            } catch {
                throw error.moved(by: query.offset)
            }
            guard isPlain || engine?.columns != nil else {
                throw QueryError(state: .syntax, "COPY and DECLARE need a statement that returns rows")
            }
        }
        guard engine?.columns?.count ?? 0 <= ProtocolLimits.columns else {
            throw QueryError(state: .limitExceeded, "a result can have at most \(ProtocolLimits.columns) columns")
        }
        return ParsedStatement(name: name, text, syntax, engine, declared: types)
    }

    private func parse(_ body: inout FieldReader) throws(QueryError) {
        let name = try body.string()
        if name.isEmpty { self.removeStatement(name) }
        let text = Array(try body.string().utf8)
        let types = try body.list { body throws(QueryError) in try body.integer(UInt32.self) }
        try body.finish()
        guard self.ranges(in: text).count <= 1 else {
            throw QueryError(state: .syntax, "a prepared statement cannot contain several statements")
        }
        self.currentText = text
        self.backend.startStatement(text, timeoutMilliseconds: self.settings.timeouts.statement)
        try self.add(try self.prepare(text, name: name, types: types), as: name)
        self.output.message("1")
    }

    private func bind(_ body: inout FieldReader) throws(QueryError) {
        let byteCount = body.remaining
        let (name, statementName) = (try body.string(), try body.string())
        let valueFormats = try ValueFormats(reading: &body)
        let values = try body.list { body throws(QueryError) in try body.value() }
        let formats = try ValueFormats(reading: &body)
        try body.finish()
        if name.isEmpty { self.removePortal(name) }
        let statement = try self.statement(statementName)
        try self.transaction.admit(statement.syntax)
        try valueFormats.check(count: values.count)
        if let columns = self.columns(of: statement) { try formats.check(count: columns.count) }
        let parameters = try self.decode(values, valueFormats, for: statement, mismatch: .protocolViolation)
        let portal = Portal(
            statement,
            parameters: parameters,
            formats: formats,
            byteCount: byteCount + statement.byteCount
        )
        try self.add(portal, as: name)
        self.output.message("2")
    }

    func decode(
        _ values: [Bytes?],
        _ formats: ValueFormats,
        for statement: ParsedStatement,
        mismatch: SQLState
    ) throws(QueryError) -> [ParameterValue] {
        guard values.count == statement.parameters.count else {
            let message = "the number of parameters is \(values.count), but must be \(statement.parameters.count)"
            throw QueryError(state: mismatch, message)
        }
        return try values.indices.map { index throws(QueryError) in
            let type = statement.parameters[index].type
            do throws(QueryError) {
                return try ParameterDecoder.decode(values[index], as: type, isBinary: formats.isBinary(index))
            } catch {
                throw QueryError(error.code, "cannot read parameter $\(index + 1): \(error.message)", help: error.help)
            }
        }
    }

    private func describe(_ name: String, isPortal: Bool) throws(QueryError) {
        let portal = isPortal ? try self.portal(name) : nil
        let statement = if let portal { portal.statement } else { try self.statement(name) }
        if !isPortal {
            self.output.message("t") { body in
                body.append(bigEndian: UInt16(clamping: statement.parameters.count))
                for parameter in statement.parameters { body.append(bigEndian: parameter.oid) }
            }
        }
        let columns = portal?.source?.columns ?? self.columns(of: statement)
        self.output.describe(columns, formats: portal?.formats ?? ValueFormats())
    }

    func columns(of statement: ParsedStatement) -> [ResultColumn]? {
        switch statement.syntax {
        case .query: return statement.engine?.columns
        case .execute(let name, _): return self.statements[name]?.engine?.columns
        case .fetch(let name, _, isMove: false):
            return (try? self.portal(name)).flatMap { $0.source?.columns ?? $0.statement.engine?.columns }
        case .show(let name?): return [ResultColumn((try? SettingDefinition(named: name))?.name ?? name, .text)]
        case .show(nil): return ["name", "setting", "description"].map { ResultColumn($0, .text) }
        default: return nil
        }
    }

    // MARK: Statements and portals

    func statement(_ name: String) throws(QueryError) -> ParsedStatement {
        if let statement = self.statements[name] { return statement }
        throw QueryError(state: .unknownStatement, "prepared statement \"\(name)\" does not exist")
    }

    func portal(_ name: String) throws(QueryError) -> Portal {
        if let entry = self.portals.first(where: { $0.name == name }) { return entry.portal }
        let help = "a cursor without WITH HOLD ends with its transaction"
        throw QueryError(state: .unknownPortal, "cursor \"\(name)\" does not exist", help: help)
    }

    /// Adds a statement; the unnamed one is exempt from the limits, so that `DEALLOCATE` can always run.
    func add(_ statement: ParsedStatement, as name: String) throws(QueryError) {
        if !name.isEmpty {
            guard self.statements[name] == nil else {
                throw QueryError(state: .duplicateStatement, "prepared statement \"\(name)\" already exists")
            }
            guard self.statements.count - (self.statements[""] == nil ? 0 : 1) < ProtocolLimits.statements else {
                throw .tooMany("prepared statements", ProtocolLimits.statements, help: "deallocate some of them")
            }
            try self.checkSpace(for: statement.byteCount)
        }
        self.statements[name] = statement
        self.statementBytes += statement.byteCount
    }

    func add(_ portal: Portal, as name: String) throws(QueryError) {
        if !name.isEmpty {
            guard !self.portals.contains(where: { $0.name == name }) else {
                throw QueryError(state: .duplicatePortal, "cursor \"\(name)\" already exists")
            }
            guard self.portals.count(where: { !$0.name.isEmpty }) < ProtocolLimits.portals else {
                throw .tooMany("cursors and portals", ProtocolLimits.portals, help: "close some of them")
            }
            try self.checkSpace(for: portal.byteCount)
        }
        portal.depth = self.transaction.savepoints.count
        self.portals.append((name, portal))
    }

    private func checkSpace(for byteCount: Int) throws(QueryError) {
        let total = self.portals.reduce(self.statementBytes + byteCount) { $0 + $1.portal.byteCount }
        guard total > ProtocolLimits.retainedBytes else { return }
        throw .tooMany(
            "MiB of statements and parameters",
            ProtocolLimits.retainedBytes >> 20,
            help: "close some of them"
        )
    }

    /// Removes a statement, or all named ones if `name` is nil.
    func removeStatement(_ name: String?) {
        if let name {
            self.statementBytes -= self.statements.removeValue(forKey: name)?.byteCount ?? 0
        } else {
            for name in self.statements.keys.sorted() where !name.isEmpty { self.removeStatement(name) }
        }
    }

    /// Removes a portal, or all of them if `name` is nil.
    func removePortal(_ name: String?) { self.portals.removeAll { name == nil || $0.name == name } }

    // MARK: Output

    func flush() throws(QueryError) {
        guard !self.output.isTooLong else { throw .fatal(.limitExceeded, "a row is larger than 1 GiB") }
        defer { self.output.count = 0 }
        if self.output.count > 0 { try self.backend.send(self.output.bytes) }
    }

    func warn(_ state: SQLState, _ message: String) {
        let level = self.settings["client_min_messages"]
        guard level != "error", level != "warning" || state != .success else { return }
        let severity = state == .success ? "NOTICE" : "WARNING"
        self.output.report(QueryError(state: state, message), severity: severity, state: state.rawValue)
    }

    func forwardNotices() {
        for warning in exchange(&self.settings.warnings, with: []) { self.warn(.warning, warning) }
        for notice in self.backend.takeNotices() { self.warn(notice.isWarning ? .warning : .success, notice.message) }
    }

    /// Sends the backend's notices now, which the backend may request while it opens a statement.
    package func sendNotices() throws(QueryError) {
        self.forwardNotices()
        try self.flush()
    }

    private func report(_ error: QueryError) {
        self.counts.errors += 1
        self.forwardNotices()
        var position: Int?
        if let start = error.range?.lowerBound, (0...self.currentText.count).contains(start) {
            position = 1 + self.currentText[..<start].count { !UTF8.isContinuation($0) }
        }
        self.output.report(error, severity: "ERROR", state: self.backend.sqlState(of: error), position: position)
        if self.transaction.status == .idle {
            self.endTransaction(commits: false)
        } else {
            self.transaction.status = .failed
        }
    }

    private func becomeReady() throws(QueryError) {
        self.isSkipping = false
        if self.transaction.status == .idle { self.endTransaction(commits: true) }
        self.settings.reportChanges(to: &self.output)
        let status = UInt8(ascii: self.transaction.status.rawValue)
        self.output.message("Z") { $0.append(byte: status) }
        try self.flush()
        if self.output.cells.count > ProtocolLimits.idleBufferBytes { self.output = TextWriter() }
    }
}
