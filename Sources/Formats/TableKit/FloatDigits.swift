package import Columns

/// The precision of the floats in the records of FluentAI.
package enum FloatDigits {
    /// The number of significant digits that a float always preserves.
    package static let limit = 15

    /// Returns the range of the first number in JSON text whose digits change if it is read as a float.
    package static func firstInexactNumber(in json: Bytes) -> Range<Int>? {
        func digits(_ number: String) -> [Character] {
            let all: [Character] = Array(number.prefix { !$0.isLetter }).filter(\.isNumber)
            return Array(all.drop { $0 == "0" }.reversed().drop { $0 == "0" })
        }
        var cursor = TextCursor(json)
        while !cursor.isAtEnd {
            let (start, isNumber) = (cursor.offset, cursor.next == UInt8(ascii: "-") || cursor.next &- 48 < 10)
            guard isNumber || cursor.next == UInt8(ascii: "\""), let value = cursor.takeJSONValue() else {
                cursor.offset = start + 1
                continue
            }
            // Integers of any length are exact.
            guard isNumber, value.count > self.limit + 1,
                !(1..<value.count).allSatisfy({ value[$0] &- 48 < 10 })
            else { continue }
            if digits(value.string) != digits("\(Double(value.string) ?? 0)") { return start..<start + value.count }
        }
        return nil
    }
}
