internal import Columns

/// One encoded field of a Protobuf message, in which a group is presented as bytes.
struct ProtobufField {
    enum WireType { case varint, fixed64, fixed32, bytes }

    let number: UInt64
    var wireType = WireType.bytes
    var word: UInt64 = 0
    var bytes: Bytes
}

extension BinaryCursor {
    /// Reads a field, or returns nil at the end or after a failure.
    @inline(__always) mutating func nextField() -> ProtobufField? {
        guard self.remaining > 0 else { return nil }
        let tag = self.shortVarint()
        var field = ProtobufField(number: tag &>> 3, bytes: self.bytes)
        if field.number == 0 { self.fail(.invalidTag) }
        if tag & 7 == 3 { field.bytes = self.takeGroup() } else { self.read(tag & 7, into: &field) }
        return self.isValid ? field : nil
    }

    @inline(__always) private mutating func read(_ code: UInt64, into field: inout ProtobufField) {
        switch code {
        case 0: (field.wireType, field.word) = (.varint, self.varint())
        case 1: (field.wireType, field.word) = (.fixed64, self.word(8))
        case 2: field.bytes = self.take(Int(truncatingIfNeeded: self.shortVarint()))
        case 5: (field.wireType, field.word) = (.fixed32, self.word(4))
        default: self.fail(.invalidTag)
        }
    }

    @inline(__always) private mutating func takeGroup() -> Bytes {
        let start = self.offset
        var (depth, end, ignored) = (1, start, ProtobufField(number: 0, bytes: self.bytes))
        while depth > 0, self.isValid {
            end = self.offset
            let code = self.varint() & 7
            if code == 3 || code == 4 { depth += code == 3 ? 1 : -1 } else { self.read(code, into: &ignored) }
        }
        return self.bytes[start..<end]
    }
}

/// A pass over one level of Protobuf messages, which collects the numbers or bytes of the wanted fields.
struct ProtobufScan {
    /// Every occurrence of one field, in order.
    private struct Slot {
        let wireType: ProtobufField.WireType
        let isRepeated: Bool
        /// The position of the field's `oneof`, or -1.
        let oneof: Int
        var values: [TextView] = []
        var rows: [UInt32] = []
    }

    /// The field numbers below this limit are looked up in an array.
    private static var directLimit: UInt64 { 256 }

    private let members: [ProtobufSchema.Member]
    private let wantedCount: Int
    private let slots: [Slot]
    private let positions: [UInt64: Int]
    private let direct: [Int?]

    init(_ wanted: [ProtobufSchema.Member], of all: [ProtobufSchema.Member]) {
        // The other fields of a `oneof` are scanned too, because each replaces the previous one.
        let (numbers, oneofs) = (Set(wanted.map(\.number)), wanted.compactMap(\.oneof))
        self.members = wanted + all.filter { !numbers.contains($0.number) && $0.oneof.map(oneofs.contains) == true }
        self.wantedCount = wanted.count
        self.slots = self.members.map {
            Slot(
                wireType: $0.kind.wireType,
                isRepeated: $0.isRepeated,
                oneof: $0.oneof.flatMap(oneofs.firstIndex) ?? -1
            )
        }
        let positions = Dictionary(zip(self.members.map(\.number), 0...)) { first, _ in first }
        (self.positions, self.direct) = (positions, (0..<Self.directLimit).map { positions[$0] })
    }

    /// Returns the elements of each repeated field, and one value per message for each other field.
    func run(_ messages: Column) throws(QueryError) -> [ListElements] {
        var (slots, chosen) = (self.slots, [Int](repeating: -1, count: self.wantedCount))
        let texts = messages.texts
        for row in 0..<UInt32(messages.count) {
            var cursor = BinaryCursor(texts.bytes(at: Int(row)))
            while let field = cursor.nextField() {
                guard
                    let index = field.number < Self.directLimit
                        ? self.direct[Int(field.number)] : self.positions[field.number]
                else { continue }
                let (expected, oneof) = (slots[index].wireType, slots[index].oneof)
                if oneof >= 0, case let previous = chosen[oneof], previous != index {
                    while previous >= 0, slots[previous].rows.last == row {
                        slots[previous].rows.removeLast()
                        slots[previous].values.removeLast()
                    }
                    chosen[oneof] = index
                }
                if field.wireType == expected {
                    slots[index].values.append(
                        expected == .bytes ? TextView(padded: field.bytes) : TextView(head: field.word)
                    )
                    slots[index].rows.append(row)
                } else if field.wireType == .bytes, slots[index].isRepeated {
                    var packed = BinaryCursor(field.bytes)
                    while packed.remaining > 0 {
                        let word = expected == .varint ? packed.varint() : packed.word(expected == .fixed32 ? 4 : 8)
                        slots[index].values.append(TextView(head: word))
                        slots[index].rows.append(row)
                    }
                    try packed.check()
                } else {
                    cursor.fail(.wrongWireType)
                }
            }
            try cursor.check()
        }
        return try (0..<self.wantedCount).map { index throws(QueryError) in
            try Self.finish(slots[index], self.members[index], of: messages)
        }
    }

    private static func finish(
        _ slot: Slot,
        _ member: ProtobufSchema.Member,
        of messages: Column
    ) throws(QueryError) -> ListElements {
        var all = Column(slot.wireType == .bytes ? .bytes : .int64, count: slot.values.count)
        let (texts, words) = (all.values.cells(TextView.self), all.values.cells(UInt64.self))
        for (index, value) in slot.values.enumerated() {
            if slot.wireType == .bytes { texts[index] = value } else { words[index] = value.head }
        }
        if slot.wireType == .bytes { all.owners = messages.owners }
        let (ends, last) = (Selection(range: 0..<messages.count), Selection(range: 0..<messages.count))
        var (next, hasDuplicates) = (0, false)
        for row in 0..<messages.count {
            let start = next
            while next < slot.rows.count, slot.rows[next] == row { next += 1 }
            (ends.rows[row], last.rows[row]) = (UInt32(next), next > start ? UInt32(next - 1) : Selection.noRow)
            hasDuplicates = hasDuplicates || next > start + 1
        }
        guard !slot.isRepeated else { return ListElements(all, ends: ends, nulls: nil) }
        var values = all.gatheredOrNull(last)
        if member.kind != .message, !member.hasPresence { values.nulls = nil }
        if member.kind == .message, hasDuplicates {
            // The occurrences of a message are merged, which is the same as parsing their concatenation.
            values = try .nested(count: values.count, nulls: values.nulls) { row, writer in
                for index in ends.rows.range(at: row) { writer.append(all.texts.bytes(at: index)) }
            }
        }
        return ListElements(values, ends: ends, nulls: nil)
    }
}
