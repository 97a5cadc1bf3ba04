internal import WireFormat

/// The firing counts of each key in one window.
///
/// | word | content                                                                                  |
/// | ---: | ---------------------------------------------------------------------------------------- |
/// |    0 | the number of times its window has fired, below two flags that are never stored          |
/// |    1 | the number of records or pre-aggregated rows since then, unless it counts late firings   |
///
/// A large table lists its changed keys, so that neither a checkpoint nor an early firing scans it.
final class PaneCounts {
    /// The number of keys at which a table starts to list its changes.
    private static let largeKeyCount = 4_096
    private static let changedFlag: UInt64 = 1 << 63
    private static let dueFlag: UInt64 = 1 << 62
    private static let countMask: UInt64 = (1 << 62) - 1

    let box: SliceBox
    var pieces = KeyedPieces()
    /// The keys that have changed since the last snapshot, or nil if they are not tracked.
    private var changed: [StateKey]?
    /// The keys that have been updated since the last walk, or nil if the next walk scans the table.
    private var due: [StateKey]?

    init(_ layout: WindowLayout) { self.box = SliceBox(layout) }

    var keyCount: Int { self.box.table.keyCount }

    /// Whether the table is large, which it then remains, because keys are never removed.
    var isLarge: Bool { self.keyCount >= Self.largeKeyCount }

    var bytes: Int {
        let listed: Int = (self.changed?.capacity ?? 0) + (self.due?.capacity ?? 0)
        return self.box.table.bytes + listed * MemoryLayout<StateKey>.stride
    }

    private var wordCount: Int { self.box.table.layout.wordCount }

    /// Increments a key's update count, and returns the number of updates since its window last fired.
    func note(_ key: KeyWords, longKey: UnsafeRawPointer?) -> Int64 {
        let states = unsafe self.box.table.states(of: key, longKey: longKey)
        unsafe Self.list(key, states, in: &self.changed, flag: Self.changedFlag)
        unsafe Self.list(key, states, in: &self.due, flag: Self.dueFlag)
        unsafe states[1] &+= 1
        return unsafe Int64(bitPattern: states[1])
    }

    /// Records that a key's window has fired and returns its total number of firings.
    func noteFired(_ key: KeyWords, longKey: UnsafeRawPointer?) -> Int64 {
        let states = unsafe self.states(of: StateKey(key, longKey: longKey))
        unsafe Self.list(key, states, in: &self.changed, flag: Self.changedFlag)
        unsafe states[0] &+= 1
        if self.wordCount > 1 { unsafe states[1] = 0 }
        return unsafe Int64(states[0] & Self.countMask)
    }

    /// Returns the next key of a walk, which includes all keys with updates, or nil at its end.
    func nextDue(_ cursor: inout TableCursor) -> KeyedRow? {
        guard self.due != nil else {
            if let row = self.box.table.next(&cursor) { return row }
            if self.isLarge { self.due = [] }
            return nil
        }
        guard let key = self.due?.popLast() else {
            // This frees the capacity that a burst of updates has needed.
            self.due = []
            return nil
        }
        let states = unsafe self.states(of: key)
        unsafe states[0] &= ~Self.dueFlag
        return unsafe KeyedRow(key: key.words, longKey: key.longKey, payload: UnsafeRawPointer(states))
    }

    /// Returns the counts of a key, and moves no slot if the key exists.
    private func states(of key: StateKey) -> UnsafeMutablePointer<UInt64> {
        if let known = unsafe self.box.table.existingStates(of: key.words, longKey: key.longKey) { return unsafe known }
        return unsafe self.box.table.states(of: key.words, longKey: key.longKey)
    }

    @inline(__always)
    private static func list(
        _ key: KeyWords,
        _ states: UnsafeMutablePointer<UInt64>,
        in keys: inout [StateKey]?,
        flag: UInt64
    ) {
        guard unsafe states[0] & flag == 0, keys != nil else { return }
        unsafe states[0] |= flag
        keys?.append(unsafe Self.storedKey(key, states))
    }

    /// Returns a key whose bytes belong to the table, which stores their address before the counts.
    private static func storedKey(_ key: KeyWords, _ states: UnsafeMutablePointer<UInt64>) -> StateKey {
        unsafe StateKey(key, longKey: key.isLong ? UnsafeRawPointer(bitPattern: UInt(states[-1])) : nil)
    }
}

