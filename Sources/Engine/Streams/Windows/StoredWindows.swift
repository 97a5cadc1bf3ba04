internal import JobPlan
internal import WireFormat

/// The storage for per-key windows that no longer fit in memory.
///
/// Each key's windows are stored as that key's state in a ``TieredStateStore``.
///
/// While a key is being processed, its windows are loaded into a ``KeyedWindows`` that contains no other keys.
///
/// | bytes of a state | field, little-endian                                                       |
/// | ---------------- | -------------------------------------------------------------------------- |
/// | i64              | the due time of the key's first timer, or the maximum value if it has none |
/// | each window      | ``WindowMetadata``; u32 length, states; oldest first                        |
///
/// ## Call sequence
///
/// Call `load` or `nextDue`, then `save` for the same key, before working on another key.
///
/// Isolation: the same as that of the owning stage.
final class StoredWindows {
    private var store: TieredStateStore
    private var pieces = KeyedPieces()
    private let layout: WindowLayout

    /// The due time of the first timer of the currently loaded key.
    private var dueAt = StoredWindows.never
    private var state = ByteBuffer()

    /// A copy of the key that `nextDue` last returned.
    private var dueKey = ByteBuffer()

    /// The keys that have received data since the last periodic early firing, or nil if there is no such trigger.
    private var changedKeys: SliceBox?

    private static let never = Int64.max

    /// The due time of windows that fire only at the end of the input.
    private static let endOfInput = 4 * SliceGrid.timeLimit

    /// The buffer capacity in bytes that is retained for reuse.
    private static let bufferBytesLimit = 1 << 20

    init(_ spill: KeyedSpill, _ windows: StreamWindows) {
        self.store = TieredStateStore(expires: false, spill: spill)
        self.layout = windows.layout
        if windows.trigger.earlyMilliseconds != nil { self.changedKeys = SliceBox(Self.changedLayout) }
    }

    private static let changedLayout = WindowLayout([.records])

    var bytes: Int { self.store.bytes + (self.changedKeys?.table.bytes ?? 0) }
    var diskBytes: Int64 { self.store.diskBytes }
    var spills: StateSpills { self.store.spills }
    var keyCount: Int { self.store.keyCount }

    // MARK: Checkpoints

    /// Returns the state pieces that make up the given checkpoint, numbering new pieces from `firstIndex`.
    func freeze(_ checkpoint: Int64, firstIndex: Int) throws(EngineError) -> [StatePiece] {
        try self.spilling { store throws(SpillError) in
            try self.pieces.freeze(&store, checkpoint, firstIndex: firstIndex)
        }
    }

    func settle(_ checkpoint: Int64, isStored: Bool) { self.pieces.settle(checkpoint, isStored: isStored) }

    func noteStored(_ id: PieceID, keyCount: Int, restoredBytes: Int) throws(EngineError) {
        self.pieces.restoredBytes = restoredBytes
        try self.spilling { store throws(SpillError) in
            try self.pieces.noteStored(id, keyCount: keyCount, in: &store)
        }
    }

    /// Removes the windows of the given key.
    ///
    /// The key must not be currently loaded.
    func removeAll(of key: StateKey) throws(EngineError) {
        try self.spilling { store throws(SpillError) in
            try store.fetch(key)
            store.removeAll(of: key)
        }
    }

    func shrink() throws(EngineError) { try self.spilling { store throws(SpillError) in try store.shrink() } }

    private func spilling<Result>(
        _ body: (inout TieredStateStore) throws(SpillError) -> Result
    ) throws(EngineError) -> Result {
        do throws(SpillError) {
            return try body(&self.store)
        } catch {
            throw .spill(error)
        }
    }

    // MARK: One key

    /// Loads the windows of a key into `windows`, which must not contain any other key.
    func load(_ key: StateKey, into windows: inout KeyedWindows) throws(EngineError) {
        try self.spilling { store throws(SpillError) in try store.fetch(key) }
        self.dueAt = Self.never
        guard let state = self.store.state(of: key) else { return }
        do {
            self.dueAt = try Self.read(state.value, of: key, into: &windows)
        } catch {
            throw .corrupt("cannot decode the windows of a key: \(error)")
        }
    }

    /// Decodes a key's stored windows and adds them to `windows`.
    ///
    /// - Returns: The stored due time of the key's first timer.
    @discardableResult
    static func read(
        _ state: Bytes,
        of key: StateKey,
        into windows: inout KeyedWindows
    ) throws(ValueDecodingError) -> Int64 {
        var reader = StateReader(state)
        let dueAt = try reader.number(Int64.self)
        while reader.offset < state.count {
            let metadata = try WindowMetadata(&reader)
            try unsafe windows.restore(metadata, try reader.bytes(), of: key.words, longKey: key.longKey)
        }
        return dueAt
    }

