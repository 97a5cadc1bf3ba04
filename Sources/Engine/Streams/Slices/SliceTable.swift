internal import JobPlan

/// A hash table that maps each key in one time slice or window to its aggregate states, as laid out by
/// ``WindowLayout``.
///
/// The table owns all of its memory, so a slice can be freed as a whole once its windows have closed.
@safe
struct SliceTable: ~Copyable {
    let layout: WindowLayout
    var short: KeyTable
    var long: KeyTable
    var store = ByteStore(firstChunkBytes: 256)
    let distincts: [DistinctSet]

    /// The counter for the numeric IDs that identify keys in the distinct-value sets.
    private var keyNumbers: UInt64 = 0

    /// Creates an empty table.
    ///
    /// - Parameters:
    ///   - layout: The layout of a key's states.
    ///   - expectation: The expected number of keys and values, for which space is preallocated.
    ///   - isShipped: Whether the states will be merged into another table before they are read, which allows duplicate
    ///     values.
    init(_ layout: WindowLayout, expectation: TableExpectation = TableExpectation(), isShipped: Bool = false) {
        self.layout = layout
        let slotCount = Self.slotCount(for: expectation.shortKeyCount)
        self.short = KeyTable(
            payloadWordCount: layout.wordCount,
            hasAddress: false,
            slotCount: slotCount,
            isDense: true
        )
        self.long = KeyTable(
            payloadWordCount: layout.wordCount,
            hasAddress: true,
            slotCount: Self.longSlotCountInitial,
            isDense: true
        )
        self.distincts = (0..<layout.distinctCount).map { index in
            DistinctSet(
                expecting: index < expectation.valueCounts.count ? expectation.valueCounts[index] : 0,
                keepsRepeats: isShipped && expectation.keepsRepeats(index)
            )
        }
    }

    /// The initial slot counts.
    ///
    /// They are low because there are many slices, which are often small and rarely have long keys.
    private static let slotCountInitial = 4
    private static let longSlotCountInitial = 2

    /// The maximum number of slots to preallocate.
    ///
    /// Beyond this limit, the table grows on demand.
    private static let slotCountExpected = 1 << 20

    /// Returns the slot count for the expected number of keys, with headroom so that a few extra keys do not force a
    /// resize.
    private static func slotCount(for keyCount: Int) -> Int {
        let count = KeyTable.denseSlotCount(forKeys: keyCount + keyCount / 16, least: Self.slotCountInitial)
        return min(count, Self.slotCountExpected)
    }

    /// Whether the table is guaranteed to have no duplicate values.
    var isComplete: Bool { !self.distincts.contains(where: \.keepsRepeats) }

    var keyCount: Int { self.short.count + self.long.count }

    /// The approximate memory use in bytes, including the table's own overhead.
    var bytes: Int {
        let slots = self.short.bytes + self.long.bytes
        return Self.ownBytes + slots + self.store.usedBytes + self.distincts.reduce(0) { $0 + $1.bytes }
    }

    private static let ownBytes = 256

    /// Returns the states of a key, zeroed if the key is new.
    ///
    /// The pointer is valid until the next key is added.
    @inline(__always)
    mutating func states(of key: KeyWords, longKey: UnsafeRawPointer?) -> UnsafeMutablePointer<UInt64> {
        guard let longKey = unsafe longKey else { return unsafe self.short.payload(of: key) }
        return unsafe self.longStates(of: key, longKey)
    }

    /// Returns whether adding a key may move the states of other keys.
    @inline(__always)
    func mayMoveStates(forLongKey isLong: Bool) -> Bool {
        isLong ? self.long.isAboutToGrow : self.short.isAboutToGrow
    }

    private mutating func longStates(of key: KeyWords, _ longKey: UnsafeRawPointer) -> UnsafeMutablePointer<UInt64> {
        let words = unsafe self.long.longSlot(of: key, bytes: longKey)
        if unsafe words[2] == 0 {
            unsafe words[2] = UInt64(UInt(bitPattern: self.store.store(longKey, count: key.count)))
        }
        return unsafe words + 3
    }

