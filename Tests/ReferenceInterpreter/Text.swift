/// The bytes of a string, a symbol or a keyword, which need not be UTF-8.
package struct Text: Hashable, Sendable {
    package let bytes: [UInt8]

    package init(bytes: [UInt8]) {
        self.bytes = bytes
    }

    package init(_ string: String) {
        self.bytes = Array(string.utf8)
    }

    /// The text for use in messages, with invalid UTF-8 replaced.
    package var string: String { String(decoding: self.bytes, as: UTF8.self) }

    /// The characters as the language counts them: one unit for each Unicode scalar, and one for each invalid byte.
    package var units: [Text] {
        var units: [Text] = []
        var start = 0
        while start < self.bytes.count {
            let length = self.unitLength(at: start)
            units.append(Text(bytes: Array(self.bytes[start..<start + length])))
            start += length
        }
        return units
    }

    /// The Unicode scalar that these bytes encode, if they encode exactly one.
    package var scalar: Unicode.Scalar? {
        guard let string = String(validating: self.bytes, as: UTF8.self) else { return nil }
        let scalars = string.unicodeScalars
        return scalars.count == 1 ? scalars.first : nil
    }

    package init(joining parts: some Sequence<Text>) {
        self.bytes = parts.flatMap(\.bytes)
    }

    /// Returns the length in bytes of the unit at `start`, or 1 at the end of the text.
    func unitLength(at start: Int) -> Int {
        if start < self.bytes.count, self.bytes[start] < 0x80 { return 1 }
        for length in 1...4 where start + length <= self.bytes.count {
            if Text(bytes: Array(self.bytes[start..<start + length])).scalar != nil { return length }
        }
        return 1
    }
}

extension Text {
    /// Returns the offsets of the non-overlapping occurrences of `part`, which must not be empty, from left to right.
    func offsets(of part: Text) -> [Int] {
        var offsets: [Int] = []
        var start = 0
        while start + part.bytes.count <= self.bytes.count {
            if self.bytes[start..<start + part.bytes.count].elementsEqual(part.bytes) {
                offsets.append(start)
                start += part.bytes.count
            } else {
                start += 1
            }
        }
        return offsets
    }

    func contains(_ part: Text) -> Bool {
        part.bytes.isEmpty || !self.offsets(of: part).isEmpty
    }

    func slice(_ range: Range<Int>) -> Text {
        Text(bytes: Array(self.bytes[range]))
    }

    /// The text without leading and trailing ASCII whitespace.
    var trimmed: Text {
        guard let first = self.bytes.firstIndex(where: { !Self.isSpace($0) }),
            let last = self.bytes.lastIndex(where: { !Self.isSpace($0) })
        else { return Text("") }
        return self.slice(first..<last + 1)
    }

    var lowercased: Text {
        Text(joining: self.units.map { unit in unit.scalar.map { Text($0.properties.lowercaseMapping) } ?? unit })
    }

    var uppercased: Text {
        Text(joining: self.units.map { unit in unit.scalar.map { Text($0.properties.uppercaseMapping) } ?? unit })
    }

    static func isSpace(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: " ") || (9...13).contains(byte)
    }
}

extension Text {
    /// Applies `change` to each run of valid UTF-8, and keeps the other bytes.
    func normalised(_ change: (String) -> String) -> Text {
        var bytes: [UInt8] = []
        var stretch: [UInt8] = []
        for unit in self.units {
            if unit.scalar != nil {
                stretch += unit.bytes
                continue
            }
            bytes += Array(change(String(decoding: stretch, as: UTF8.self)).utf8) + unit.bytes
            stretch = []
        }
        return Text(bytes: bytes + Array(change(String(decoding: stretch, as: UTF8.self)).utf8))
    }
}