    /// Stores the windows of a key and removes them from `windows`.
    func save(_ key: StateKey, from windows: inout KeyedWindows) throws(EngineError) {
        let numbers = unsafe windows.store.numbers(of: key.words, longKey: key.longKey)
        try self.write(numbers, of: key, &windows)
        for number in numbers { windows.store.remove(number) }
        windows.noteEmpty()
        try self.spilling { store throws(SpillError) in try store.relieve() }
    }

    private func write(_ numbers: [Int], of key: StateKey, _ windows: inout KeyedWindows) throws(EngineError) {
        // No records arrive after the end of the input, so nothing needs to be kept.
        guard !numbers.isEmpty, windows.watermark != WatermarkTracker.end else {
            return self.store.removeState(of: key)
        }
        let due = numbers.reduce(Self.never) { min($0, self.dueTime(of: windows.store[$1], windows)) }
        if due < self.dueAt {
            self.dueAt = due
            self.store.addTimer(at: due, of: key)
        }
        self.state.removeAll(capacityLimit: Self.bufferBytesLimit)
        self.state.append(littleEndian: self.dueAt)
        // The segments are linked newest first.
        for number in numbers.reversed() { windows.store.appendWindow(number, to: &self.state) }
        guard self.state.count <= ProcessLimits.stateBytes else { throw .spill(.windowsTooLarge(self.state.count)) }
        // These states never expire, so the write time is irrelevant.
        self.store.setState(of: key, to: self.state.bytes, writtenAt: 0)
        if numbers.contains(where: { windows.store[$0].freshCount > 0 }) { self.noteChanged(key) }
    }

    /// Returns the time at which a window must next be checked, assuming that no more records arrive.
    private func dueTime(of segment: SegmentStore.Segment, _ windows: borrowing KeyedWindows) -> Int64 {
        switch windows.kind {
        case .session:
            let end = segment.end - 1
            if segment.isFired { return end + windows.allowedLateness }
            // A window that late records have updated does not fire again until the watermark advances.
            return windows.watermark == WatermarkTracker.none ? end : max(end, windows.watermark + 1)
        case .global: return segment.isFired ? Self.never : Self.endOfInput
        case .count, .sliced: return Self.never
        }
    }

    // MARK: Many keys

    /// Moves the windows of all keys from `windows` into this store.
    func takeAll(of windows: inout KeyedWindows) throws(EngineError) {
        for number in windows.store.segments.indices where windows.store[number].isLive {
            let segment = windows.store[number]
            let longKey = unsafe UnsafeRawPointer(bitPattern: segment.longKey)
            let numbers = unsafe windows.store.numbers(of: segment.key, longKey: longKey)
            guard numbers.first == number else { continue }
            self.dueAt = Self.never
            try self.write(numbers, of: unsafe StateKey(segment.key, longKey: longKey), &windows)
            try self.spilling { store throws(SpillError) in try store.relieve() }
        }
        windows.forgetAll()
    }

    /// Loads the windows of the next key for which a window is due.
    ///
    /// - Returns: The key, which is valid until the next call, or nil if no window is due.
    func nextDue(into windows: inout KeyedWindows) throws(EngineError) -> StateKey? {
        let watermark = windows.watermark
        let timer = try self.spilling { store throws(SpillError) in try store.nextTimer(upTo: watermark) }
        guard let timer else { return nil }
        self.dueKey.removeAll(capacityLimit: Self.bufferBytesLimit)
        timer.key.appendBytes(to: &self.dueKey)
        let words = timer.key.words
        let key = unsafe StateKey(words, longKey: words.isLong ? UnsafeRawPointer(self.dueKey.bytes.start) : nil)
        self.store.removeTimer(timer)
        try self.load(key, into: &windows)
        if self.dueAt <= timer.time { self.dueAt = Self.never }
        return key
    }

    private func noteChanged(_ key: StateKey) {
        guard let keys = self.changedKeys else { return }
        _ = unsafe keys.table.states(of: key.words, longKey: key.longKey)
    }

    /// Returns the keys that have received data since the last call.
    func takeChangedKeys() -> SliceBox {
        let fresh = SliceBox(Self.changedLayout)
        guard let keys = self.changedKeys else { return fresh }
        self.changedKeys = fresh
        return keys
    }
}

extension SpillError {
    fileprivate static func windowsTooLarge(_ count: Int) -> SpillError {
        SpillError(
            .failed,
            "cannot spill windows to disk: the windows of one key take \(count >> 20) MiB, but the limit per key is "
                + "\(ProcessLimits.stateBytes >> 20) MiB; give the job more memory with --memory, or aggregate "
                + "instead of collecting values"
        )
    }
}
