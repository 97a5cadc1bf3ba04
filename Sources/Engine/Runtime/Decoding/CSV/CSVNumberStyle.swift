/// How the numbers of a column are written.
enum CSVNumberStyle: Hashable {
    /// `1234.5`, as programs write them.
    case plain
    /// `1,234.5`
    case point
    /// `1.234,5`
    case comma
    /// Some columns of the table have a point before fractions, and others a comma: only what both read alike is a number.
    case unclear

    init(decimal: UInt8) { self = decimal == UInt8(ascii: ",") ? .comma : .point }

    /// The integer that is written so, also one beyond 64 bits.
    func integer(of text: Bytes) -> Value? {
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

    /// The integer of `7.0` or `7.00`: pandas writes those of columns with gaps so.
    ///
    /// Three zeros could be thousands.
    func wholeNumber(of text: Bytes) -> Value? {
        let mark = UInt8(ascii: self == .comma ? "," : ".")
        var end = text.count
        while end > 0, text[end - 1] == UInt8(ascii: "0") { end -= 1 }
        guard end > 1, (1...2).contains(text.count - end), text[end - 1] == mark else { return nil }
        return self.integer(of: text.slice(0, end - 1))
    }

    func float(of text: Bytes) -> Value? {
        switch self {
        case .plain:
            if let float = NumberText.float(of: text) { return Value(float) }
            // Databases leave out the zero before a point, and Fortran that behind it.
            guard text.count > 1, text[text.count - 1] == UInt8(ascii: ".") || Self.beginsWithPoint(text) else {
                return nil
            }
            return Self.point.float(of: text)
        case .unclear: return Self.common(Self.point.float(of: text), Self.comma.float(of: text))
        case .point, .comma:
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

    /// Calls `body` with the digits without marks between thousands, and with a point before a fraction.
    ///
    /// - Returns: Nil where marks stand elsewhere than before three digits, or are of several kinds.
    private func withPlainDigits(of text: Bytes, _ body: (Bytes) -> Value?) -> Value? {
        guard text.count <= Self.textBytesLimit else { return nil }
        // A zero more, where there is none before or behind the decimal mark.
        return unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: text.count + 1) { room in
            guard let count = unsafe self.writePlainDigits(of: text, to: room), let start = room.baseAddress else {
                return nil
            }
            return body(unsafe Bytes(start: start, count: count))
        }
    }

    /// Numbers with marks between thousands are shorter.
    private static let textBytesLimit = 256

    private func writePlainDigits(of text: Bytes, to room: UnsafeMutableBufferPointer<UInt8>) -> Int? {
        let decimal = UInt8(ascii: self == .comma ? "," : ".")
        var count = 0
        var index = 0
        var mark: Bytes?
        // Digits since the last mark, or since the beginning.
        var digitCount = 0
        while index < text.count {
            let byte = text[index]
            if byte &- UInt8(ascii: "0") < 10 || index == 0 && (byte == UInt8(ascii: "-") || byte == UInt8(ascii: "+"))
            {
                digitCount += byte < UInt8(ascii: "0") ? 0 : 1
                unsafe room[count] = byte
                count += 1
                index += 1
                continue
            }
            // Behind the decimal mark, or an exponent, nothing is grouped.
            if byte == decimal || byte | 0x20 == UInt8(ascii: "e") { break }
            guard let found = self.groupMark(in: text, at: index) else { return nil }
            let isFirst = mark == nil
            guard isFirst ? (1...3).contains(digitCount) : digitCount == 3 else { return nil }
            // No number of several groups begins with a zero.
            guard !isFirst || text[index - digitCount] != UInt8(ascii: "0") else { return nil }
            if let mark, !Bytes.areEqual(mark, found) { return nil }
            mark = found
            digitCount = 0
            index += found.count
        }
        guard mark == nil || digitCount == 3 else { return nil }
        if digitCount == 0, index < text.count - 1, text[index] == decimal {
            unsafe room[count] = UInt8(ascii: "0")
            count += 1
        } else if digitCount > 0, index == text.count - 1, text[index] == decimal {
            return count
        }
        while index < text.count {
            unsafe room[count] = text[index] == decimal ? UInt8(ascii: ".") : text[index]
            // A point that isn't the decimal mark has no meaning here.
            guard text[index] == decimal || text[index] != UInt8(ascii: ".") else { return nil }
            count += 1
            index += 1
        }
        return count
    }

    /// What stands between thousands: the other of point and comma, a blank, also one that doesn't break lines, or an apostrophe.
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
