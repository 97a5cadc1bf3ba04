internal import Columns
internal import SQLBinder
internal import SQLSyntax

/// Text for the query engine.
struct EmbeddedQuery {
    let text: [UInt8]

    /// The position in the client's statement, or nil if the text is generated.
    let offset: Int?
}

/// The rows that `FETCH` or `MOVE` passes.
enum FetchDirection {
    case forward(Int)
    case relative(Int)
    case absolute(Int)
}

/// A statement as a connection distinguishes it.
enum SessionStatement {
    /// A change of a setting, in which nil selects the default.
    typealias Assignment = (name: String, value: String?)

    case empty
    /// Any statement that the query engine runs.
    case query(EmbeddedQuery)
    case copy(EmbeddedQuery, CopyOptions)
    case declare(String, EmbeddedQuery, isBinary: Bool, isHeld: Bool)
    case fetch(String, FetchDirection, isMove: Bool)
    /// Without a name, this statement and the next apply to all objects.
    case close(String?)
    case deallocate(String?)
    case prepare(String, types: [UInt32], EmbeddedQuery)
    case execute(String, arguments: EmbeddedQuery?)
    case begin([Assignment], tag: String)
    case end(commits: Bool, chains: Bool)
    case savepoint(String)
    case release(String)
    case rollBack(to: String)
    case set([Assignment], isLocal: Bool, tag: String)
    case use(String)
    case resetAll
    case show(String?)
    case discard(isAll: Bool)
    /// A statement that affects only objects that Weir does not have.
    case ignored(tag: String)

    /// Parses one statement.
    init(_ text: [UInt8]) throws(QueryError) {
        self = .query(EmbeddedQuery(text: text, offset: 0))
        // The engine reports lexical errors, because it removes secrets from them.
        guard !Self.isSelect(text), let parser = try? SQLParser(text), let statement = try parser.sessionStatement()
        else { return }
        while parser.accept(";") {}
        guard parser.current.kind == .end else { throw parser.unexpected("the end of the statement") }
        self = statement
    }

    /// Recognises most queries without the lexer.
    static func isSelect(_ text: [UInt8]) -> Bool {
        text.drop { $0 <= 32 }.starts(with: "select".utf8) { $0 | 32 == $1 }
    }

    /// The query that receives the statement's parameters.
    var query: EmbeddedQuery? {
        switch self {
        case .query(let query), .copy(let query, _), .declare(_, let query, _, _), .execute(_, let query?): query
        default: nil
        }
    }

    var isAllowedAfterFailure: Bool {
        switch self {
        case .empty, .end, .rollBack: true
        default: false
        }
    }
}

extension SQLParser {
    /// Returns nil if the statement belongs to the query engine.
    fileprivate func sessionStatement() throws(QueryError) -> SessionStatement? {
        while self.accept(";") {}
        guard self.current.kind == .word else { return self.current.kind == .end ? .empty : nil }
        switch self.advance().text {
        case "begin" where !self.isAt("statement"):
            _ = self.accept("work") || self.accept("transaction")
            return .begin(try self.transactionModes(), tag: "BEGIN")
        case "start":
            try self.expect("transaction")
            return .begin(try self.transactionModes(), tag: "START TRANSACTION")
        case "commit", "end": return try self.transactionEnd(commits: true)
        case "rollback", "abort": return try self.transactionEnd(commits: false)
        case "savepoint": return .savepoint(try self.identifier())
        case "release":
            self.accept("savepoint")
            return .release(try self.identifier())
        case "declare": return try self.cursorDeclaration()
        case "fetch": return try self.fetch(isMove: false)
        case "move": return try self.fetch(isMove: true)
        case "close": return .close(self.accept("all") ? nil : try self.identifier())
        case "prepare": return try self.preparation()
        case "execute" where !self.isAt("statement", "set"):
            let name = try self.identifier()
            let arguments = try self.enclosed().map { EmbeddedQuery(text: "SELECT ".utf8 + $0.text, offset: nil) }
            return .execute(name, arguments: arguments)
        case "deallocate":
            self.accept("prepare")
            return .deallocate(self.accept("all") ? nil : try self.identifier())
        case "discard":
            if self.isAt(anyOf: ["all", "temp", "temporary"]) { return .discard(isAll: self.advance().text == "all") }
            guard self.isAt(anyOf: ["plans", "sequences"]) else { throw self.unexpected("ALL or TEMP") }
            return .ignored(tag: "DISCARD " + self.advance().text.uppercased())
        case "unlisten":
            if !self.accept("*") { _ = try self.identifier() }
            return .ignored(tag: "UNLISTEN")
        case "listen", "notify": throw self.unsupported("notification", "use COPY (SUBSCRIBE view) TO STDOUT")
        case "set": return try self.assignment()
        case "use": return .use(try self.settingValue(isName: true))
        case "reset":
            return self.accept("all") ? .resetAll : .set([(try self.settingName(), nil)], isLocal: false, tag: "RESET")
        case "show" where !self.isAt(anyOf: Self.shownObjects) && !self.isAt("all", "tables"):
            return .show(self.accept("all") ? nil : try self.settingName())
        case "copy": return try self.copyToClient()
        default: return nil
        }
    }

