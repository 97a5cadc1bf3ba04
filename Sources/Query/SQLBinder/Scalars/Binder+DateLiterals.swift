internal import Columns
internal import Expressions
internal import SQLSyntax

extension Binder {
    /// Refuses a literal such as `'01/02/2024'`, which has the month first, beside files whose dates have the day first.
    func checkDateLiterals(in value: Expression, _ syntax: ExpressionSyntax) {
        switch syntax.kind {
        case .compare, .isSame, .between, .inList, .cast: break
        default: return
        }
        for operand in syntax.operands {
            guard case .string(let text) = operand.kind, Self.hasTwoReadings(text),
                TimeContext.current.dateOrder == .monthFirst, value.contains(where: { $0.type.isPointInTime }),
                self.externalTables.values.contains(where: {
                    ($0 as? any InferredTable)?.inference.hasDayFirstDates == true
                })
            else { continue }
            let message: String = "'\(text)' would be read with the month first, unlike the dates of the input"
            let help: String = "write the date in the form 'YYYY-MM-DD'"
            self.doubt(QueryError("ambiguous-date", message, help: help, at: self.range(of: operand)))
        }
    }

    private static func hasTwoReadings(_ text: String) -> Bool {
        let parts: [Substring] = text.split(maxSplits: 2) { "/.-".contains($0) }
        guard parts.count == 3, let first = Int(parts[0]), let second = Int(parts[1]) else { return false }
        return first != second && (1...12).contains(first) && (1...12).contains(second) && parts[0].count <= 2
    }
}