    /// Returns the states of a key, or nil if it is absent.
    func existingStates(of key: KeyWords, longKey: UnsafeRawPointer?) -> UnsafeMutablePointer<UInt64>? {
        guard let longKey = unsafe longKey else { return unsafe self.short.existingPayload(of: key) }
        return unsafe self.long.existingPayload(of: key, longKey: longKey)
    }

    /// Reserves capacity for additional short and long keys.
    mutating func reserve(short: Int, long: Int) {
        if short > 0 { self.short.reserve(short) }
        if long > 0 { self.long.reserve(long) }
    }

    /// Returns the size in bytes of the slots for `count` keys.
    static func bytes(forKeys count: Int, of layout: WindowLayout) -> Int {
        let slotBytes = 16 + 8 * layout.wordCount
        return KeyTable.denseSlotCount(forKeys: count, least: Self.slotCountInitial) * slotBytes
    }

    /// Calls `body` with every key and its states.
    func forEachRow<Failure: Error>(_ body: (KeyedRow) throws(Failure) -> Void) throws(Failure) {
        try Aggregation.forEachRow(short: self.short, long: self.long, body)
    }

    // MARK: Adding values

    /// Adds the value of one column of a record.
    mutating func add(
        _ value: Value,
        _ encoding: Bytes?,
        time: Int64,
        to states: UnsafeMutablePointer<UInt64>,
        column: WindowLayout.Column
    ) {
        let words = unsafe states + column.offset
        switch column.storage {
        case .counter:
            if column.aggregate.column == nil || !Self.isSkipped(value, column) { unsafe words[0] &+= 1 }
        case .number:
            guard !Self.isSkipped(value, column) else { return }
            unsafe self.addNumber(value, encoding, to: words, column)
        case .ordered(let takesLast):
            guard !Self.isSkipped(value, column) else { return }
            unsafe self.addOrdered(value, encoding, time: time, to: words, takesLast: takesLast)
        case .chain:
            guard !Self.isSkipped(value, column) else { return }
            let kept: Int64? = self.layout.collectsTimes && column.aggregate.function == .collect ? time : nil
            self.withEncoding(value, encoding) { table, bytes in unsafe table.append(bytes, time: kept, to: words) }
        case .ranked(let limit):
            guard !Self.isSkipped(value, column) else { return }
            unsafe self.addRanked(value, encoding, to: words, limit: limit)
        case .log(let number):
            guard !Self.isSkipped(value, column) else { return }
            self.withEncoding(value, encoding) { table, bytes in
                unsafe table.log(.value, bytes, in: words, accumulator: number)
            }
        case .gaps: return
        case .span: unsafe Self.addSpan(from: time, to: time, to: words)
        case .distinct(let number):
            guard !Self.isSkipped(value, column) else { return }
            unsafe self.addDistinct(value, encoding, to: words, set: self.distincts[number])
        case .sketch:
            guard !Self.isSkipped(value, column) else { return }
            Self.withKey(value, encoding) { key, bytes in
                unsafe self.addToSketch(hash: ValueSketch.hash(key, bytes), words)
            }
        }
    }

    @inline(__always)
    private static func isSkipped(_ value: Value, _ column: WindowLayout.Column) -> Bool {
        column.aggregate.skipsNil && value.rawTag == Value.Tag.nil.rawValue
    }

    /// Returns a copy of the value whose string contents point into `encoding`, just after the tag byte.
    private static func inline(_ value: Value, _ encoding: Bytes?) -> Value {
        guard let encoding, value.isStringOrLongInteger else { return value }
        return Value(value.tag, text: encoding.slice(1, encoding.count))
    }

    @inline(__always)
    private mutating func addNumber(
        _ value: Value,
        _ encoding: Bytes?,
        to words: UnsafeMutablePointer<UInt64>,
        _ column: WindowLayout.Column
    ) {
        if value.has(.integer), unsafe words[2] == 0, unsafe Self.addInteger(value.integer, to: words, column) {
            return
        }
        let state = unsafe self.wideState(of: words, column)
        unsafe state.pointee.add(Self.inline(value, encoding))
        unsafe self.keepTexts(of: &state.pointee)
    }

