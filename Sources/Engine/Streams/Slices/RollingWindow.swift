internal import FluentSyntax
internal import JobPlan
internal import Pieces

/// The per-key aggregates of a sliding window, maintained incrementally as slices enter and leave it.
///
/// The cost of a window therefore depends on the size of those slices, not on the size of the window. Counts, integer
/// sums and distinct counts can be subtracted. A key's other states are merged when the window fires, from its
/// slices or, in a long window, from the ``SuffixStates``.
///
/// | column   | words of a key                                                             |
/// | -------- | -------------------------------------------------------------------------- |
/// | –        | number of slice tables that contain the key                                |
/// | counter  | number of records                                                          |
/// | number   | sum, low and high, number of values, number of tables with non-integer sum |
/// | distinct | number of values, number of the key                                        |
/// | gaps     | number of slice tables in which the key has a gap                          |
@safe
struct RollingWindow: ~Copyable {
    private enum Part {
        case counter(Int)
        case sum(Int)
        case distinct(Int, set: Int)
        case gaps(Int)
        /// A state that is not maintained incrementally, and is instead merged from the slices when the window fires.
        case gathered
    }

    private let layout: WindowLayout
    private let parts: [Part]

    /// The offset of each part's state in a slice table.
    private let offsets: [Int]
    private let wordCount: Int

    /// The columns whose states may have to be merged from the slices.
    let gatheredColumns: [WindowLayout.Column]
    private var short: KeyTable
    private var long: KeyTable
    private var store = ByteStore(firstChunkBytes: 4 << 10)

    /// One occurrence table for each distinct-count aggregate.
    ///
    /// The tables are accessed through a pointer to avoid reference counting and exclusivity checks.
    private let occurrences: UnsafeMutablePointer<OccurrenceTable>
    private var keyNumbers: UInt64 = 0
    private var liveCount = 0

    /// The tables of the slices in the window, oldest first.
    ///
    /// Expired slices remain until the window advances.
    private var entered: ArraySlice<SlicedWindows.KeptSlice> = []
    private var leftCount: Int = 0
    private(set) var suffixes: SuffixStates?
    private var mayHaveSuffixes: Bool

    /// The number of tables from which ``suffixes`` are faster than merging all of them.
    private static let suffixTablesLeast: Int = 24

    /// The distinct values of the entering or leaving slice that are queued while their table entries are prefetched.
    private var waiting = WaitingEntries<WaitingValue>()
    private var moving = (start: Int64(0), isEntering: true)

    @safe
    private struct WaitingValue {
        let value: KeyWords
        let set: Int
        let words: UnsafeMutablePointer<UInt64>
    }

    init(_ layout: WindowLayout) {
        self.layout = layout
        var parts: [Part] = []
        var offset = 1
        for column in layout.columns {
            switch column.storage {
            case .counter:
                parts.append(.counter(offset))
                offset += 1
            case .number where column.aggregate.function == .sum || column.aggregate.function == .mean:
                parts.append(.sum(offset))
                offset += 4
            case .distinct(let set):
                parts.append(.distinct(offset, set: set))
                offset += 2
            case .gaps:
                parts.append(.gaps(offset))
                offset += 1
            case .number, .ordered, .chain, .ranked, .log, .sketch, .span:
                parts.append(.gathered)
            }
        }
        self.parts = parts
        // A list of all values is as long as the window anyway.
        self.mayHaveSuffixes = !layout.columns.contains { if case .chain = $0.storage { true } else { false } }
        self.offsets = layout.columns.map(\.offset)
        self.gatheredColumns = zip(layout.columns, parts).compactMap { column, part in
            switch part {
            case .counter, .distinct: nil
            case .sum, .gaps, .gathered: column
            }
        }
        self.wordCount = offset
        self.short = KeyTable(payloadWordCount: offset, hasAddress: false, slotCount: 64)
        self.long = KeyTable(payloadWordCount: offset, hasAddress: true, slotCount: 64)
        unsafe self.occurrences = .allocate(capacity: layout.distinctCount)
        for set in 0..<layout.distinctCount { unsafe (self.occurrences + set).initialize(to: OccurrenceTable()) }
    }

    deinit {
        unsafe self.occurrences.deinitialize(count: self.layout.distinctCount)
        unsafe self.occurrences.deallocate()
    }

    var bytes: Int {
        let own: Int = self.short.bytes + self.long.bytes + self.store.usedBytes + (self.suffixes?.bytes ?? 0)
        return (0..<self.layout.distinctCount).reduce(own) {
            unsafe $0 + self.occurrences[$1].bytes
        }
    }

    /// Clears the window, so that the next window is rebuilt from all of its slices.
    mutating func reset() { self = RollingWindow(self.layout) }

    /// Returns whether the window has already advanced to or past the slice with the given start.
    ///
    /// Adding or changing such a slice invalidates the window.
    func hasPassed(_ start: Int64) -> Bool { self.entered.last.map { start <= $0.start } ?? false }