    private static let shownObjects: Set = [
        "tables", "create", "secrets", "views", "materialized", "schemas", "functions", "changes", "jobs",
    ]

    func identifier() throws(QueryError) -> String {
        guard self.current.kind == .word || self.current.kind == .quotedName else { throw self.unexpected("a name") }
        return self.advance().text
    }

    /// Consumes a pair of parentheses, and returns the text between them.
    func enclosed() throws(QueryError) -> EmbeddedQuery? {
        guard self.isAt("(") else { return nil }
        guard self.current.partner > 0 else {
            throw QueryError("syntax", "this parenthesis is not closed", at: self.current.range)
        }
        let start = self.start + 1
        self.index = Int(self.current.partner)
        return EmbeddedQuery(text: Array(self.bytes[start..<self.advance().range.lowerBound]), offset: start)
    }

    private func remainder() throws(QueryError) -> EmbeddedQuery {
        guard self.current.kind != .end, !self.isAt(";") else { throw self.unexpected("a query") }
        let start = self.start
        // Every cursor is read-only.
        while self.current.kind != .end, !(self.isAt("for", "read") && self.peek(2).matches("only")) { self.advance() }
        let text = Array(self.bytes[start..<self.start])
        if self.accept("for", "read") { self.advance() }
        return EmbeddedQuery(text: text, offset: start)
    }

    private func transactionModes(prefix: String = "") throws(QueryError) -> [SessionStatement.Assignment] {
        var modes: [SessionStatement.Assignment] = []
        while true {
            if self.accept("isolation", "level") {
                var level = try self.identifier()
                if level != "serializable" { level += " " + (try self.identifier()) }
                modes.append((prefix + "transaction_isolation", level))
            } else if self.accept("read", "only") {
                modes.append((prefix + "transaction_read_only", "on"))
            } else if self.accept("read", "write") {
                modes.append((prefix + "transaction_read_only", "off"))
            } else if !self.accept("deferrable"), !self.accept("not", "deferrable") {
                return modes
            }
            self.accept(",")
        }
    }

    private func transactionEnd(commits: Bool) throws(QueryError) -> SessionStatement {
        _ = self.accept("work") || self.accept("transaction")
        if !commits, self.accept("to") {
            self.accept("savepoint")
            return .rollBack(to: try self.identifier())
        }
        if self.accept("and", "no") { try self.expect("chain") }
        return .end(commits: commits, chains: self.accept("and", "chain"))
    }

    private func cursorDeclaration() throws(QueryError) -> SessionStatement {
        let name = try self.identifier()
        var isBinary = false
        while !self.accept("cursor") {
            if self.isAt("scroll") { throw self.unsupported("SCROLL", "declare the cursor again to reread its rows") }
            if self.accept("insensitive") || self.accept("asensitive") || self.accept("no", "scroll") { continue }
            guard self.accept("binary") else { throw self.unexpected("CURSOR") }
            isBinary = true
        }
        let isHeld = !self.accept("without", "hold") && self.accept("with", "hold")
        try self.expect("for")
        return .declare(name, try self.remainder(), isBinary: isBinary, isHeld: isHeld)
    }