    /// Adds an integer, or returns false without changing anything if the sum overflows.
    @inline(__always)
    private static func addInteger(
        _ value: Int64,
        to words: UnsafeMutablePointer<UInt64>,
        _ column: WindowLayout.Column
    ) -> Bool {
        let held = unsafe Int64(bitPattern: words[0])
        switch column.aggregate.function {
        case .min:
            if unsafe words[1] == 0 || value < held { unsafe words[0] = UInt64(bitPattern: value) }
        case .max:
            if unsafe words[1] == 0 || value > held { unsafe words[0] = UInt64(bitPattern: value) }
        default:
            let (sum, overflows) = held.addingReportingOverflow(value)
            if overflows { return false }
            unsafe words[0] = UInt64(bitPattern: sum)
        }
        unsafe words[1] &+= 1
        return true
    }

    /// Merges an aggregate state from another table or subtask, copying any strings that it references.
    mutating func mergeWide(
        _ other: AggregateState,
        into words: UnsafeMutablePointer<UInt64>,
        _ column: WindowLayout.Column
    ) {
        let state = unsafe self.wideState(of: words, column)
        unsafe state.pointee.merge(other)
        unsafe self.keepTexts(of: &state.pointee)
    }

    /// Returns the full state of a number column, creating it from the compact integer state if necessary.
    private mutating func wideState(
        of words: UnsafeMutablePointer<UInt64>,
        _ column: WindowLayout.Column
    ) -> UnsafeMutablePointer<AggregateState> {
        if let state = unsafe Self.wideState(words) { return unsafe state }
        let address = unsafe self.store.reserve(MemoryLayout<AggregateState>.size, alignment: ByteStore.lineBytes)
        unsafe address.storeBytes(of: Self.narrowState(words, column), as: AggregateState.self)
        unsafe words[2] = UInt64(UInt(bitPattern: address))
        return unsafe address.assumingMemoryBound(to: AggregateState.self)
    }

    private static func wideState(_ words: UnsafePointer<UInt64>) -> UnsafeMutablePointer<AggregateState>? {
        unsafe UnsafeMutablePointer(bitPattern: UInt(words[2]))
    }

    /// Converts a compact integer state to a full state.
    private static func narrowState(
        _ words: UnsafePointer<UInt64>,
        _ column: WindowLayout.Column
    ) -> AggregateState {
        var state = AggregateState()
        let count = unsafe Int64(bitPattern: words[1])
        guard count > 0 else { return state }
        let held = unsafe Int64(bitPattern: words[0])
        switch column.aggregate.function {
        case .min, .max: state.add(sum: 0, count: count, minimum: held, maximum: held)
        default: state.add(sum: held, count: count, minimum: nil, maximum: nil)
        }
        return state
    }

    /// Returns a numeric column's full aggregate state, whether it is stored in compact or full form.
    ///
    /// Any strings that it references are still owned by the table.
    static func numberState(_ words: UnsafePointer<UInt64>, _ column: WindowLayout.Column) -> AggregateState {
        unsafe Self.wideState(words)?.pointee ?? Self.narrowState(words, column)
    }

    /// Copies the state's minimum and maximum strings into this table's storage, unless they are already there.
    private mutating func keepTexts(of state: inout AggregateState) {
        let minimum = self.kept(state.minimumText)
        let maximum = self.kept(state.maximumText)
        if minimum != nil || maximum != nil { state.moveTexts(minimum: minimum, maximum: maximum) }
    }

    private mutating func kept(_ text: Bytes?) -> Bytes? {
        guard let text, unsafe !self.store.holds(UnsafeRawPointer(text.start)) else { return nil }
        let target = unsafe self.store.store(UnsafeRawPointer(text.start), count: text.count)
        return unsafe Bytes(start: UnsafePointer(target.assumingMemoryBound(to: UInt8.self)), count: text.count)
    }

