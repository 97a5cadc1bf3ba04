internal import Columns
internal import Expressions
internal import SQLSyntax

extension TableReference {
    private static let flinkConnectors: Set<String?> = ["upsert-kafka", "filesystem", "print"]
    private static let flinkPrefixes = [
        "value.", "key.", "scan.", "sink.", "source.", "json.", "csv.", "debezium-", "avro-confluent.", "topic-pattern",
        "properties.bootstrap.servers", "properties.group.id",
    ]

    /// Whether the table is spelled as in Flink, so that its author expects Flink's results.
    var hasFlinkOptions: Bool {
        Self.flinkConnectors.contains(self.connector)
            || self.options.keys.contains { name in Self.flinkPrefixes.contains { name.hasPrefix($0) } }
    }
}

/// The refusal of text that Flink accepts with another meaning, until `SET dialect` has chosen Weir's.
extension Binder {
    private typealias Difference = (fact: String, advice: String)

    private var expectsFlink: Bool {
        // A view from another text was checked when it was created.
        !self.context.hasChosenDialect && self.dialect == .weir && !self.nested.isInMacro && self.substituteRange == nil
            && (self.hasFlinkTables || self.externalTables.keys.contains(where: \.hasFlinkOptions))
    }

    /// Records the calls to which an expression applies the advice of their errors.
    func noteFlinkAdaptations(in syntax: ExpressionSyntax) {
        let names: [String]
        switch syntax.kind {
        case .call(let call) where call.name.key == "nullif": names = ["regexp_extract"]
        case .conditional: names = ["greatest", "least"]
        case .chain(["+"]):
            guard case .number("1") = syntax.operands[1].kind else { return }
            names = ["dayofweek"]
        default: return
        }
        for operand in syntax.operands {
            guard case .call(let call) = operand.kind, names.contains(call.name.key) else { continue }
            self.adaptedForFlink.insert(operand.range)
        }
    }

    func compareWithFlink(_ name: String, _ arguments: [Expression], _ syntax: ExpressionSyntax) {
        guard case .call(let call) = syntax.kind, name != "date_part" || Self.isSpecialForm(call, syntax),
            let difference = Self.difference(of: name, arguments)
        else { return }
        self.report(difference, syntax)
    }

    func compareWithFlink(casting value: Expression, to type: SQLType, _ syntax: ExpressionSyntax) {
        guard type.isInteger, value.type == .double || value.type.scale > 0 else { return }
        if case .call(let name) = value.kind, value.arguments.count == 1,
            ["trunc", "floor", "ceil", "round"].contains(name)
        {
            return
        }
        self.report(("CAST to an integer rounds the fraction", "write CAST(trunc(…) AS \(type))"), syntax)
    }

    private func report(_ difference: Difference, _ syntax: ExpressionSyntax) {
        guard self.expectsFlink, !self.adaptedForFlink.contains(syntax.range) else { return }
        self.report(difference, at: self.range(of: syntax))
    }

    private func report(_ difference: Difference, at range: Range<Int>?) {
        let advice: String = "for Flink's result, \(difference.advice)"
        let (fact, choice) = ("\(difference.fact), unlike in Flink", "for Weir's, start with SET dialect = 'weir'")
        guard var doubt = self.firstDoubt else {
            return self.doubt(QueryError("flink-difference", fact, help: "\(advice); \(choice)", at: range))
        }
        // One error lists all differences, because the setting accepts all of them.
        guard doubt.code == "flink-difference", self.flinkFacts.insert(difference.fact).inserted, doubt.message != fact
        else { return }
        doubt.help += "; also, \(difference.fact) (\(advice))"
        self.firstDoubt = doubt
    }

    private static func difference(of name: String, _ arguments: [Expression]) -> Difference? {
        func mayBeNull(_ value: Expression) -> Bool {
            value.kind == .coalesce ? value.arguments.allSatisfy(mayBeNull) : value.literalValue ?? .null == .null
        }
        switch name {
        case "date_part": return self.difference(extracting: arguments.first?.stringValue ?? "")
        case "regexp_replace" where arguments.count >= 3:
            let text = Array((arguments[2].stringValue ?? "").utf8)
            if zip(text, text.dropFirst()).contains(where: { $0 == UInt8(ascii: "$") && $1 &- 48 < 10 }) {
                return ("REGEXP_REPLACE does not expand $1", "write \\1, with 'g' as a fourth argument")
            }
            guard arguments.count == 3 else { return nil }
            return ("REGEXP_REPLACE replaces only the first match", "add 'g' as a fourth argument")
        case "regexp_extract": return ("REGEXP_EXTRACT returns '' if nothing matches", "write nullif(…, '')")
        case "dayofweek": return ("DAYOFWEEK returns 0 for Sunday", "write dayofweek(…) + 1")
        case "log" where arguments.count == 1: return ("LOG has the base 10", "write ln(…)")
        case "concat" where arguments.contains(where: mayBeNull): return ("CONCAT ignores NULL", "use the operator ||")
        case "greatest", "least":
            guard arguments.contains(where: mayBeNull) else { return nil }
            return ("\(name.uppercased()) ignores NULL", "put it in a CASE that tests for NULL")
        case "substring", "substr":
            guard arguments.count > 1, case .int64(let start) = arguments[1].literalValue, start <= 0,
                start < 0 || arguments.count > 2
            else { return nil }
            let advice: String = start == 0 ? "start at 1" : "start at length(…) + 1 - \(start.magnitude)"
            return ("\(name.uppercased()) counts the position \(start) as lying before the text", advice)
        case "array_distinct": return ("ARRAY_DISTINCT removes NULL", "write array_union(l, l)")
        case "avg" where arguments.first?.type.isInteger == true:
            return ("AVG of integers has a fraction", "write sum(x) // count(x), each with any DISTINCT or OVER")
        default: return nil
        }
    }

    private static func difference(extracting part: String) -> Difference? {
        let subject = "EXTRACT(\(part.uppercased()) …)"
        switch part {
        case "second": return ("\(subject) has a fraction", "write second(…)")
        case "millisecond": return ("\(subject) includes the seconds", "write millisecond(…) % 1000")
        case "microsecond": return ("\(subject) includes the seconds", "write microsecond(…) % 1000000")
        case "dow": return ("\(subject) returns 0 for Sunday", "write dayofweek(…) + 1")
        default: return nil
        }
    }

    /// Refuses a key or a value in the format `raw` that is a number or a boolean, which Flink encodes in binary.
    func compareRawFormatsWithFlink(_ table: TableDefinition, _ syntax: TableSyntax) {
        guard let reference = table.external, reference.hasFlinkOptions, !self.context.hasChosenDialect else { return }
        func option(_ names: String...) -> String? {
            names.compactMap { reference.options[$0]?.text }.first?.lowercased()
        }
        let key =
            option("key.fields", "key_fields") ?? table.primaryKey.first.map { table.fields[$0].name.lowercased() }
        for column in syntax.columns where column.metadata == nil && (column.type.isNumeric || column.type == .boolean)
        {
            let isKey = column.name.text.lowercased() == key
            let format = isKey ? option("key.format") : option("value.format") ?? reference.format
            guard format == "raw" else { continue }
            let fact = "the format 'raw' has the column '\(column.name.text)' of '\(table.name)' as text"
            self.report((fact, "set '\(isKey ? "key" : "value").format' = 'big-endian'"), at: nil)
        }
    }
}
