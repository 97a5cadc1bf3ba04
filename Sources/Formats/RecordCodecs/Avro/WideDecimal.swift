internal import Columns

/// An Avro decimal that has more digits than SQL's `DECIMAL`, and is therefore encoded from text.
struct WideDecimal {
    /// The maximum number of digits of a value, beyond which it is out of range.
    private static let digitLimit = 2_000

    let precision: Int
    let scale: Int

    /// The number of bytes of a fixed type.
    let size: Int?

    /// Returns the conversion of a column to unscaled values, which rounds text and doubles as a cast does.
    func encoding(of type: SQLType, name: String) throws(QueryError) -> ColumnConversion {
        let title = "decimal(\(self.precision),\(self.scale))"
        guard type.isNumeric || type == .text || type == .json, self.scale <= Self.digitLimit else {
            throw .incompatible("the field '\(name)' cannot be converted from \(type) to \(title)")
        }
        return { column throws(QueryError) in
            let texts = TextConversion.format(column, type)
            return try texts.written(orFail: "a value is not a number that fits in \(title)") { row, writer in
                self.append(texts.texts.bytes(at: row), mayRound: !type.isDecimal, to: &writer)
            }
        }
    }

    /// Returns the digits of the unscaled value of a number without a sign, or nil if it does not fit.
    private func digits(_ cursor: inout TextCursor, mayRound: Bool) -> [UInt8]? {
        var (digits, shift, isFraction) = ([UInt8](), self.scale, false)
        while !cursor.isAtEnd {
            if cursor.next &- 48 < 10 {
                digits.append(cursor.next - 48)
                (cursor.offset, shift) = (cursor.offset + 1, isFraction ? shift - 1 : shift)
            } else {
                guard !isFraction, cursor.take(".") else { break }
                isFraction = true
            }
        }
        guard !digits.isEmpty else { return nil }
        if !cursor.isAtEnd {
            guard cursor.take("e") || cursor.take("E"), let exponent = Int16(cursor.rest.string) else { return nil }
            shift += Int(exponent)
        }
        // The leading zeros supply the digits to drop from a small number, and take the carry of rounding.
        digits.insert(contentsOf: repeatElement(0, count: 1 + max(-shift, 0)), at: 0)
        digits += repeatElement(0, count: max(shift, 0))
        let dropped = Array(digits.suffix(max(-shift, 0)))
        guard mayRound || dropped.allSatisfy({ $0 == 0 }) else { return nil }
        digits.removeLast(dropped.count)
        if dropped.first ?? 0 >= 5, let last = digits.lastIndex(where: { $0 < 9 }) {
            for index in last..<digits.count { digits[index] = (digits[index] + 1) % 10 }
        }
        digits = Array(digits.drop { $0 == 0 })
        return digits.count <= min(self.precision, Self.digitLimit) ? digits : nil
    }

    /// Appends a number in big-endian two's complement, or returns false if it does not fit.
    private func append(_ text: Bytes, mayRound: Bool, to writer: inout TextWriter) -> Bool {
        var cursor = TextCursor(trimming: text)
        let sign = !cursor.take("+") && cursor.take("-") ? -1 : 1
        guard let digits = self.digits(&cursor, mayRound: mayRound) else { return false }
        // The lowest byte comes first, and the highest holds only the sign.
        var bytes = [UInt8](repeating: 0, count: digits.count / 2 + 2)
        for digit in digits {
            var carry = sign * Int(digit)
            for index in bytes.indices {
                carry += 10 * Int(bytes[index])
                (bytes[index], carry) = (UInt8(truncatingIfNeeded: carry), carry >> 8)
            }
        }
        let fill = bytes[bytes.count - 1]
        while bytes.count > 1, bytes.last == fill, bytes[bytes.count - 2] ^ fill < 0x80 { bytes.removeLast() }
        let count = self.size ?? bytes.count
        for index in (0..<count).reversed() { writer.append(byte: index < bytes.count ? bytes[index] : fill) }
        return bytes.count <= count
    }
}