    private mutating func addOrdered(
        _ value: Value,
        _ encoding: Bytes?,
        time: Int64,
        to words: UnsafeMutablePointer<UInt64>,
        takesLast: Bool
    ) {
        let held = unsafe Int64(bitPattern: words[0])
        if unsafe words[1] != 0 {
            // Among values with equal times, `first` keeps the earliest arrival and `last` keeps the latest.
            guard takesLast ? time >= held : time < held else { return }
        }
        self.withEncoding(value, encoding) { table, bytes in
            unsafe words[0] = UInt64(bitPattern: time)
            unsafe table.keep(bytes, in: words)
        }
    }

    /// Stores the value of a `first` or `last` aggregate as its length, capacity and encoding.
    ///
    /// The previous value's storage is reused if it is large enough, so that memory does not grow with every record.
    mutating func keep(_ encoding: Bytes, in words: UnsafeMutablePointer<UInt64>) {
        var node = unsafe UnsafeMutableRawPointer(bitPattern: UInt(words[1]))
        if let held = unsafe node, unsafe held.load(fromByteOffset: 4, as: UInt32.self) < encoding.count {
            unsafe node = nil
        }
        let target = unsafe node ?? self.store.reserve(8 + encoding.count)
        if unsafe node == nil { unsafe target.storeBytes(of: UInt32(encoding.count), toByteOffset: 4, as: UInt32.self) }
        unsafe target.storeBytes(of: UInt32(encoding.count), as: UInt32.self)
        unsafe (target + 8).copyMemory(from: encoding.start, byteCount: encoding.count)
        unsafe words[1] = UInt64(UInt(bitPattern: target))
    }

    /// Appends a value to a linked list.
    mutating func append(_ encoding: Bytes, time: Int64? = nil, to words: UnsafeMutablePointer<UInt64>) {
        let prefix: Int = time == nil ? 0 : CollectedValues.prefixBytes
        let node = unsafe self.store.reserve(16 + prefix + encoding.count)
        unsafe node.storeBytes(of: 0, as: UInt64.self)
        unsafe node.storeBytes(of: UInt64(prefix + encoding.count), toByteOffset: 8, as: UInt64.self)
        if let time {
            unsafe node.storeBytes(of: CollectedValues.mark, toByteOffset: 16, as: UInt8.self)
            unsafe node.storeBytes(of: time.littleEndian, toByteOffset: 17, as: Int64.self)
        }
        unsafe (node + 16 + prefix).copyMemory(from: encoding.start, byteCount: encoding.count)
        let address = UInt64(UInt(bitPattern: node))
        if unsafe words[0] == 0 {
            unsafe words[0] = address
        } else {
            unsafe UnsafeMutableRawPointer(bitPattern: UInt(words[1])).unsafelyUnwrapped
                .storeBytes(of: address, as: UInt64.self)
        }
        unsafe words[1] = address
        unsafe words[2] &+= 1
    }

    private mutating func addDistinct(
        _ value: Value,
        _ encoding: Bytes?,
        to words: UnsafeMutablePointer<UInt64>,
        set: DistinctSet
    ) {
        unsafe self.numberKey(of: words)
        Self.withKey(value, encoding) { key, bytes in
            if unsafe set.insert(key, bytes, key: words[1], newest: &words[2]) { unsafe words[0] &+= 1 }
        }
    }

    mutating func numberKey(of words: UnsafeMutablePointer<UInt64>) {
        guard unsafe words[1] == 0 else { return }
        self.keyNumbers += 1
        unsafe words[1] = self.keyNumbers
    }

    mutating func addToSketch(hash: UInt64, _ words: UnsafeMutablePointer<UInt64>) {
        unsafe ValueSketch.add(hash, to: self.sketch(words))
    }