    /// Removes the slices that start before the given time.
    mutating func leaveAll(before first: Int64) {
        while let oldest = self.entered.first, oldest.start < first {
            self.leave(oldest.box, start: oldest.start)
            self.entered.removeFirst()
            self.leftCount += 1
        }
        // A slice of an array retains the elements that have been removed from it.
        guard self.leftCount > self.entered.count / 32 else { return }
        (self.entered, self.leftCount) = (ArraySlice(Array(self.entered)), 0)
    }

    /// Brings ``suffixes`` up to date with the slices in the window.
    mutating func updateSuffixes() {
        if let suffixes = self.suffixes, self.entered.first?.start ?? .max <= suffixes.boundary {
            return suffixes.add(self.entered)
        }
        self.suffixes = nil
        guard self.mayHaveSuffixes, self.entered.count >= Self.suffixTablesLeast else { return }
        self.suffixes = SuffixStates(self.entered, self.layout, columns: self.gatheredColumns)
        self.mayHaveSuffixes = self.suffixes != nil
    }

    /// The start of the newest slice in the window.
    var newest: Int64 { self.entered.last?.start ?? .min }

    /// Adds a slice's tables to the window.
    ///
    /// The slice must start after ``newest``.
    ///
    /// The tables must not change while they are in the window.
    mutating func enter(_ tables: [SlicedWindows.KeptSlice]) {
        for table in tables { self.enter(table.box, start: table.start) }
        self.entered += tables
    }

    /// The number of keys in the window.
    var keyCount: Int { self.liveCount }

    /// Whether most slots belong to keys that have left the window, so that the table should be rebuilt.
    var isSparse: Bool { self.short.count + self.long.count > 2 * self.liveCount + 1_024 }

    private mutating func words(of row: KeyedRow) -> UnsafeMutablePointer<UInt64> {
        guard let longKey = unsafe row.longKey else {
            if self.short.isAboutToGrow { self.takeWaiting() }
            return unsafe self.short.payload(of: row.key)
        }
        if self.long.isAboutToGrow { self.takeWaiting() }
        let slot = unsafe self.long.longSlot(of: row.key, bytes: longKey)
        if unsafe slot[2] == 0 {
            unsafe slot[2] = UInt64(UInt(bitPattern: self.store.store(longKey, count: row.key.count)))
        }
        return unsafe slot + 3
    }

    private mutating func enter(_ box: SliceBox, start: Int64) {
        self.moving = (start, true)
        let sets = box.table.distincts
        // Prefetching stale slot addresses after the table has grown is harmless.
        let slots = self.short.view
        box.table.forEachRowFetched(withBytes: false, ahead: { slots.prefetch($0.slotHash) }) { row in
            let words = unsafe self.words(of: row)
            if unsafe words[0] == 0 { self.liveCount += 1 }
            unsafe words[0] += 1
            unsafe self.move(row, of: sets, words, sign: 1)
        }
        self.takeWaiting()
    }

    private mutating func leave(_ box: SliceBox, start: Int64) {
        self.moving = (start, false)
        let sets = box.table.distincts
        let slots = self.short.view
        box.table.forEachRowFetched(withBytes: false, ahead: { slots.prefetch($0.slotHash) }) { row in
            let words = unsafe self.words(of: row)
            unsafe words[0] -= 1
            if unsafe words[0] == 0 { self.liveCount -= 1 }
            unsafe self.move(row, of: sets, words, sign: -1)
        }
        self.takeWaiting()
    }

    /// Adds one slice's states for a key to the window's totals, or subtracts them, depending on `sign`.
    private mutating func move(
        _ row: KeyedRow,
        of sets: [DistinctSet],
        _ words: UnsafeMutablePointer<UInt64>,
        sign: Int64
    ) {
        let states = unsafe row.payload.assumingMemoryBound(to: UInt64.self)
        for index in self.parts.indices {
            let from = unsafe states + self.offsets[index]
            switch self.parts[index] {
            case .counter(let offset): unsafe words[offset] &+= UInt64(bitPattern: sign) &* from[0]
            case .sum(let offset): unsafe Self.add(from, to: words + offset, sign: sign)
            case .distinct(let offset, let set):
                unsafe self.move(sets[set], from: from[2], to: words + offset, set: set)
            case .gaps(let offset): if unsafe from[0] != 0 { unsafe words[offset] &+= UInt64(bitPattern: sign) }
            case .gathered: continue
            }
        }
    }

    private mutating func move(
        _ values: DistinctSet,
        from newest: UInt64,
        to words: UnsafeMutablePointer<UInt64>,
        set: Int
    ) {
        if unsafe words[1] == 0 {
            self.keyNumbers += 1
            unsafe words[1] = self.keyNumbers
        }
        values.forEachKey(from: newest) { value in
            unsafe self.occurrences[set].prefetch(value, key: words[1])
            if self.waiting.append(unsafe WaitingValue(value: value, set: set, words: words)) { self.takeWaiting() }
        }
    }

