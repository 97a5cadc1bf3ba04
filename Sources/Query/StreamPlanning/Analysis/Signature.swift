internal import Columns
internal import Expressions
internal import QueryPlan
internal import StreamQuery

/// The printer for the parts of state names and signatures.
///
/// Checkpoints store its output, so the text of an existing case must never change. It deliberately repeats code that
/// formats plans and messages, so that those can be reworded (`docs/decisions/0120-state-signatures-are-frozen.md`).
enum Signature {
    static func text(_ type: SQLType) -> String {
        switch type {
        case .null: "NULL"
        case .boolean: "BOOLEAN"
        case .integer: "INTEGER"
        case .bigint: "BIGINT"
        case .double: "DOUBLE"
        case .decimal(let precision, let scale): "DECIMAL(\(precision),\(scale))"
        case .text: "TEXT"
        case .bytea: "BYTEA"
        case .json: "JSON"
        case .date: "DATE"
        case .time: "TIME"
        case .timestamp: "TIMESTAMP"
        case .timestamptz: "TIMESTAMPTZ"
        case .interval: "INTERVAL"
        case .list(let element): "\(self.text(element))[]"
        case .structure(let members):
            "STRUCT(\(members.map { "\($0.name) \(self.text($0.type))" }.joined(separator: ", ")))"
        case .map(let key, let value): "MAP(\(self.text(key)), \(self.text(value)))"
        }
    }

    static func text(_ kind: JoinKind) -> String {
        switch kind {
        case .inner: "inner join"
        case .left, .single: "left join"
        case .right: "right join"
        case .full: "full join"
        case .semi: "semi join"
        case .anti: "anti join"
        case .mark: "mark join"
        }
    }

    static func text(_ method: RankMethod) -> String {
        let function = method.function == .rowNumber ? "rows" : method.function == .rank ? "ranks" : "dense ranks"
        return "\(function) \(method.ranks.lowerBound) to \(method.ranks.upperBound)"
    }

    static func text(_ kind: TimeWindowing.Kind) -> String {
        switch kind {
        case .session(let gap): "session \(self.duration(gap))"
        case .fixed(let size, let slide, let offset):
            (size == slide
                ? "tumble \(self.duration(size))" : "hop \(self.duration(size)) every \(self.duration(slide))")
                + (offset == 0 ? "" : " offset \(self.duration(offset))")
        }
    }

    static func duration(_ microseconds: Int64) -> String {
        let units: [(Int64, String)] = [
            (86_400_000_000, "d"), (3_600_000_000, "h"), (60_000_000, "min"), (1_000_000, "s"), (1_000, "ms"),
        ]
        guard microseconds != 0 else { return "0 s" }
        let (length, name) = units.first { microseconds % $0.0 == 0 } ?? (1, "us")
        return "\(microseconds / length) \(name)"
    }

    // MARK: Expressions

    static func text(_ value: Expression, naming name: (Int) -> String) -> String {
        if let id = value.columnID { return name(id) }
        var parts: [String] = []
        for argument in value.arguments {
            let text = self.text(argument, naming: name)
            parts.append(self.needsParentheses(argument, in: value) ? "(\(text))" : text)
        }
        return self.text(value, parts)
    }

    @inline(never) private static func text(_ value: Expression, _ parts: [String]) -> String {
        func infix(_ symbol: String) -> String { parts.joined(separator: " \(symbol) ") }
        func call(_ name: String) -> String { "\(name)(\(parts.joined(separator: ", ")))" }
        switch value.kind {
        case .column: return ""
        case .literal(let scalar): return self.literal(scalar, value.type)
        case .and: return infix("AND")
        case .or: return infix("OR")
        case .not: return "NOT \(parts[0])"
        case .compare(.equal): return infix("=")
        case .compare(.notEqual): return infix("<>")
        case .compare(.less): return infix("<")
        case .compare(.lessOrEqual): return infix("<=")
        case .compare(.greater): return infix(">")
        case .compare(.greaterOrEqual): return infix(">=")
        case .arithmetic(.add): return infix("+")
        case .arithmetic(.subtract): return infix("-")
        case .arithmetic(.multiply): return infix("*")
        case .arithmetic(.divide): return infix("/")
        case .arithmetic(.remainder): return infix("%")
        case .isSame: return infix("IS NOT DISTINCT FROM")
        case .isNull: return "\(parts[0]) IS NULL"
        case .inList: return "\(parts[0]) IN (\(parts.dropFirst().joined(separator: ", ")))"
        case .conditional:
            let branches = stride(from: 0, to: parts.count - 1, by: 2).map { "WHEN \(parts[$0]) THEN \(parts[$0 + 1])" }
            return "CASE \(branches.joined(separator: " ")) ELSE \(parts[parts.count - 1]) END"
        case .coalesce: return call("coalesce")
        case .cast(let isLenient): return "\(isLenient ? "TRY_CAST" : "CAST")(\(parts[0]) AS \(self.text(value.type)))"
        case .external(let function):
            return call(function.name) + (function.body.map { " {\(self.text($0) { "$\($0 + 1)" })}" } ?? "")
        // The position is omitted, so that members can be added to a declaration.
        case .call("struct_extract"): return "\(parts[0])[\(parts[2])]"
        case .call(let name):
            // The second argument of a nested read is the display name of its type, which is used in error messages.
            if value.isNestedRead, value.arguments[1].literalValue == .text(value.type.description) {
                return "\(parts[0]) \(name) '\(self.text(value.type))'"
            }
            guard self.isOperator(value) else { return call(name) }
            guard parts.count == 1 else { return infix(name.uppercased()) }
            return (name == "negate" ? "-" : name) + (parts[0].first == "-" ? " " : "") + parts[0]
        }
    }

    /// Returns a constant, whose value is written as a cast to `TEXT` would write it.
    private static func literal(_ value: Scalar, _ type: SQLType) -> String {
        guard case .bytes(let bytes) = TextConversion.format(Column(type.storage, [value]), type)[0] else {
            return "NULL"
        }
        let text = String(decoding: bytes, as: UTF8.self)
        guard !type.isNumeric, type != .boolean else { return text }
        // Checkpoints store this text and nothing parses it, so it keeps the released escaping by characters.
        let quoted: String = "'" + text.map { $0 == "'" ? "''" : String($0) }.joined() + "'"
        return type == .text ? quoted : "\(self.text(type)) \(quoted)"
    }

    private static func isOperator(_ value: Expression) -> Bool {
        switch value.kind {
        case .column, .literal, .conditional, .coalesce, .cast, .external: false
        case .call("like"): value.arguments.count == 2
        case .call(let name): name == "negate" || name.first?.isLetter == false
        case .and, .or, .not, .compare, .arithmetic, .isSame, .isNull, .inList: true
        }
    }

    private static func needsParentheses(_ argument: Expression, in value: Expression) -> Bool {
        guard self.isOperator(value), self.isOperator(argument) else { return false }
        return switch (value.kind, argument.kind) {
        case (_, .and), (_, .or): true
        case (.and, _), (.or, _), (.compare, .arithmetic): false
        default: true
        }
    }
}
