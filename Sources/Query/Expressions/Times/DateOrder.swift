package import Columns

/// The order of the fields in a date such as `02/03/04`, which the setting `DateStyle` selects.
package enum DateOrder: String, CaseIterable, Sendable {
    case monthFirst = "MDY"
    case dayFirst = "DMY"
    case yearFirst = "YMD"

    package static let setting: String = "datestyle"

    /// The functions that convert text to the ISO form before a cast, because casts expect the month first.
    static let functions: [ScalarFunction] = [DateOrder.dayFirst, .yearFirst].map { order in
        ScalarFunction(order.rawValue, [.text], .text, [.fallible], .text { order.convert($0, &$1) })
    }

    /// Creates the order of a style such as `ISO, DMY`, or `current` if the style has no order.
    package init(style: String, current: DateOrder) throws(QueryError) {
        let words = style.uppercased().split { $0 == "," || $0 == " " }.filter { $0 != "ISO" }
        let orders = words.compactMap { DateOrder(rawValue: String($0)) }
        guard orders.count == words.count else {
            let help = "use 'ISO', 'ISO, MDY', 'ISO, DMY' or 'ISO, YMD'"
            throw QueryError("unsupported", "DateStyle = '\(style)' is not supported", help: help)
        }
        self = orders.last ?? current
    }

    /// Appends the ISO form of a date or timestamp, or returns false if the text is neither.
    package func rewrite(_ text: Bytes, hasTime: Bool, to output: inout TextWriter) -> Bool {
        guard let written = WrittenTime(text, order: self), let days = written.days else { return false }
        output.append(days: days, time: hasTime ? written.time ?? 0 : nil)
        if hasTime, let offset = written.offset { output.append(offset: Int(offset / 1_000_000)) }
        if let name = written.zoneName {
            output.append(" ")
            output.append(name)
        }
        return true
    }

    private func convert(_ row: Row, _ output: inout TextWriter) -> Bool? {
        if self.rewrite(row.text(0), hasTime: true, to: &output) { return true }
        guard WrittenTime(row.text(0))?.days == nil else {
            return row.fail("the date does not have the order that DateStyle specifies", code: "invalid-cast")
        }
        output.append(row.text(0))
        return true
    }

    /// Returns the operand of a cast to a date or timestamp, converted so that the cast follows this order.
    func applied(to value: Expression, at range: Range<Int>?) throws(QueryError) -> Expression {
        guard self != .monthFirst, value.type == .text || value.type == .json else { return value }
        let text = value.type == .json ? try Expression.makeCall("->>", [value, .string("$")], at: range) : value
        return try ScalarFunctions.resolve(self.rawValue, [text], at: range).foldedIfConstant
    }
}

extension TimeContext {
    /// Binds the definition of a table or view in the order of its author, whatever that of its reader is.
    package static func inDefinition<Value>(
        _ order: DateOrder,
        _ body: () throws(QueryError) -> Value
    ) throws(QueryError) -> Value {
        var context = self.current
        return try exchange(&context.dateOrder, with: order) == order ? body() : context.apply(body)
    }
}