    /// Processes the queued values, whose entries have been prefetched.
    private mutating func takeWaiting() {
        let (start, isEntering) = self.moving
        let tables = unsafe self.occurrences
        self.waiting.removeAll { entry in
            let words = unsafe entry.words
            if isEntering {
                if unsafe tables[entry.set].enter(entry.value, key: words[1], slice: start) { unsafe words[0] += 1 }
            } else {
                if unsafe tables[entry.set].leave(entry.value, key: words[1], slice: start) { unsafe words[0] -= 1 }
            }
        }
    }

    private static func add(_ from: UnsafePointer<UInt64>, to words: UnsafeMutablePointer<UInt64>, sign: Int64) {
        if unsafe from[2] != 0 {
            unsafe words[3] = UInt64(bitPattern: Int64(bitPattern: words[3]) &+ sign)
            return
        }
        let sum = unsafe Self.sum(words) &+ Int128(sign) &* Int128(Int64(bitPattern: from[0]))
        unsafe words[0] = UInt64(truncatingIfNeeded: sum)
        unsafe words[1] = UInt64(truncatingIfNeeded: sum >> 64)
        unsafe words[2] = UInt64(bitPattern: Int64(bitPattern: words[2]) &+ sign &* Int64(bitPattern: from[1]))
    }

    private static func sum(_ words: UnsafePointer<UInt64>) -> Int128 {
        unsafe Int128(Int64(bitPattern: words[1])) << 64 | Int128(words[0])
    }

    // MARK: Firing

    /// The location of each column's result within a key's state, or nil if any result is not an integer.
    var wholeNumbers: [WholeNumber]? {
        var numbers: [WholeNumber] = []
        for (column, part) in zip(self.layout.columns, self.parts) {
            switch part {
            case .counter(let offset), .distinct(let offset, _): numbers.append(.word(offset))
            case .sum(let offset) where column.aggregate.function == .sum: numbers.append(.rollingSum(offset))
            case .gaps: continue
            case .sum, .gathered: return nil
            }
        }
        return numbers
    }

    /// The offset of the word that is zero if a key has no gaps, or nil if no key can have any.
    var gapOffset: Int? { if case .gaps(let offset)? = self.parts.last { offset } else { nil } }

    /// Returns the next key in the window, or nil at the end of the iteration.
    func next(_ cursor: inout TableCursor) -> KeyedRow? {
        while let words = unsafe self.short.nextUsed(&cursor.shortSlot) {
            guard unsafe words[2] > 0 else { continue }
            let key = unsafe KeyWords(a: words[0], b: words[1])
            return unsafe KeyedRow(key: key, longKey: nil, payload: UnsafeRawPointer(words + 2))
        }
        while let words = unsafe self.long.nextUsed(&cursor.longSlot) {
            guard unsafe words[3] > 0 else { continue }
            let key = unsafe KeyWords(a: words[0], b: words[1])
            let longKey = unsafe UnsafeRawPointer(bitPattern: UInt(words[2]))
            return unsafe KeyedRow(key: key, longKey: longKey, payload: UnsafeRawPointer(words + 3))
        }
        return nil
    }

    /// Computes the results of a key that ``next(_:)`` returned.
    ///
    /// `gather` merges the key's states from the slices.
    ///
    /// - Returns: The merged table, if one was needed. Results may point into it, so the caller must keep it alive.
    func results(
        of row: KeyedRow,
        in arena: inout Arena,
        into arguments: inout [Value],
        gather: () -> SliceBox
    ) throws(EvaluationError) -> SliceBox? {
        let words = unsafe row.payload.assumingMemoryBound(to: UInt64.self)
        var gathered: SliceBox?
        var gaps: UInt64 = 0
        if let offset = self.gapOffset, unsafe words[offset] != 0, let column = self.layout.gaps {
            let box = gather()
            (gathered, gaps) = (box, unsafe box.table.states(of: row.key, longKey: row.longKey)[column.offset])
        }
        for (column, part) in zip(self.layout.columns, self.parts) {
            switch part {
            case .gaps: continue
            case _ where gaps != 0 && gaps & AggregateChange.gap(of: arguments.count) != 0:
                arguments.append(.nil)
                continue
            case .counter(let offset), .distinct(let offset, _):
                arguments.append(unsafe Value(Int64(bitPattern: words[offset])))
                continue
            case .sum(let offset):
                if unsafe words[offset + 3] == 0 {
                    arguments.append(try unsafe Self.number(words + offset, column))
                    continue
                }
            case .gathered: break
            }
            let box = gathered ?? gather()
            gathered = box
            let states = unsafe box.table.states(of: row.key, longKey: row.longKey)
            arguments.append(try unsafe box.table.result(of: column, states, in: &arena))
        }
        return gathered
    }

    private static func number(
        _ words: UnsafePointer<UInt64>,
        _ column: WindowLayout.Column
    ) throws(EvaluationError) -> Value {
        let sum = unsafe Self.sum(words)
        if column.aggregate.function == .mean {
            let count = unsafe Int64(bitPattern: words[2])
            return count == 0 ? .nil : Value(Double(sum) / Double(count))
        }
        guard let whole = Int64(exactly: sum) else {
            throw EvaluationError(.integerOverflow(operation: "sum"), at: column.aggregate.range)
        }
        return Value(whole)
    }
}
