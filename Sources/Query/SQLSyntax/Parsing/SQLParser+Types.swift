internal import Columns

extension SQLParser {
    private static let types: [String: SQLType] = {
        let spellings: [(SQLType, String)] = [
            (.boolean, "boolean bool"),
            (.integer, "integer int int4 int32 smallint int2 int16 tinyint utinyint usmallint int1 uint8 uint16"),
            (.bigint, "bigint int8 int64 long uinteger uint32 signed"),
            (.double, "double float float4 float8 real"),
            (.decimal(precision: 18, scale: 3), "decimal numeric dec"),
            (.decimal(precision: 20, scale: 0), "ubigint uint64 unsigned"),
            (.decimal(precision: 38, scale: 0), "hugeint"),
            (.text, "text varchar char character string bpchar nvarchar uuid"),
            (.bytea, "bytea blob binary varbinary bytes"),
            (.json, "json jsonb"), (.date, "date"), (.time, "time"), (.timestamp, "timestamp datetime"),
            (.timestamptz, "timestamptz timestamp_ltz"), (.interval, "interval"),
        ]
        return Dictionary(
            uniqueKeysWithValues: spellings.flatMap { type, words in Keywords.set(words).map { ($0, type) } }
        )
    }()

    func type() throws(QueryError) -> SQLType {
        self.index += self.systemPrefix()
        guard self.current.kind == .word || self.current.kind == .quotedName else { throw self.unexpected("a type") }
        let nestedHelp = "use the type JSON to exchange nested data with Lisp"
        if self.isAt(anyOf: ["struct", "map", "list", "array", "row"]) {
            throw self.unsupported("the type \(self.current.text.uppercased())", nestedHelp)
        }
        let first = self.index
        let token = self.advance()
        guard var type = Self.types[token.text] ?? Self.systemTypes[token.text] else {
            if Self.serialTypes.contains(token.text) {
                throw .sequence("the type \(token.text.uppercased())", isColumn: true, at: token.range)
            }
            let nearest = Spelling.nearest(to: token.text, among: Array(Self.types.keys))
            let help = nearest.map { "did you mean \($0.uppercased())?" }
            let common = "common types are BIGINT, DOUBLE, DECIMAL(p,s), TEXT, BOOLEAN, DATE and TIMESTAMP"
            throw QueryError("unknown-type", "unknown type '\(token.text)'", help: help ?? common, at: token.range)
        }
        if type == .double { self.accept("precision") }
        if type == .text { self.accept("varying") }
        if self.isAt("(") {
            let sizes = try self.parenthesised(self.typeSize)
            type = try Self.sized(type, sizes, at: self.range(from: Int(token.start)))
        }
        type = self.narrowed(type, startingAt: first)
        if type == .timestamp, self.peek(2).matches("time"), self.accept("with", "local") {
            self.advance()
            try self.expect("zone")
            type = .timestamptz
        }
        if type == .timestamp || type == .time, self.peek(1).matches("time"), self.isAt("with") || self.isAt("without")
        {
            if self.isAt("with") {
                guard type == .timestamp else { throw self.unsupported("TIME WITH TIME ZONE", "use TIMESTAMPTZ") }
                type = .timestamptz
            }
            self.index += 2
            try self.expect("zone")
        }
        return type
    }

    private func typeSize() throws(QueryError) -> Int {
        guard self.current.kind == .number, let size = Int(self.current.text) else {
            throw self.unexpected("an integer")
        }
        self.advance()
        return size
    }

    /// Applies type modifiers such as `(12,2)`, which affect only decimals.
    private static func sized(_ type: SQLType, _ sizes: [Int], at range: Range<Int>) throws(QueryError) -> SQLType {
        guard sizes.count <= (type.isDecimal ? 2 : 1) else {
            throw QueryError("syntax", "the type has too many parameters", at: range)
        }
        guard type.isDecimal else { return type }
        let scale = sizes.count > 1 ? sizes[1] : 0
        guard (1...SQLType.precisionLimit).contains(sizes[0]), scale <= sizes[0] else {
            let help =
                "the precision must be from 1 to \(SQLType.precisionLimit), and the scale cannot exceed the precision"
            throw QueryError("unknown-type", "this is not a valid decimal type", help: help, at: range)
        }
        return .decimal(precision: sizes[0], scale: scale)
    }

    /// Parses a literal such as `DATE '2024-01-31'`, or returns nil if there is none.
    func typedLiteral() throws(QueryError) -> ExpressionSyntax? {
        let next = self.peek(1)
        let hasZone = (next.matches("with") || next.matches("without")) && self.peek(3).matches("zone")
        guard next.kind == .string || next.kind == .parameter || hasZone || self.isAt("double", "precision") else {
            return nil
        }
        if self.isAt("x"), next.start == self.current.end {
            throw self.unsupported("a hexadecimal string", "write a BYTEA value as '\\x0A'::BYTEA")
        }
        guard Self.types[self.current.text] != nil else { return nil }
        let start = self.start
        let name = self.typeName
        let type = try self.type()
        guard self.current.kind == .string || self.current.kind == .parameter else { throw self.unexpected("a string") }
        return try self.node(.cast(type, isLenient: false), [self.primary()], from: start).spelled(name)
    }

    /// Parses `INTERVAL 'text'` or `INTERVAL amount unit`, or returns nil if the word is the name of a column.
    func interval() throws(QueryError) -> ExpressionSyntax? {
        let start = self.start
        let next = self.peek(1)
        let isSigned = next.matches("-") && self.peek(2).kind == .number && self.isAt(anyOf: Keywords.intervalUnits, 3)
        let isColumn = next.kind == .word && !Keywords.reserved.contains(next.text)
        guard
            [.string, .number, .parameter].contains(next.kind) || next.matches("(") || isSigned
                || (isColumn && self.isAt(anyOf: Keywords.intervalUnits, 2))
        else { return nil }
        self.index += isSigned ? 2 : 1
        try self.descend()
        defer { self.depth -= 1 }
        let amount = try self.primary()
        let cast = ExpressionSyntax.Kind.cast(.interval, isLenient: false)
        guard self.isAt(anyOf: Keywords.intervalUnits) else {
            guard next.kind == .string || next.kind == .parameter else { throw self.unexpected("a unit such as DAY") }
            return try self.node(cast, [amount], from: start)
        }
        let unit = self.advance().text
        if self.isAt("(") { _ = try self.parenthesised(self.typeSize) }
        if self.isAt("to"), self.isAt(anyOf: Keywords.intervalUnits, 1) {
            return try self.intervalRange(amount, first: unit, from: start)
        }
        switch amount.kind {
        case .string(let text), .number(let text):
            let literal = try self.node(.string("\(isSigned ? "-" : "")\(text) \(unit)"), from: start)
            return try self.node(cast, [literal], from: start)
        default:
            let one = try self.node(cast, [self.node(.string("1 \(unit)"), from: start)], from: start)
            let factor = try self.node(.cast(.double, isLenient: false), [amount], from: start)
            return try self.node(.chain(["*"]), [one, factor], from: start)
        }
    }
}