    /// Returns the registers of a HyperLogLog sketch, allocating them if necessary.
    mutating func sketch(_ words: UnsafeMutablePointer<UInt64>) -> UnsafeMutablePointer<UInt8> {
        if let registers = unsafe UnsafeMutablePointer<UInt8>(bitPattern: UInt(words[0])) { return unsafe registers }
        let space = unsafe self.store.reserve(ValueSketch.registerCount, alignment: ByteStore.lineBytes)
        let registers = unsafe space.initializeMemory(as: UInt8.self, repeating: 0, count: ValueSketch.registerCount)
        unsafe words[0] = UInt64(UInt(bitPattern: space))
        return unsafe registers
    }

    /// Calls `body` with the encoding of a value.
    mutating func withEncoding(
        _ value: Value,
        _ encoding: Bytes?,
        _ body: (inout SliceTable, Bytes) -> Void
    ) {
        if let encoding { return body(&self, encoding) }
        var buffer = ByteBuffer(capacity: 16)
        // Only scalars have no encoding yet, and encoding a scalar cannot fail.
        try? ValueCodec.encode(value, into: &buffer)
        body(&self, buffer.bytes)
    }

    /// Calls `body` with the value's packed `KeyWords` form and with its text or canonical encoding.
    private static func withKey(_ value: Value, _ encoding: Bytes?, _ body: (KeyWords, Bytes) -> Void) {
        if let encoding, value.isTextKey {
            let text = encoding.slice(1, encoding.count)
            return body(unsafe KeyWords(text.start, count: text.count, isText: true), text)
        }
        var buffer = ByteBuffer(capacity: 32)
        if let encoding {
            Self.appendKey(value, encoding, to: &buffer)
        } else {
            // Only scalars have no encoding yet, and encoding a scalar cannot fail.
            try? ValueCodec.encodeKey(value, into: &buffer)
        }
        let bytes = buffer.bytes
        body(unsafe KeyWords(bytes.start, count: bytes.count, isText: false), bytes)
    }

    /// Appends the canonical form of an encoded value, in which equal values have equal bytes.
    private static func appendKey(_ value: Value, _ encoding: Bytes, to buffer: inout ByteBuffer) {
        guard value.has(.list) || value.has(.map) || value.has(.set) else { return buffer.append(encoding) }
        var arena = Arena(limitBytes: 64 << 20)
        do {
            let collection = try ValueCodec.decode(encoding, in: &arena, text: .borrowed)
            try ValueCodec.encodeKey(collection, into: &buffer)
        } catch {
            // The value is too large to canonicalise by sorting, so its raw encoding is compared instead.
            buffer.removeAll()
            buffer.append(encoding)
        }
    }
}

extension KeyTable {
    /// Returns the payload of a short key, or nil if it is absent.
    func existingPayload(of key: KeyWords) -> UnsafeMutablePointer<UInt64>? {
        var index = key.slotHash & self.mask
        while true {
            let words = unsafe self.slot(index).assumingMemoryBound(to: UInt64.self)
            if unsafe words[0] == key.a && words[1] == key.b { return unsafe words + 2 }
            if unsafe words[1] == 0 { return nil }
            index = (index &+ 1) & self.mask
        }
    }

    /// Returns the payload of a long key, or nil if it is absent.
    func existingPayload(of key: KeyWords, longKey: UnsafeRawPointer) -> UnsafeMutablePointer<UInt64>? {
        var index = key.slotHash & self.mask
        while true {
            let words = unsafe self.slot(index).assumingMemoryBound(to: UInt64.self)
            if unsafe words[1] == 0 { return nil }
            if unsafe words[0] == key.a && words[1] == key.b {
                let stored = unsafe UnsafeRawPointer(bitPattern: UInt(words[2])).unsafelyUnwrapped
                let mine = unsafe UnsafeRawBufferPointer(start: longKey, count: key.count)
                if unsafe mine.elementsEqual(UnsafeRawBufferPointer(start: stored, count: key.count)) {
                    return unsafe words + 3
                }
            }
            index = (index &+ 1) & self.mask
        }
    }
}
