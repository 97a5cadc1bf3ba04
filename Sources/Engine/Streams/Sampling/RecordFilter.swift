/// The conditions that a sampled record must meet.
///
/// A filter is not a program, so that the right to read records does not include running code in a worker.
package struct RecordFilter: Sendable {
    package struct Invalid: Error, Sendable { package let message: String }

    /// The comparisons, of which the longer come first because they are searched for in this order.
    private enum Comparison: String, CaseIterable {
        case unequal = "!="
        case different = "<>"
        case atMost = "<="
        case atLeast = ">="
        case equal = "="
        case less = "<"
        case greater = ">"

        var isOrdering: Bool { ![.equal, .unequal, .different].contains(self) }

        /// Returns whether the comparison holds for operands in the given order (``FilterOperand/order(to:)``).
        func holds(for order: Int) -> Bool {
            switch self {
            case .unequal, .different: order != 0
            case .atMost: order <= 0
            case .atLeast: order >= 0
            case .equal: order == 0
            case .less: order < 0
            case .greater: order > 0
            }
        }
    }

    private struct Condition {
        let field: String
        let comparison: Comparison
        let text: String
        let operand: FilterOperand?
        let isQuoted: Bool
    }

    package static let conditionLimit: Int = 16
    package static let lengthLimit: Int = 1_024

    private let conditions: [Condition]
    private let text: [UInt8]

    /// Parses conditions such as `user.city=Oslo`; `text` must occur somewhere in the record.
    package init(conditions: [String], text: String) throws(Invalid) {
        guard conditions.count <= Self.conditionLimit,
            (conditions + [text]).allSatisfy({ $0.utf8.count <= Self.lengthLimit })
        else {
            throw Invalid(
                message:
                    "a filter may have \(Self.conditionLimit) conditions, and each may have \(Self.lengthLimit) bytes"
            )
        }
        self.conditions = try conditions.map(Self.condition)
        self.text = Array(text.utf8)
    }

    private static func condition(_ text: String) throws(Invalid) -> Condition {
        let invalid = Invalid(
            message:
                "invalid condition '\(text)': write a field, one of = != < <= > >= and one value, such as city=Oslo "
                + "or 'km >= 5'; quote a value that has spaces, and give each further condition separately"
        )
        guard let start = text.firstIndex(where: "!<>=".contains),
            let comparison = Comparison.allCases.first(where: { text[start...].hasPrefix($0.rawValue) })
        else { throw invalid }
        let (field, isFieldQuoted) = Self.unquoted(text[..<start])
        let (operand, isQuoted) = Self.unquoted(text[start...].dropFirst(comparison.rawValue.count))
        guard !field.isEmpty, isFieldQuoted || !field.contains(where: " ()".contains),
            isQuoted
                || !operand.isEmpty && !operand.contains(where: " '\"".contains)
                    && !operand.prefix(1).contains(where: "=<>".contains)
        else { throw invalid }
        let name = String(field.dropFirst(!isFieldQuoted && field.hasPrefix(":") ? 1 : 0))
        let parsed = FilterOperand(String(operand))
        guard parsed != nil || !comparison.isOrdering else {
            throw Invalid(
                message:
                    "invalid condition '\(text)': \(comparison.rawValue) needs a number, a date or a timestamp, such as "
                    + "2026-03-01T12:00:00Z; compare other values with = or !="
            )
        }
        return Condition(
            field: name,
            comparison: comparison,
            text: String(operand),
            operand: parsed,
            isQuoted: isQuoted
        )
    }

    private static func unquoted(_ text: Substring) -> (Substring, isQuoted: Bool) {
        var text: Substring = text.drop { $0 == " " }
        while text.last == " " { text.removeLast() }
        guard text.count > 1, let quote = text.first, "'\"".contains(quote), text.last == quote,
            case let inner = text.dropFirst().dropLast(), !inner.contains(quote)
        else { return (text, false) }
        return (inner, true)
    }

    var hasConditions: Bool { !self.conditions.isEmpty }

    /// Tests a record; `spelt` is a copy in which numbers may be strings, so that they have all their digits.
    func accepts(_ record: Value, spelt: Value, text: String) -> Bool {
        self.conditions.allSatisfy {
            Self.holds($0, for: Self.field($0.field, of: record), spelt: Self.field($0.field, of: spelt))
        }
            && (self.text.isEmpty || Array(text.utf8).firstRange(of: self.text) != nil)
    }

    /// Returns a field, whose name may itself contain dots, or nil if the record lacks it.
    private static func field(_ path: String, of record: Value) -> Value {
        if record.has(.map), let value = record.field(named: Array(path.utf8)) { return value }
        return path.split(separator: ".").reduce(record) { value, name in
            value.has(.map) ? value.field(named: Array(name.utf8)) ?? .nil : .nil
        }
    }

    private static func holds(_ condition: Condition, for value: Value, spelt: Value) -> Bool {
        let comparison: Comparison = condition.comparison
        var json = ValueJSON()
        var buffer = ByteBuffer()
        if !spelt.isText { try? json.append(value, to: &buffer) }
        let text: String = spelt.isText ? spelt.text.string : buffer.bytes.string
        // A field of CSV may hold a number as text, but the code 007 is not equal to 7.
        var isCode: Bool = false
        if case .number? = condition.operand { isCode = value.isText && !comparison.isOrdering }
        if !isCode, let order = condition.operand.flatMap({ FilterOperand(text)?.order(to: $0) }) {
            return comparison.holds(for: order)
        }
        let isEqual: Bool = text == condition.text && !(condition.isQuoted && value.has(.nil))
        return !comparison.isOrdering && comparison.holds(for: isEqual ? 0 : 1)
    }
}
