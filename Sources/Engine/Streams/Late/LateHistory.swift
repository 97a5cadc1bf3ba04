/// The closed windows or past records of one subtask, which are written once and read only for a late record.
///
/// Rows are appended to blocks by key group, so that closing a window causes no random writes. A result that has been
/// corrected is an *amendment*, which is stored under its key. The oldest entries are removed at the size limit.
///
/// | bytes of | fields                                                                                        |
/// | -------- | --------------------------------------------------------------------------------------------- |
/// | an entry | u8 class; then, ordered, i64 latest time, i64 sequence number or window end, i64 earliest time |
/// | a row    | i64 time, u32 length of the key, u32 length of the payload, the ``StateKey``, the payload     |
/// | a header | i64 each: fingerprint, sequence number, classes in use, earliest and latest forgotten time    |
///
/// The times of a block in class `c` differ by less than 4 to the power of `c`, which limits the blocks of a search.
///
/// Source: docs/decisions/0221-late-records-correct-their-results.md
@safe
package final class LateHistory {
    private struct OpenBlock: ~Copyable {
        var rows = ByteBuffer(capacity: 64)
        var earliest: Int64 = .max
        var latest: Int64 = .min
    }

    private struct Search {
        var group: Int = 0
        var times: ClosedRange<Int64> = 0...0
        /// The classes that remain to be scanned, and whether the scan of one is open.
        var classes: UInt64 = 0
        var isScanning: Bool = false
        var rows: StateReader?
    }

    private static let pieceName: String = "history"
    private static let blockBytesRange: ClosedRange<Int> = 512...(16 << 10)
    private static let entryBytes: Int = 25
    private static let amendmentClass: UInt8 = .max
    /// The size of an entry key, its timer and their headers.
    private static let overheadBytes: Int = 128
    private static let budgetBytesLimit: Int = 4 << 20

    private let makeStore: () -> any BlockStore
    private var store: any BlockStore
    private let bytesLimit: Int
    /// The size of a block, which is small enough for the oldest ones to cover a short time.
    private let blockBytes: Int
    /// A hash of the code that has produced the rows.
    private let fingerprint: Int64
    private let blocks: UnsafeMutablePointer<OpenBlock>
    private var sequence: Int64 = 0
    private var classes: UInt64 = 0
    /// An upper bound on the size of the store.
    private var storedBytes: Int = 0
    private var forgotten: (earliest: Int64, latest: Int64) = (.max, .min)
    private var search = Search()
    private var key = ByteBuffer()
    private var entry = ByteBuffer()

    package init(bytesLimit: Int, stateBytes: Int, fingerprint: Int64, _ make: @escaping BlockStoreFactory) {
        self.makeStore = { make(Self.pieceName, min(stateBytes / 8, Self.budgetBytesLimit)) }
        (self.store, self.bytesLimit, self.fingerprint) = (self.makeStore(), bytesLimit, fingerprint)
        let share: Int = bytesLimit / CompiledStream.keyGroupCount / 16
        self.blockBytes = min(max(share, Self.blockBytesRange.lowerBound), Self.blockBytesRange.upperBound)
        unsafe self.blocks = .allocate(capacity: CompiledStream.keyGroupCount)
        for group in 0..<CompiledStream.keyGroupCount { unsafe (self.blocks + group).initialize(to: OpenBlock()) }
    }

    deinit { unsafe self.blocks.deinitialize(count: CompiledStream.keyGroupCount).deallocate() }

    /// Returns whether a checkpoint's piece belongs to a history.
    package static func owns(piece: String) -> Bool { piece.hasPrefix(self.pieceName) }

    package var metrics: StoreMetrics { self.store.metrics }
    package func shrink() throws(EngineError) { do { try self.store.shrink() } catch { throw .spill(error) } }

    // MARK: Writing

    /// Appends a row, whose payload consists of the bytes that `write` appends.
    @inline(__always)
    func append(_ key: StateKey, time: Int64, _ write: (inout ByteBuffer) -> Void = { _ in }) throws(EngineError) {
        try self.append(hash: key.words.hash, time: time, key: { key.append(to: &$0) }, write)
    }

    package func append(_ key: BlockOwner, time: Int64, _ write: (inout ByteBuffer) -> Void) throws(EngineError) {
        try self.append(hash: key.hash, time: time, key: { $0.append(key.bytes) }, write)
    }

    @inline(__always)
    private func append(
        hash: UInt64,
        time: Int64,
        key: (inout ByteBuffer) -> Void,
        _ write: (inout ByteBuffer) -> Void
    ) throws(EngineError) {
        let group: Int = BlockOwner.group(of: hash)
        let block = unsafe self.blocks + group
        let start: Int = unsafe block.pointee.rows.count
        unsafe block.pointee.rows.append(littleEndian: time)
        unsafe block.pointee.rows.append(littleEndian: UInt64(0))
        unsafe key(&block.pointee.rows)
        let middle: Int = unsafe block.pointee.rows.count
        unsafe write(&block.pointee.rows)
        let end: Int = unsafe block.pointee.rows.count
        unsafe block.pointee.rows.replace(at: start + 8, littleEndian: UInt32(middle - start - 16))
        unsafe block.pointee.rows.replace(at: start + 12, littleEndian: UInt32(clamping: end - middle))
        unsafe block.pointee.earliest = min(block.pointee.earliest, time)
        unsafe block.pointee.latest = max(block.pointee.latest, time)
        if end >= self.blockBytes { try self.close(group) }
    }

    @inline(never)
    private func close(_ group: Int) throws(EngineError) {
        let block = unsafe self.blocks + group
        guard unsafe block.pointee.rows.count > 0 else { return }
        let times: ClosedRange<Int64> = unsafe block.pointee.earliest...block.pointee.latest
        let sizeClass: Int = (Int64.bitWidth - (times.upperBound &- times.lowerBound).leadingZeroBitCount + 1) / 2
        self.classes |= 1 << sizeClass
        self.sequence += 1
        let entry: Bytes = self.entry(UInt8(sizeClass), times, number: self.sequence)
        try self.put(BlockOwner(group: group), entry, unsafe block.pointee.rows.bytes)
        unsafe block.pointee.rows.removeAll(capacityLimit: 2 * self.blockBytes)
        unsafe (block.pointee.earliest, block.pointee.latest) = (.max, .min)
    }

    private func entry(_ sizeClass: UInt8, _ times: ClosedRange<Int64>, number: Int64) -> Bytes {
        self.entry.removeAll()
        self.entry.append(sizeClass)
        for field in [times.upperBound, number, times.lowerBound] { self.entry.append(ordered: field) }
        return self.entry.bytes
    }

    private func put(_ owner: BlockOwner, _ entry: Bytes, _ value: Bytes) throws(EngineError) {
        guard owner.bytes.count + entry.count + value.count < self.store.entryBytesLimit else {
            return self.forget(entry.ordered(at: 17)...entry.ordered(at: 1))
        }
        do throws(SpillError) {
            try self.store.put(owner, entry, value, time: entry.ordered(at: 1))
            self.storedBytes += 2 * owner.bytes.count + value.count + Self.overheadBytes
            guard self.storedBytes > self.bytesLimit else { return }
            self.storedBytes = self.store.measure()
            while self.storedBytes > self.bytesLimit - self.bytesLimit / 64, let old = try self.store.removeOldest() {
                guard old.entry.count == Self.entryBytes else { throw Self.damage }
                self.forget(old.entry.ordered(at: 17)...old.entry.ordered(at: 1))
                self.storedBytes -= 2 * old.owner.bytes.count + old.value.count + Self.overheadBytes
            }
        } catch {
            throw .spill(error)
        }
    }

    private static var damage: SpillError { SpillError(.corrupt, "the history of a stage has an invalid entry") }

    /// Records that rows with the given times may be missing.
    package func forget(_ times: ClosedRange<Int64>) {
        self.forgotten = (min(self.forgotten.earliest, times.lowerBound), max(self.forgotten.latest, times.upperBound))
    }

    package func hasForgotten(_ times: ClosedRange<Int64>) -> Bool {
        times.lowerBound <= self.forgotten.latest && times.upperBound >= self.forgotten.earliest
    }

    // MARK: Searching

    private func owner(_ key: StateKey) -> BlockOwner {
        self.key.removeAll()
        key.append(to: &self.key)
        return BlockOwner(bytes: self.key.bytes, hash: key.words.hash)
    }

    /// Starts a search for a key's rows, which ends with any call other than ``next()``.
    func find(_ key: StateKey, times: ClosedRange<Int64>) {
        self.startSearch(hash: self.owner(key).hash, times)
    }

    package func find(_ key: BlockOwner, times: ClosedRange<Int64>) {
        self.key.removeAll()
        self.key.append(key.bytes)
        self.startSearch(hash: key.hash, times)
    }

    private func startSearch(hash: UInt64, _ times: ClosedRange<Int64>) {
        let group: Int = BlockOwner.group(of: hash)
        let open = StateReader(unsafe self.blocks[group].rows.bytes)
        self.search = Search(group: group, times: times, classes: self.classes, rows: open)
    }

    /// Returns the next row of the search, in no particular order.
    package func next() throws(EngineError) -> (time: Int64, payload: Bytes)? {
        let (key, times) = (self.key.bytes, self.search.times)
        while true {
            if self.search.rows == nil { self.search.rows = try self.nextBlock() }
            guard var reader = self.search.rows.take() else { return nil }
            while reader.remainingCount > 0 {
                guard let row = try? Self.row(&reader) else { throw .spill(Self.damage) }
                guard times.contains(row.time), Bytes.areEqual(row.key, key) else { continue }
                self.search.rows = reader
                return (row.time, row.payload)
            }
        }
    }

    func contains(_ key: StateKey, times: ClosedRange<Int64>) throws(EngineError) -> Bool {
        self.find(key, times: times)
        return try self.next() != nil
    }

    @inline(__always)
    private static func row(
        _ reader: inout StateReader
    ) throws(ValueDecodingError) -> (time: Int64, key: Bytes, payload: Bytes) {
        let time: Int64 = try reader.number(Int64.self)
        let counts = (key: Int(try reader.number(UInt32.self)), payload: Int(try reader.number(UInt32.self)))
        return (time, try reader.bytes(count: counts.key), try reader.bytes(count: counts.payload))
    }

    private func nextBlock() throws(EngineError) -> StateReader? {
        while self.search.isScanning || self.search.classes != 0 {
            if !self.search.isScanning { self.scanNextClass() }
            guard let block = try self.nextEntry() else {
                self.search.isScanning = false
                continue
            }
            if block.entry.ordered(at: 17) <= self.search.times.upperBound { return StateReader(block.value) }
        }
        return nil
    }

    private func nextEntry() throws(EngineError) -> (entry: Bytes, value: Bytes)? {
        let found: (entry: Bytes, value: Bytes)?
        do { found = try self.store.next() } catch { throw .spill(error) }
        guard found?.entry.count ?? Self.entryBytes == Self.entryBytes else { throw .spill(Self.damage) }
        return found
    }

    private func scanNextClass() {
        let (sizeClass, times) = (self.search.classes.trailingZeroBitCount, self.search.times)
        (self.search.classes, self.search.isScanning) = (self.search.classes & (self.search.classes - 1), true)
        self.entry.removeAll()
        for bound in [times.lowerBound, Int64(clamping: Int128(times.upperBound) + 1 << (2 * sizeClass))] {
            self.entry.append(UInt8(sizeClass))
            self.entry.append(ordered: bound)
        }
        self.store.open(BlockOwner(group: self.search.group), from: self.entry.slice(0, 9), to: self.entry.slice(9, 18))
    }

    // MARK: Amendments

    func amendment(of key: StateKey, in window: FiredWindow) throws(EngineError) -> Bytes? {
        let entry: Bytes = self.entry(Self.amendmentClass, window.start...window.start, number: window.end)
        do { return try self.store.get(self.owner(key), entry) } catch { throw .spill(error) }
    }

    /// Returns whether an amendment is small enough to be stored.
    func fits(_ payload: [UInt8], of key: StateKey) -> Bool {
        self.owner(key).bytes.count + Self.entryBytes + payload.count < self.store.entryBytesLimit
    }

    func amend(_ key: StateKey, in window: FiredWindow, to payload: [UInt8]) throws(EngineError) {
        let entry: Bytes = self.entry(Self.amendmentClass, window.start...window.start, number: window.end)
        try payload.withBytes { value throws(EngineError) in try self.put(self.owner(key), entry, value) }
    }

    /// Returns the last of a key's amended windows that start after the given one and end by a time.
    func lastAmendment(of key: StateKey, after window: FiredWindow, by end: Int64) throws(EngineError) -> FiredWindow? {
        let start: Int64 = window.start + 1
        self.store.open(self.owner(key), from: self.entry(Self.amendmentClass, start...start, number: .min), to: nil)
        var last: FiredWindow?
        while let entry = try self.nextEntry()?.entry, entry.ordered(at: 9) <= end {
            last = FiredWindow(start: entry.ordered(at: 1), end: entry.ordered(at: 9))
        }
        return last
    }

    // MARK: Checkpoints

    package func freeze(_ checkpoint: Int64, firstIndex: Int) throws(EngineError) -> [StatePiece] {
        guard !ReleasedStreams.areRequired else { return [] }
        for group in self.store.groups { try self.close(group) }
        var header = ByteBuffer()
        let (earliest, latest) = self.forgotten
        for field in [self.fingerprint, self.sequence, Int64(bitPattern: self.classes), earliest, latest] {
            header.append(littleEndian: field)
        }
        do { return try self.store.freeze(checkpoint, header: header.bytes.array, firstIndex: firstIndex) } catch {
            throw .spill(error)
        }
    }

    package func settle(_ checkpoint: Int64, isStored: Bool) { self.store.settle(checkpoint, isStored: isStored) }

    package func restore(_ chunk: [UInt8]) throws(EngineError) {
        do { try self.store.restore(chunk) } catch { throw .spill(error) }
    }

    /// Ends a restore, and returns false if the checkpoint has no history or one that other code has produced.
    package func finishRestoring(keeping pieces: [StatePiece]) throws(EngineError) -> Bool {
        let headers: [[UInt8]]
        do { headers = try self.store.finishRestoring(keeping: pieces) } catch { throw .spill(error) }
        for header in headers {
            guard header.count == 40 else { throw .spill(Self.damage) }
            let fields: [Int64] = header.withBytes { bytes in (0..<5).map { bytes.littleEndian(Int64.self, at: 8 * $0) }
            }
            guard fields[0] == self.fingerprint else {
                self.store = self.makeStore()
                return false
            }
            (self.sequence, self.classes) = (
                max(self.sequence, fields[1]), self.classes | UInt64(bitPattern: fields[2])
            )
            if fields[3] <= fields[4] { self.forget(fields[3]...fields[4]) }
        }
        self.storedBytes = self.store.measure()
        return !headers.isEmpty
    }

    func removeAll() { (self.store, self.storedBytes) = (self.makeStore(), 0) }

    /// Replaces each payload with the bytes that `convert` appends.
    func convert(_ convert: (Bytes, inout ByteBuffer) throws(ValueDecodingError) -> Void) throws(EngineError) {
        let old: any BlockStore = exchange(&self.store, with: self.makeStore())
        self.storedBytes = 0
        var value = ByteBuffer()
        while true {
            let next: (owner: BlockOwner, entry: Bytes, value: Bytes)?
            do { next = try old.removeOldest() } catch { throw .spill(error) }
            guard let next else { return }
            guard next.entry.count == Self.entryBytes else { throw .spill(Self.damage) }
            value.removeAll()
            do throws(ValueDecodingError) {
                var reader = StateReader(next.value)
                if next.entry[0] == Self.amendmentClass { try convert(reader.bytes(count: next.value.count), &value) }
                while reader.remainingCount > 0 {
                    let (start, offset) = (value.count, reader.offset)
                    let row = try Self.row(&reader)
                    value.append(next.value.slice(offset, reader.offset - row.payload.count))
                    let middle: Int = value.count
                    try convert(row.payload, &value)
                    value.replace(at: start + 12, littleEndian: UInt32(value.count - middle))
                }
            } catch {
                throw .spill(Self.damage)
            }
            try self.put(next.owner, next.entry, value.bytes)
        }
    }
}