    private func fetch(isMove: Bool) throws(QueryError) -> SessionStatement {
        let words: Set = ["next", "prior", "first", "last", "absolute", "relative", "forward", "backward"]
        let isName = self.peek(1).kind == .end || self.peek(1).matches(";")
        let word = self.isAt(anyOf: words) && !isName ? self.advance().text : ""
        let sign = !self.accept("+") && self.accept("-") ? -1 : 1
        var count = self.accept("all") ? Int.max : 1
        if self.current.kind == .number {
            guard let number = Int(self.current.text) else { throw self.unexpected("a number of rows") }
            count = sign * number
            self.advance()
        }
        let direction: FetchDirection =
            switch word {
            case "prior", "backward": .forward(-count)
            case "first", "absolute": .absolute(count)
            case "last": .absolute(-1)
            case "relative": .relative(count)
            default: .forward(count)
            }
        _ = self.accept("from") || self.accept("in")
        return .fetch(try self.identifier(), direction, isMove: isMove)
    }

    private func preparation() throws(QueryError) -> SessionStatement {
        let name = try self.identifier()
        let types = self.isAt("(") ? try self.parenthesised(self.parameterType) : []
        guard types.count <= UInt16.max else {
            throw QueryError(state: .limitExceeded, "there are too many parameters")
        }
        try self.expect("as")
        return .prepare(name, types: types, try self.remainder())
    }

    private func parameterType() throws(QueryError) -> UInt32 {
        let start = self.start
        while !self.isAt(anyOf: [",", ")"]), self.current.kind != .end {
            if try self.enclosed() == nil { self.advance() }
        }
        let text = String(decoding: self.bytes[self.range(from: start)], as: UTF8.self)
        if let type = PostgresType.all.first(where: { $0.displayName == text.lowercased() }) { return type.oid }
        do { return PostgresType(try Self.type(named: text, allowsNested: true)).oid } catch {
            throw error.moved(by: start)
        }
    }

    private func assignment() throws(QueryError) -> SessionStatement {
        let isLocal = self.accept("local")
        if !self.isAt("session", "authorization") { self.accept("session") }
        if self.accept("transaction") { return .set(try self.transactionModes(), isLocal: true, tag: "SET") }
        if self.accept("characteristics", "as") {
            try self.expect("transaction")
            return .set(try self.transactionModes(prefix: "default_"), isLocal: false, tag: "SET")
        }
        let needsOperator = !self.isAt(anyOf: ["time", "session", "names", "schema", "role"])
        let name = try self.settingName()
        guard self.accept("=") || self.accept("to") || !needsOperator else { throw self.unexpected("TO or '='") }
        var value: String?
        if name == "timezone", self.accept("interval") {
            // An interval counts eastwards, and a POSIX rule westwards.
            let offset = try self.settingValue(isName: false)
            let (isWest, size) = (offset.hasPrefix("-"), offset.drop { $0 == "+" || $0 == "-" })
            value = isWest ? "<-\(size)>+\(size)" : "<+\(size)>-\(size)"
            if self.accept("hour") { self.accept("to", "minute") }
        } else if !self.accept("default"), !(name == "timezone" && self.accept("local")) {
            let parts = try self.list { () throws(QueryError) in try self.settingValue(isName: name == "search_path") }
            value = parts.joined(separator: ", ")
        }
        return .set([(name, value)], isLocal: isLocal, tag: "SET")
    }

    private func settingName() throws(QueryError) -> String {
        if self.accept("time", "zone") { return "timezone" }
        if self.accept("session", "authorization") { return "session_authorization" }
        if self.accept("names") { return "client_encoding" }
        if self.accept("schema") { return "search_path" }
        if self.accept("transaction", "isolation") {
            try self.expect("level")
            return "transaction_isolation"
        }
        var name = self.current.kind == .string ? self.advance().text : try self.identifier()
        while self.isAt(".") || self.isAt("-") { name += self.advance().text + (try self.identifier()) }
        return name.lowercased()
    }

    private func settingValue(isName: Bool) throws(QueryError) -> String {
        let sign = !self.accept("+") && self.accept("-") ? "-" : ""
        guard [.word, .quotedName, .string, .number].contains(self.current.kind) else {
            throw self.unexpected("a value")
        }
        let text = sign + self.advance().text
        // A string with commas is a whole list, as in DuckDB.
        let isPlain = text.contains(",") || text.allSatisfy { $0.isLowercase || $0.isNumber || $0 == "_" }
        return isName && !isPlain ? "\"\(text)\"" : text
    }
}
