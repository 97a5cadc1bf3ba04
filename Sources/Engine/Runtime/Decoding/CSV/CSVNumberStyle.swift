/// The format of the numbers in a column.
package enum CSVNumberStyle: Hashable, Sendable {
    /// The format `1234.5`, without thousands separators.
    case plain
    /// The format `1,234.5`.
    case point
    /// The format `1.234,5`.
    case comma
    /// An ambiguous format, because some columns use a decimal point and others a decimal comma.
    ///
    /// Text is accepted as a number only if it has the same value in both formats.
    case unclear

    package init(decimal: UInt8) { self = decimal == UInt8(ascii: ",") ? .comma : .point }

    /// Parses an integer in this format, including one wider than 64 bits.
    package func integer(of text: Bytes) -> Value? {
        if let integer = NumberText.integer(of: text) { return Value(integer) }
        if let (digits, isWhole) = LongInteger.digits(of: text) {
            return isWhole ? Value(.longInteger, text: digits) : nil
        }
        switch self {
        case .plain: return nil
        case .unclear: return Self.common(Self.point.integer(of: text), Self.comma.integer(of: text))
        case .point, .comma:
            return self.withPlainDigits(of: text) { digits in NumberText.integer(of: digits).map { Value($0) } }
        }
    }

    /// Parses `7.0` or `7.00` as an integer, because pandas writes integer columns with missing values that way.
    ///
    /// `7.000` is not accepted, because its point could be a thousands separator.
    package func wholeNumber(of text: Bytes) -> Value? {
        let mark = UInt8(ascii: self == .comma ? "," : ".")
        var end = text.count
        while end > 0, text[end - 1] == UInt8(ascii: "0") { end -= 1 }
        guard end > 1, (1...2).contains(text.count - end), text[end - 1] == mark else { return nil }
        return self.integer(of: text.slice(0, end - 1))
    }

    package func float(of text: Bytes) -> Value? {
        switch self {
        case .plain:
            if let float = NumberText.float(of: text) { return Value(float) }
            // Databases omit the zero before the point, and Fortran omits the zero after it.
            guard text.count > 1, text[text.count - 1] == UInt8(ascii: ".") || Self.beginsWithPoint(text) else {
                return nil
            }
            return Self.point.float(of: text)
        case .unclear: return Self.common(Self.point.float(of: text), Self.comma.float(of: text))
        case .point, .comma:
            // Most numbers have no thousands separator, and need no copy.
            if self == .point, text.count <= Self.textBytesLimit, let float = NumberText.float(of: text) {
                return Value(float)
            }
            return self.withPlainDigits(of: text) { digits in NumberText.float(of: digits).map { Value($0) } }
        }
    }

    private static func beginsWithPoint(_ text: Bytes) -> Bool {
        let first = text[0] == UInt8(ascii: "-") || text[0] == UInt8(ascii: "+") ? 1 : 0
        return text[first] == UInt8(ascii: ".")
    }

    private static func common(_ left: Value?, _ right: Value?) -> Value? {
        guard let left, let right, left.bits == right.bits else { return nil }
        return left
    }

    /// Calls `body` with the number rewritten without thousands separators and with a decimal point.
    ///
    /// Returns nil if a separator is not followed by three digits, or if different separators are mixed.
    private func withPlainDigits(of text: Bytes, _ body: (Bytes) -> Value?) -> Value? {
        guard text.count <= Self.textBytesLimit else { return nil }
        // Allow one extra byte for a zero that is missing next to the decimal separator.
        return unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: text.count + 1) { scratch in
            guard let count = unsafe self.writePlainDigits(of: text, to: scratch), let start = scratch.baseAddress
            else {
                return nil
            }
            return body(unsafe Bytes(start: start, count: count))
        }
    }

    /// The maximum length in bytes of a number that contains thousands separators.
    private static let textBytesLimit = 256

    private func writePlainDigits(of text: Bytes, to scratch: UnsafeMutableBufferPointer<UInt8>) -> Int? {
        let decimal = UInt8(ascii: self == .comma ? "," : ".")
        var count = 0
        var index = 0
        var mark: Bytes?
        // The number of digits since the last separator, or since the start.
        var digitCount = 0
        while index < text.count {
            let byte = text[index]
            if byte &- UInt8(ascii: "0") < 10 || index == 0 && (byte == UInt8(ascii: "-") || byte == UInt8(ascii: "+"))
            {
                digitCount += byte < UInt8(ascii: "0") ? 0 : 1
                unsafe scratch[count] = byte
                count += 1
                index += 1
                continue
            }
            // Digits after the decimal separator or an exponent are not grouped.
            if byte == decimal || byte | 0x20 == UInt8(ascii: "e") { break }
            guard let found = self.groupMark(in: text, at: index) else { return nil }
            let isFirst = mark == nil
            guard isFirst ? (1...3).contains(digitCount) : digitCount == 3 else { return nil }
            // A number with thousands separators never starts with a zero.
            guard !isFirst || text[index - digitCount] != UInt8(ascii: "0") else { return nil }
            if let mark, !Bytes.areEqual(mark, found) { return nil }
            mark = found
            digitCount = 0
            index += found.count
        }
        guard mark == nil || digitCount == 3 else { return nil }
        if digitCount == 0, index < text.count - 1, text[index] == decimal {
            unsafe scratch[count] = UInt8(ascii: "0")
            count += 1
        } else if digitCount > 0, index == text.count - 1, text[index] == decimal {
            return count
        }
        while index < text.count {
            unsafe scratch[count] = text[index] == decimal ? UInt8(ascii: ".") : text[index]
            // A point that is not the decimal separator is invalid here.
            guard text[index] == decimal || text[index] != UInt8(ascii: ".") else { return nil }
            count += 1
            index += 1
        }
        return count
    }

    /// Returns the thousands separator at `index`: a point or comma that is not the decimal separator, a space (also a
    /// non-breaking one), or an apostrophe.
    private func groupMark(in text: Bytes, at index: Int) -> Bytes? {
        switch text[index] {
        case UInt8(ascii: self == .comma ? "." : ","), UInt8(ascii: " "), UInt8(ascii: "'"):
            return text.slice(index, index + 1)
        case 0..<0x80: return nil
        default: break
        }
        for mark in ["\u{A0}", "\u{202F}", "\u{2019}"] as [StaticString] {
            let end = index + mark.utf8CodeUnitCount
            guard end <= text.count else { continue }
            let found = text.slice(index, end)
            let isMark = unsafe found.buffer.elementsEqual(
                UnsafeBufferPointer(start: mark.utf8Start, count: mark.utf8CodeUnitCount)
            )
            if isMark { return found }
        }
        return nil
    }
}