/// The checkpoints of firing counts.
///
/// A chunk consists of ``magic``, ``version`` and rows in ``SnapshotFormat``, which replace those of earlier chunks.
extension PaneCounts: CheckpointedKeys {
    /// The bytes `WPAN` as a little-endian integer.
    static let magic: UInt32 = 0x4E41_5057
    static let version: UInt32 = 1
    private static let chunkBytes = 1 << 20
    /// The size of a row without its counts and the bytes of a long key.
    private static let rowBytes = 24
    /// The odd step between the slots that are written, because slot order would cluster in a table that is restored.
    private static let slotStep: UInt64 = 0x9E37_79B9_7F4A_7C15

    var encodedBytes: Int { self.keyCount * (Self.rowBytes + 8 * self.wordCount) + self.box.table.store.usedBytes }

    /// Appends the number of rows and all rows.
    func appendRows(to buffer: inout ByteBuffer) {
        buffer.append(littleEndian: UInt32(self.keyCount))
        var cursor = TableCursor()
        while let row = self.box.table.next(&cursor) {
            self.append(unsafe StateKey(row.key, longKey: row.longKey), to: &buffer)
        }
    }

    private func append(_ key: StateKey, to buffer: inout ByteBuffer) {
        let states = unsafe self.states(of: key)
        key.append(to: &buffer)
        buffer.append(littleEndian: UInt32(8 * self.wordCount))
        buffer.append(littleEndian: unsafe states[0] & Self.countMask)
        if self.wordCount > 1 { buffer.append(littleEndian: unsafe states[1]) }
    }

    /// Replaces the counts of a key.
    func restore(_ row: SnapshotRow) throws {
        var reader = StateReader(row.states)
        let states = unsafe self.box.table.states(of: row.key, longKey: row.longKey)
        for word in 0..<self.wordCount {
            let count = try reader.number(UInt64.self)
            guard count <= Self.countMask else { throw ValueDecodingError.impossible(offset: reader.offset) }
            unsafe states[word] = count
        }
        try reader.end()
    }

    func noteChanges() {
        for key in self.changed ?? [] { unsafe self.states(of: key)[0] &= ~Self.changedFlag }
        self.changed = []
    }

    func freeze() -> any FrozenState {
        self.noteChanges()
        return self.freezeStretch(.max, from: []).keys.content
    }

    func freezeChanges() -> FrozenChanges? {
        guard let changed = self.changed, changed.count <= self.keyCount / 2 else { return nil }
        self.noteChanges()
        var keys = changed.makeIterator()
        return self.encode(upTo: .max) { keys.next() }
    }

    /// Returns the next keys of a sweep, which starts again after the table has grown.
    func freezeStretch(_ byteCount: Int, from cursor: [UInt8]) -> FrozenStretch {
        let shortCount = Int(self.box.table.short.mask) + 1
        let slotCount = shortCount + Int(self.box.table.long.mask) + 1
        let generation = KeyEncoder.cursor(slotCount)
        var position = cursor.dropFirst(8).elementsEqual(generation) ? KeyEncoder.index(cursor) : 0
        let keys = self.encode(upTo: byteCount) {
            while position < slotCount {
                defer { position += 1 }
                if position < shortCount, let key = Self.key(at: position, of: self.box.table.short) { return key }
                if position >= shortCount, let key = Self.key(at: position, of: self.box.table.long) { return key }
            }
            return nil
        }
        return FrozenStretch(keys: keys, next: position < slotCount ? KeyEncoder.cursor(position) + generation : nil)
    }

    private static func key(at position: Int, of table: borrowing KeyTable) -> StateKey? {
        let slot: UInt64 = (UInt64(position) &* Self.slotStep) & table.mask
        let words = unsafe table.slot(slot).assumingMemoryBound(to: UInt64.self)
        let key = unsafe KeyWords(a: words[0], b: words[1])
        guard key.b != 0 else { return nil }
        return unsafe Self.storedKey(key, words + (key.isLong ? 3 : 2))
    }

    private func encode(upTo byteLimit: Int, _ next: () -> StateKey?) -> FrozenChanges {
        var chunks: [[UInt8]] = []
        var buffer = ByteBuffer()
        var (keyCount, byteCount) = (0, 0)
        while byteCount < byteLimit, let key = next() {
            let start = buffer.count
            if start == 0 {
                buffer.append(littleEndian: Self.magic)
                buffer.append(littleEndian: Self.version)
            }
            self.append(key, to: &buffer)
            keyCount += 1
            byteCount += buffer.count - start
            guard buffer.count >= Self.chunkBytes else { continue }
            chunks.append(buffer.bytes.array)
            buffer.removeAll()
        }
        if buffer.count > 0 { chunks.append(buffer.bytes.array) }
        return FrozenChanges(content: EncodedState(chunks), keyCount: keyCount, byteCount: byteCount)
    }
}
