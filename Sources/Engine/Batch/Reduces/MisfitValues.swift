/// A record that emitted a value which the aggregates of its key don't take: said when these fail.
package struct MisfitRecord: Sendable {
    /// The values of the key.
    package let group: RecordPlace

    /// The value as people read it.
    package let value: String
    package let place: RecordPlace

    /// The beginning of the record's first line; empty where it is gone.
    package let line: [UInt8]
}

/// Finds the records that emitted what is no number, where numbers are aggregated.
///
/// Pairs are aggregated many at once, behind their records. A record costs the note where its first pair lies; pairs are
/// looked at only where there is something else than integers among all of them.
@safe
struct MisfitValues: ~Copyable {
    struct Misfit {
        let group: RecordPlace
        let value: String
        let offset: Int64
    }

    /// Whether anything is aggregated that only numbers have.
    let isWanted: Bool
    private(set) var found: [Misfit] = []

    /// The offset of the record whose first pair has this index; ``unset``, or ``unknown`` from there on.
    private let offsets: UnsafeMutablePointer<Int64>
    private var current = Self.unknown
    private var leftCount = Self.lookedAtLimit
    private var arena = Arena(limitBytes: 1 << 20)

    private static let unset = Int64.min
    private static let unknown: Int64 = -1

    /// Pairs that may wait when a record begins.
    private static let indexLimit = 128

    /// Values that are noted: where text is meant to be compared there are many more.
    private static let lookedAtLimit = 1_024
    private static let shownBytes = 80

    init(columns: [IntegerColumn]) {
        self.isWanted = columns.contains { $0 != .count }
        unsafe self.offsets = .allocate(capacity: Self.indexLimit)
        unsafe self.offsets.initialize(repeating: Self.unset, count: Self.indexLimit)
    }

    deinit {
        unsafe self.offsets.deallocate()
    }

    /// A record begins whose first pair will have this index.
    @inline(__always)
    mutating func begin(at offset: Int64, index: Int) {
        self.current = offset
        if index < Self.indexLimit { unsafe self.offsets[index] = offset }
    }

    /// Pairs from this index on come from anywhere.
    mutating func end(index: Int) { self.begin(at: Self.unknown, index: index) }

    /// The pairs are gone; what the current record emits next is the first.
    mutating func forgetPairs() {
        unsafe self.offsets.update(repeating: Self.unset, count: Self.indexLimit)
        unsafe self.offsets[0] = self.current
    }

    /// Notes those of the pairs whose value is no number.
    mutating func note(_ pairs: borrowing PairBuffer) {
        for index in 0..<pairs.count where unsafe !pairs.values[index].isNumber {
            guard self.leftCount > 0 else { return }
            self.leftCount -= 1
            guard let offset = self.offset(ofPair: index) else { continue }
            self.arena.reset()
            guard let key = try? pairs.key(index, in: &self.arena) else { continue }
            let value = pairs.inlineText(unsafe pairs.values[index])
            self.found.append(Misfit(group: ReduceEmitter.place(key), value: Self.text(of: value), offset: offset))
        }
    }

    private func offset(ofPair index: Int) -> Int64? {
        var index = min(index, Self.indexLimit - 1)
        while index > 0, unsafe self.offsets[index] == Self.unset { index -= 1 }
        let offset = unsafe self.offsets[index]
        return offset < 0 ? nil : offset
    }

    /// Collections are named by their type: they lie elsewhere.
    private static func text(of value: Value) -> String {
        switch value.tag {
        case .nil: "nil"
        case .boolean: value.isTruthy ? "true" : "false"
        case .string where value.text.count > Self.shownBytes:
            "\"\(value.text.slice(0, Self.shownBytes).string)…\""
        case .string: "\"\(value.text.string)\""
        default: value.tag.typeName
        }
    }
}
