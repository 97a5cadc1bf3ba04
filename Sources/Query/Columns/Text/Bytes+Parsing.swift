extension Bytes {
    /// The bits of a UUID in its usual text form, or nil for any other text.
    package var uuid: Int128? {
        guard self.count == 36 else { return nil }
        var bits: Int128 = 0
        for index in 0..<36 {
            if index == 8 || index == 13 || index == 18 || index == 23 {
                guard self[index] == UInt8(ascii: "-") else { return nil }
            } else {
                guard let digit = TextCursor.hexValue(self[index]) else { return nil }
                bits = bits &<< 4 | Int128(digit)
            }
        }
        return bits
    }

    /// The number that the text represents, or nil for any other text.
    package var parsedDouble: Double? { NumberParser.double(self, PowersOfTen.words.cells(UInt64.self)) }
}
