/// An input record that emitted a value of the wrong type for an aggregate.
///
/// The record is reported if the aggregation fails.
package struct MisfitRecord: Sendable {
    /// A location that identifies the key under which the value was emitted.
    package let group: RecordPlace

    /// The value in human-readable form.
    package let value: String
    package let place: RecordPlace

    /// The start of the record's first line, or an empty array if that is no longer available.
    package let line: [UInt8]
}

/// A tracker that finds the records which emitted non-numeric values to a numeric aggregate.
///
/// Pairs are aggregated in batches, after their records have been processed. The only per-record cost is storing the
/// index of the record's first pair. Pairs are examined only if some value is not an integer.
@safe
struct MisfitValues: ~Copyable {
    struct Misfit {
        let group: RecordPlace
        let value: String
        let offset: Int64
    }

    /// Whether any of the aggregates requires numbers.
    let isWanted: Bool
    private(set) var found: [Misfit] = []

    /// The input offset of each record, indexed by the buffer position of the record's first pair.
    ///
    /// An entry is ``unset`` if no record starts at that position, or ``unknown`` if the subsequent pairs cannot be
    /// attributed to a record.
    private let offsets: UnsafeMutablePointer<Int64>
    private var current = Self.unknown
    private var leftCount = Self.inspectionLimit
    private var arena = Arena(limitBytes: 1 << 20)

    private static let unset = Int64.min
    private static let unknown: Int64 = -1

    /// The maximum number of pairs that can be buffered when a record starts.
    private static let indexLimit = 128

    /// The maximum number of non-numeric values to record.
    ///
    /// Without a limit, a job that deliberately aggregates strings would record far too many.
    private static let inspectionLimit = 1_024
    private static let shownBytes = 80

    init(columns: [IntegerColumn]) {
        self.isWanted = columns.contains { $0 != .count }
        unsafe self.offsets = .allocate(capacity: Self.indexLimit)
        unsafe self.offsets.initialize(repeating: Self.unset, count: Self.indexLimit)
    }

    deinit {
        unsafe self.offsets.deallocate()
    }

    /// Starts a record whose first pair will have the given index.
    @inline(__always)
    mutating func begin(at offset: Int64, index: Int) {
        self.current = offset
        if index < Self.indexLimit { unsafe self.offsets[index] = offset }
    }

    /// Marks the emitted key-value pairs from the given index onwards as having no known input record.
    mutating func end(index: Int) { self.begin(at: Self.unknown, index: index) }

    /// Resets the offsets after the buffer was drained.
    ///
    /// The current record's next pair will have index 0.
    mutating func forgetPairs() {
        unsafe self.offsets.update(repeating: Self.unset, count: Self.indexLimit)
        unsafe self.offsets[0] = self.current
    }

    /// Records the pairs whose values are not numbers.
    mutating func note(_ pairs: borrowing PairBuffer) {
        for index in 0..<pairs.count where unsafe !pairs.values[index].isNumber && !pairs.values[index].has(.nil) {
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

    /// Formats a value for display.
    ///
    /// A collection is shown by its type name, because its contents are stored elsewhere.
    private static func text(of value: Value) -> String {
        switch value.tag {
        case .boolean: value.isTruthy ? "true" : "false"
        case .string where value.text.count > Self.shownBytes:
            "\"\(value.text.slice(0, Self.shownBytes).string)…\""
        case .string: "\"\(value.text.string)\""
        default: value.tag.typeName
        }
    }
}
