internal import Columns

/// The footer entry `ARROW:schema`, which has the types of durations and periods that Parquet cannot express.
///
/// The entry is a FlatBuffer in base64. Only the bytes that a lookup needs are decoded, so its size does not matter.
/// A part that is damaged or exceeds a limit is treated as absent.
///
/// Source: `Message.fbs` and `Schema.fbs` in the Apache Arrow repository.
struct ArrowSchema {
    static let key = "ARROW:schema"

    /// The maximum length of a name or of a metadata value.
    private static let stringBytesLimit = 1_024

    /// The number of metadata entries of a field that are examined.
    private static let metadataEntryLimit = 16

    private static let durationTypeID = 18

    /// The positions of the members of the table `Field`.
    private enum Slot {
        static let name = 0
        static let typeID = 2
        static let type = 3
        static let children = 5
        static let metadata = 6
    }

    private let footer: Buffer
    private let range: Range<Int>

    init(_ range: Range<Int>, in footer: Buffer) { (self.range, self.footer) = (range, footer) }

    /// Returns the kind of each leaf of a top-level column, or nothing if the entry does not describe that column.
    func kinds(ofColumn position: Int, _ node: SchemaNode) -> [IntegerTime.Kind?] {
        // Before Arrow 0.15, no continuation marker preceded the length of the message.
        let root = self.integer(at: 0, size: 4) == 0xFFFF_FFFF ? 8 : 4
        let columns = self.vector(self.member(1, of: self.target(self.member(2, of: self.target(root)))))
        guard let field = self.target(columns.dropFirst(position).first.map { 4 * $0 }),
            self.string(self.member(Slot.name, of: field)) == node.name
        else { return [] }
        var kinds: [IntegerTime.Kind?] = []
        let isComplete = self.collect(field, into: &kinds, leafLimit: node.leaves.count, depth: 0)
        return isComplete && kinds.count == node.leaves.count ? kinds : []
    }

    /// Appends the kinds of a field's leaves, or returns false at a limit, which also ends cycles of references.
    private func collect(_ field: Int?, into kinds: inout [IntegerTime.Kind?], leafLimit: Int, depth: Int) -> Bool {
        guard let field, kinds.count < leafLimit, depth <= Schema.depthLimit else { return false }
        let children = self.vector(self.member(Slot.children, of: field))
        if children.isEmpty { kinds.append(self.kind(of: field)) }
        return children.allSatisfy {
            self.collect(self.target(4 * $0), into: &kinds, leafLimit: leafLimit, depth: depth + 1)
        }
    }

    private func kind(of field: Int) -> IntegerTime.Kind? {
        if self.integer(at: self.member(Slot.typeID, of: field), size: 1) == Self.durationTypeID {
            guard let type = self.target(self.member(Slot.type, of: field)) else { return nil }
            let units: [IntegerTime.Unit] = [.seconds, .milliseconds, .microseconds, .nanoseconds]
            let index = self.integer(at: self.member(0, of: type), size: 2) ?? 1
            return units.dropFirst(index).first.map(IntegerTime.Kind.duration)
        }
        guard self.metadata("ARROW:extension:name", of: field) == "pandas.period",
            // The value has the form `{"freq": "D"}`.
            let parts = self.metadata("ARROW:extension:metadata", of: field)?.split(separator: "\""),
            parts.count == 5, parts[3].allSatisfy({ $0.isLetter || $0.isNumber || $0 == "-" })
        else { return nil }
        return .period(frequency: String(parts[3]))
    }

    private func metadata(_ key: String, of field: Int) -> String? {
        let entries = self.vector(self.member(Slot.metadata, of: field)).prefix(Self.metadataEntryLimit)
        let entry = entries.map { self.target(4 * $0) }.first { self.string(self.member(0, of: $0)) == key }
        return entry.flatMap { self.string(self.member(1, of: $0)) }
    }
}

// Each of these functions returns nothing if it is given nil or reads outside the entry.
extension ArrowSchema {
    /// Returns the offset of a table's member.
    private func member(_ slot: Int, of table: Int?) -> Int? {
        guard let table, let distance = self.integer(at: table, size: 4) else { return nil }
        let (layout, entry) = (table - Int(Int32(truncatingIfNeeded: distance)), 4 + 2 * slot)
        guard let size = self.integer(at: layout, size: 2), entry < size,
            let offset = self.integer(at: layout + entry, size: 2), offset > 0
        else { return nil }
        return table + offset
    }

    /// Follows the reference at an offset.
    private func target(_ offset: Int?) -> Int? {
        offset.flatMap { offset in self.integer(at: offset, size: 4).map { offset + $0 } }
    }

    /// Returns the offsets of the elements of a vector of references, in units of 4 bytes.
    private func vector(_ reference: Int?) -> Range<Int> {
        guard let start = self.target(reference), let count = self.integer(at: start, size: 4) else { return 0..<0 }
        return start / 4 + 1..<start / 4 + 1 + count
    }

    private func string(_ reference: Int?) -> String? {
        guard let start = self.target(reference), let count = self.integer(at: start, size: 4),
            count <= Self.stringBytesLimit
        else { return nil }
        return String(decoding: (0..<count).compactMap { self.byte(at: start + 4 + $0) }, as: UTF8.self)
    }

    /// Returns an unsigned little-endian integer.
    private func integer(at offset: Int?, size: Int) -> Int? {
        var value = 0
        for index in 0..<size {
            guard let offset, let byte = self.byte(at: offset + index) else { return nil }
            value |= Int(byte) << (8 * index)
        }
        return value
    }

    private func byte(at offset: Int) -> UInt8? {
        let (digit, shift) = (self.range.lowerBound + offset * 8 / 6, 2 + offset * 8 % 6)
        guard offset >= 0, digit + 1 < self.range.upperBound,
            let high = TextCursor.base64Value(self.footer.bytes[digit]),
            let low = TextCursor.base64Value(self.footer.bytes[digit + 1])
        else { return nil }
        return high << shift | low >> (6 - shift)
    }
}
