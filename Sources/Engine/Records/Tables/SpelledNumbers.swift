/// An index for finding records by number when their keys are numeric strings in a non-canonical form, such as `07`,
/// `7.0` or ` 7`.
///
/// Keys in the form that Weir prints are found without this index.
struct SpelledNumbers: Sendable {
    /// The hash slots, in the same format as those of ``LookupTable``, but hashed by numeric value.
    private var slots: [UInt64] = []

    /// The positions of the entries whose numeric value is shared by another key, which makes a lookup ambiguous.
    private var ambiguous: Set<Int> = []

    init(entries: Bytes, of slots: [UInt64]) {
        var positions: [Int] = []
        for slot in slots where slot != 0 {
            let position = Int(slot >> LookupTable.tagBits) - 1
            let entry = LookupEntry(entries, at: position)
            guard entry.record.count > 0, entry.key.spelledNumber != nil else { continue }
            positions.append(position)
        }
        guard !positions.isEmpty else { return }
        var capacity = 1_024
        while capacity < positions.count * 2 { capacity *= 2 }
        self.slots = Array(repeating: 0, count: capacity)
        for position in positions { self.insert(position, entries) }
    }

    /// Returns the position of the entry whose key has the same numeric value as the given encoded number.
    func position(of key: Bytes, in entries: Bytes) -> Int? {
        guard !self.slots.isEmpty, case .entry(let position) = self.find(key, in: entries) else { return nil }
        return self.ambiguous.contains(position) ? nil : position
    }

    private mutating func insert(_ position: Int, _ entries: Bytes) {
        var key = ByteBuffer()
        guard let number = LookupEntry(entries, at: position).key.spelledNumber,
            (try? ValueCodec.encodeKey(number, into: &key)) != nil
        else { return }
        switch self.find(key.bytes, in: entries) {
        case .entry(let other): self.ambiguous.insert(other)
        case .free(let slot):
            let tag = ValueCodec.hash(key.bytes) >> (64 - LookupTable.tagBits)
            self.slots[slot] = UInt64(position + 1) << LookupTable.tagBits | tag
        }
    }

    private enum Place {
        case entry(Int)
        case free(slot: Int)
    }

    private func find(_ key: Bytes, in entries: Bytes) -> Place {
        let hash = ValueCodec.hash(key)
        let mask = self.slots.count - 1
        var slot = Int(truncatingIfNeeded: hash) & mask
        var other = ByteBuffer()
        while self.slots[slot] != 0 {
            if self.slots[slot] & (1 << LookupTable.tagBits - 1) == hash >> (64 - LookupTable.tagBits) {
                let position = Int(self.slots[slot] >> LookupTable.tagBits) - 1
                other.removeAll()
                if let number = LookupEntry(entries, at: position).key.spelledNumber,
                    (try? ValueCodec.encodeKey(number, into: &other)) != nil, Bytes.areEqual(other.bytes, key)
                {
                    return .entry(position)
                }
            }
            slot = (slot + 1) & mask
        }
        return .free(slot: slot)
    }
}

extension Bytes {
    /// The numeric value of this encoded string key if the string is a number in non-canonical form, and otherwise nil.
    fileprivate var spelledNumber: Value? {
        guard self.count > 1, self[0] == ValueCodec.Mark.string else { return nil }
        let text = self.slice(1, self.count)
        guard let number = text.writtenNumber, !number.isWritten(as: text) else { return nil }
        return number
    }

    /// The numeric value of the text if it matches `[+-]?[0-9]+(\.[0-9]+)?`, ignoring surrounding whitespace.
    ///
    /// Otherwise nil.
    var writtenNumber: Value? {
        let text = self.trimmed
        guard text.count > 0, text.count <= Self.numberBytesLimit else { return nil }
        var pointCount = 0
        for index in 0..<text.count {
            let byte = text[index]
            if byte == UInt8(ascii: ".") { pointCount += 1 }
            let isSign = index == 0 && (byte == UInt8(ascii: "-") || byte == UInt8(ascii: "+"))
            guard byte &- UInt8(ascii: "0") < 10 || byte == UInt8(ascii: ".") || isSign else { return nil }
        }
        guard pointCount == 0 else { return NumberText.float(of: text).map { Value($0) } }
        if let integer = NumberText.integer(of: text) { return Value(integer) }
        guard let (digits, isWhole) = LongInteger.digits(of: text), isWhole else { return nil }
        return Value(.longInteger, text: digits)
    }

    /// The maximum length of a string that is interpreted as a number.
    private static var numberBytesLimit: Int { 64 }
}

extension Value {
    /// Returns whether `text` is the canonical decimal form of this integer.
    fileprivate func isWritten(as text: Bytes) -> Bool {
        if self.has(.longInteger) { return Bytes.areEqual(self.text, text) }
        guard self.has(.integer) else { return false }
        var digits = ByteBuffer()
        NumberText.append(self.integer, to: &digits)
        return Bytes.areEqual(digits.bytes, text)
    }
}
