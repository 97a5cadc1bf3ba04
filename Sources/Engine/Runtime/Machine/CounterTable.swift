internal import FluentSyntax
internal import JobPlan

/// The counters of one subtask.
///
/// The increments of a record or key are pending until it has succeeded, as its emitted pairs are.
struct CounterTable {
    private struct Entry {
        let hash: UInt64
        let name: [UInt8]
        var sum: Int128 = 0
        var pending: Int128 = 0
    }

    /// At most ``JobCounters/countLimit`` entries, of which those from `committedCount` on belong to the current record.
    private var entries: [Entry] = []
    private var committedCount: Int = 0

    /// The place at which the current record exceeded the number of counters.
    private var excess: SourceRange?

    /// The range of the entries that the current record has incremented.
    private var touched: Range<Int> = 0..<0

    /// Whether the current record needs ``commit()`` or ``rollBack()``.
    private(set) var hasPending: Bool = false

    var hasExcess: Bool { self.excess != nil }

    /// Performs `increment-counter`.
    mutating func increment(_ arguments: UnsafeBufferPointer<Value>, at range: SourceRange) throws(EvaluationError) {
        let name: Value = unsafe arguments[0]
        let amount: Value = unsafe arguments.count > 1 ? arguments[1] : Value(Int64(1))
        guard name.isTextKey, amount.has(.integer) else {
            throw EvaluationError(Self.mismatch(name: name, amount: amount), at: range)
        }
        let text: Bytes = name.text
        let hash: UInt64 = ValueCodec.hash(text)
        let known: Int? = self.entries.firstIndex { unsafe $0.hash == hash && $0.name.elementsEqual(text.buffer) }
        if known == nil { try self.addEntry(text, hash: hash, at: range) }
        self.hasPending = true
        guard self.excess == nil else { return }
        let index: Int = known ?? self.entries.count - 1
        self.entries[index].pending &+= Int128(amount.integer)
        let lower: Int = self.touched.isEmpty ? index : min(index, self.touched.lowerBound)
        self.touched = lower..<max(index + 1, self.touched.upperBound)
    }

    private static func mismatch(name: Value, amount: Value) -> EvaluationError.Code {
        let operation: String = Builtin.incrementJobCounter.name
        guard name.isTextKey else {
            return .typeMismatch(operation: operation, expected: "a keyword or a string", found: name.tag.typeName)
        }
        guard !amount.has(.longInteger) else {
            return .invalidArgument(operation: operation, reason: "the amount must fit in a 64-bit integer")
        }
        return .typeMismatch(operation: operation, expected: TypeName.integer, found: amount.tag.typeName)
    }

    private mutating func addEntry(_ name: Bytes, hash: UInt64, at range: SourceRange) throws(EvaluationError) {
        let limit: Int = JobCounters.nameBytesLimit
        guard (1...limit).contains(name.count), String(validating: name.array, as: UTF8.self) != nil else {
            let reason: String = "the name of a counter must be 1 to \(limit) bytes of UTF-8; use another name"
            throw EvaluationError(
                .invalidArgument(operation: Builtin.incrementJobCounter.name, reason: reason),
                at: range
            )
        }
        // Reports have `String` keys, for which all spellings of a character are equal.
        var composed = ByteBuffer()
        guard NormalizationForm.composed.append(name, to: &composed, bytesLimit: .max / 2),
            composed.bytes.array == name.array
        else {
            let reason: String = "the name of a counter must be in the form NFC; pass it through unicode-normalize"
            throw EvaluationError(
                .invalidArgument(operation: Builtin.incrementJobCounter.name, reason: reason),
                at: range
            )
        }
        // The record that exceeds the limit depends on the order of the input, so it must not be the one that fails.
        guard self.entries.count < JobCounters.countLimit else { return self.excess = range }
        self.entries.append(Entry(hash: hash, name: name.array))
    }

    /// Applies the increments of a record that has succeeded.
    ///
    /// An error must fail the job under every error policy.
    mutating func commit() throws(EvaluationError) {
        if let range = self.excess { throw EvaluationError(JobCounters.tooMany, at: range) }
        for index in self.touched { self.entries[index].sum &+= self.entries[index].pending }
        self.committedCount = self.entries.count
        self.rollBack()
    }

    /// Discards the pending increments, and the counters that only they have used.
    mutating func rollBack() {
        for index in self.touched { self.entries[index].pending = 0 }
        self.entries.removeLast(self.entries.count - self.committedCount)
        (self.touched, self.excess, self.hasPending) = (0..<0, nil, false)
    }

    /// Returns the sums since the previous call, which must be between two records.
    mutating func take() -> JobCounters {
        var counters: JobCounters = JobCounters()
        for entry in self.entries { counters.add(entry.sum, to: String(decoding: entry.name, as: UTF8.self)) }
        self = CounterTable()
        return counters
    }
}
