internal import Columns

extension Expression {
    /// Returns the expression in SQL syntax, for a plan or a message.
    package func text(naming name: (Int) -> String) -> String {
        if case .column(let id) = self.kind { return name(id) }
        var parts: [String] = []
        for argument in self.arguments {
            let text = argument.text(naming: name)
            parts.append(self.isOperator && argument.isOperator && !self.binds(argument) ? "(\(text))" : text)
        }
        return self.text(parts)
    }

    @inline(never) private func text(_ parts: [String]) -> String {
        switch self.kind {
        case .column: return ""
        case .literal(let value): return Self.text(of: value, self.type)
        case .and: return parts.joined(separator: " AND ")
        case .or: return parts.joined(separator: " OR ")
        case .not: return "NOT \(parts[0])"
        case .compare(let comparison): return "\(parts[0]) \(comparison.rawValue) \(parts[1])"
        case .arithmetic(let operation): return "\(parts[0]) \(operation.rawValue) \(parts[1])"
        case .isSame: return "\(parts[0]) IS NOT DISTINCT FROM \(parts[1])"
        case .isNull: return "\(parts[0]) IS NULL"
        case .inList: return "\(parts[0]) IN (\(parts.dropFirst().joined(separator: ", ")))"
        case .conditional:
            let branches = stride(from: 0, to: parts.count - 1, by: 2).map { "WHEN \(parts[$0]) THEN \(parts[$0 + 1])" }
            return "CASE \(branches.joined(separator: " ")) ELSE \(parts[parts.count - 1]) END"
        case .coalesce: return "coalesce(\(parts.joined(separator: ", ")))"
        case .cast(let isLenient): return "\(isLenient ? "TRY_CAST" : "CAST")(\(parts[0]) AS \(self.type))"
        case .external(let function):
            let body = function.body.map { [$0.text { "$\($0 + 1)" }] } ?? []
            return "\(function.name)(\((parts + body).joined(separator: ", ")))"
        case .call("struct_extract"): return "\(parts[0]).\(parts[2].dropFirst().dropLast())"
        case .call(let name):
            guard self.isOperator else { return "\(name)(\(parts.joined(separator: ", ")))" }
            guard parts.count == 1 else { return parts.joined(separator: " \(name.uppercased()) ") }
            return (name == "negate" ? "-" : name) + (parts[0].first == "-" ? " " : "") + parts[0]
        }
    }

    private var isOperator: Bool {
        switch self.kind {
        case .column, .literal, .conditional, .coalesce, .cast, .external: false
        case .call("like"): self.arguments.count == 2
        case .call(let name): name == "negate" || name.first?.isLetter == false
        default: true
        }
    }

    /// Whether the given argument of this operator can be written without parentheses.
    private func binds(_ argument: Expression) -> Bool {
        switch (self.kind, argument.kind) {
        case (_, .and), (_, .or): false
        case (.and, _), (.or, _), (.compare, .arithmetic): true
        default: false
        }
    }

    /// Returns a value as a SQL literal.
    static func text(of value: Scalar, _ type: SQLType) -> String {
        let text = TextConversion.text(of: value, type)
        guard value != .null, !type.isNumeric, type != .boolean else { return text }
        let quoted = text.asQuotedText
        return type == .text ? quoted : "\(type) \(quoted)"
    }
}
