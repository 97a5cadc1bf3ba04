internal import CoreTypes
internal import WireFormat

/// The checkpoint format of a keyed stage's state.
///
/// A join writes only the stage chunk, which is followed by the chunks of its ``JoinStore``. Numbers are little-endian.
///
/// | bytes      | field                                                                                           |
/// | ---------- | ----------------------------------------------------------------------------------------------- |
/// | u32, u32   | ``ProcessSnapshot/magic``, ``ProcessSnapshot/version``                                          |
/// | u8         | ``ProcessSnapshot/Content``                                                                     |
/// | i64        | in a stage chunk only: the watermark, which ends the chunk                                      |
/// | each key   | u8 1; the key's two words, then u32 length and bytes if it is long; u8 1 if it has a state:     |
/// |            | i64 write time, u32 length, value; u32 number of timers, i64 each                               |
/// |            | or, for a deleted key, u8 2 and the key                                                         |
/// | u8 0       | after the last key of a chunk                                                                   |
enum ProcessSnapshot {
    /// The bytes `WKST` as a little-endian integer.
    static let magic: UInt32 = 0x5453_4B57
    static let version: UInt32 = 2
    static let chunkBytes = 1 << 20

    enum Content: UInt8 {
        /// A chunk with the stage's operator state and no keys.
        case stage = 0
        /// A chunk of a full snapshot of the keyed state.
        case everything = 1
        /// A chunk of changed keys, which supersede their entries in earlier chunks.
        case changes = 2
    }

    enum Mark {
        static let end: UInt8 = 0
        static let key: UInt8 = 1
        static let removal: UInt8 = 2
    }

    /// The size of a key's record without a long key, its value and its timers.
    static let recordBytes = 38

    /// Returns the approximate size of a key's record.
    static func byteCount(_ key: StateKey, _ state: StoredState?, timerCount: Int) -> Int {
        Self.recordBytes + (key.words.isLong ? key.words.count : 0) + (state?.value.count ?? 0) + 8 * timerCount
    }

    static func chunk(ofStageAt watermark: Int64) -> [UInt8] {
        var buffer = ByteBuffer()
        Self.begin(.stage, &buffer)
        buffer.append(littleEndian: watermark)
        return buffer.bytes.array
    }

    fileprivate static func begin(_ content: Content, _ buffer: inout ByteBuffer) {
        buffer.append(littleEndian: Self.magic)
        buffer.append(littleEndian: Self.version)
        buffer.append(content.rawValue)
    }
}

/// A writer that encodes keys as a ``ProcessSnapshot``, in chunks that can be restored independently.
struct ProcessSnapshotWriter: ~Copyable {
    private let content: ProcessSnapshot.Content
    private let chunkBytes: Int
    private var buffer: ByteBuffer

    init(_ content: ProcessSnapshot.Content, chunkBytes: Int = ProcessSnapshot.chunkBytes) {
        self.content = content
        self.chunkBytes = chunkBytes
        self.buffer = ByteBuffer(capacity: 4 << 10)
        self.begin()
    }

    private mutating func begin() {
        self.buffer.removeAll(capacityLimit: 4 * self.chunkBytes)
        ProcessSnapshot.begin(self.content, &self.buffer)
    }

    /// Adds a key with its state and its sorted timer times.
    mutating func append<Failure: Error>(
        _ key: StateKey,
        _ state: StoredState?,
        _ times: [Int64],
        _ write: ([UInt8]) throws(Failure) -> Void
    ) throws(Failure) {
        self.buffer.append(ProcessSnapshot.Mark.key)
        key.append(to: &self.buffer)
        self.buffer.append(state == nil ? 0 : 1)
        if let state {
            self.buffer.append(littleEndian: state.writtenAt)
            self.buffer.append(littleEndian: UInt32(state.value.count))
            self.buffer.append(state.value)
        }
        self.buffer.append(littleEndian: UInt32(times.count))
        for time in times { self.buffer.append(littleEndian: time) }
        try self.endIfLarge(write)
    }

    /// Records the deletion of a key.
    mutating func appendRemoval<Failure: Error>(
        of key: StateKey,
        _ write: ([UInt8]) throws(Failure) -> Void
    ) throws(Failure) {
        self.buffer.append(ProcessSnapshot.Mark.removal)
        key.append(to: &self.buffer)
        try self.endIfLarge(write)
    }

    private mutating func endIfLarge<Failure: Error>(_ write: ([UInt8]) throws(Failure) -> Void) throws(Failure) {
        guard self.buffer.count >= self.chunkBytes else { return }
        try self.end(write)
        self.begin()
    }

    /// Writes the last chunk.
    mutating func end<Failure: Error>(_ write: ([UInt8]) throws(Failure) -> Void) throws(Failure) {
        self.buffer.append(ProcessSnapshot.Mark.end)
        try write(self.buffer.bytes.array)
    }
}

/// A reader for one chunk of a ``ProcessSnapshot``.
struct ProcessSnapshotReader {
    /// A key with its state and timer times, pointing into the chunk.
    ///
    /// A deleted key has neither state nor timers.
    struct Entry {
        let key: StateKey
        let state: StoredState?
        let times: [Int64]
    }

    /// The watermark, if this is a stage chunk.
    private(set) var watermark: Int64?

    /// Whether the chunk's keys replace their entries in earlier chunks.
    let replaces: Bool
    private let isOfStage: Bool
    private let valueBytesLimit: Int
    private var reader: StateReader

    /// Reads the header of a chunk.
    ///
    /// Throws if the bytes are not a chunk of keyed state.
    init(_ chunk: Bytes, valueBytesLimit: Int = ProcessLimits.stateBytes + NamedTimers.bytesLimit) throws {
        self.valueBytesLimit = valueBytesLimit
        self.reader = StateReader(chunk)
        let magic = try self.reader.number(UInt32.self)
        let version = try self.reader.number(UInt32.self)
        guard magic == ProcessSnapshot.magic, version == ProcessSnapshot.version else {
            throw EngineError.corrupt(
                "a checkpoint blob does not contain keyed state, or was written by another version of Weir"
            )
        }
        guard let content = ProcessSnapshot.Content(rawValue: try self.reader.number(UInt8.self)) else {
            throw ValueDecodingError.impossible(offset: self.reader.offset - 1)
        }
        self.replaces = content == .changes
        self.isOfStage = content == .stage
        guard self.isOfStage else { return }
        let watermark = try self.reader.number(Int64.self)
        guard SlicedWindows.arePossible(watermark: watermark, firedEnd: 0) else {
            throw ValueDecodingError.impossible(offset: self.reader.offset)
        }
        self.watermark = watermark
    }

    /// Returns the next key, or nil at the end of the chunk.
    mutating func next() throws(ValueDecodingError) -> Entry? {
        if self.isOfStage {
            try self.reader.end()
            return nil
        }
        switch try self.reader.number(UInt8.self) {
        case ProcessSnapshot.Mark.end:
            try self.reader.end()
            return nil
        case ProcessSnapshot.Mark.key: break
        case ProcessSnapshot.Mark.removal where self.replaces:
            return Entry(key: try StateKey(&self.reader), state: nil, times: [])
        default: throw .impossible(offset: self.reader.offset - 1)
        }
        let key = try StateKey(&self.reader)
        var state: StoredState?
        if try self.reader.flag() {
            let writtenAt = try self.time()
            let value = try self.reader.bytes()
            guard value.count <= self.valueBytesLimit else { throw .impossible(offset: self.reader.offset) }
            state = StoredState(value: value, writtenAt: writtenAt)
        }
        let count = try self.reader.number(UInt32.self)
        guard count <= ProcessLimits.timers else { throw .impossible(offset: self.reader.offset) }
        var times: [Int64] = []
        for _ in 0..<count { times.append(try self.time()) }
        return Entry(key: key, state: state, times: times)
    }

    private mutating func time() throws(ValueDecodingError) -> Int64 {
        let time = try self.reader.number(Int64.self)
        guard (-4 * SliceGrid.timeLimit...4 * SliceGrid.timeLimit).contains(time) else {
            throw .impossible(offset: self.reader.offset)
        }
        return time
    }
}

extension ProcessStage where Store: ~Copyable {
    /// Takes an immutable snapshot of the state.
    ///
    /// - Important: The next snapshot must not be taken until this checkpoint has completed or been aborted.
    package mutating func freeze(_ checkpoint: Int64) throws(EngineError) -> StageSnapshot {
        try self.storeDecoded()
        let stage = StatePiece(
            name: "stage",
            id: PieceID(checkpoint: checkpoint, index: 0),
            keyCount: 0,
            content: EncodedState([ProcessSnapshot.chunk(ofStageAt: self.watermark)])
        )
        // The pieces of the other stores have the indexes up to 2.
        let waiting: [StatePiece] = try self.waiting.sorter?.freeze(checkpoint, firstIndex: 3) ?? []
        let history: [StatePiece] = try self.history?.freeze(checkpoint, firstIndex: 5) ?? []
        do {
            let rows = try self.joinStore?.freeze(checkpoint, firstIndex: 1)
            let keys = if let rows { rows } else { try self.pieces.freeze(&self.store, checkpoint, firstIndex: 1) }
            let keyCount = self.storeMetrics.keyCount
            let timers: [StatePiece] = try self.clockTimers?.freeze(checkpoint, firstIndex: 2) ?? []
            let pieces: [StatePiece] = [stage] + keys + timers + waiting + history
            return StageSnapshot(pieces: pieces, keyCount: keyCount, watermark: self.watermark)
        } catch {
            throw .spill(error)
        }
    }

    /// Releases the snapshot of a checkpoint that has completed or been aborted.
    package mutating func settle(_ checkpoint: Int64, isStored: Bool) {
        self.pieces.settle(checkpoint, isStored: isStored)
        self.clockTimers?.pieces.settle(checkpoint, isStored: isStored)
        self.joinStore?.settle(checkpoint, isStored: isStored)
        self.waiting.sorter?.settle(checkpoint, isStored: isStored)
        self.history?.settle(checkpoint, isStored: isStored)
    }

    /// Reserves capacity in the state store for the approximate number of keys that this subtask will restore.
    package mutating func expect(keyCount: Int) {
        if self.joinStore == nil { self.store.expect(keyCount: keyCount) }
    }

    /// Restores this subtask's keys from a snapshot, which may have been written by any subtask at any parallelism.
    ///
    /// - Throws: An error if the bytes are not a snapshot of a keyed stage or the disk is full.
    package mutating func restore(_ snapshot: [UInt8], of piece: String = "") throws(EngineError) {
        if LateHistory.owns(piece: piece) { return try self.history?.restore(snapshot) ?? () }
        if piece.hasPrefix(RecordSorter.pieceName) { return try self.waiting.sorter?.restore(snapshot) ?? () }
        try StateReader.read(snapshot, of: "keys") { bytes in
            do {
                let magic: UInt32? = bytes.count >= 4 ? bytes.littleEndian(UInt32.self, at: 0) : nil
                if let joinStore = self.joinStore, magic != ProcessSnapshot.magic {
                    return try joinStore.restore(snapshot)
                }
                if magic == ClockTimers.magic {
                    return try self.openClockTimers().restore(bytes, subtask: self.subtask, of: self.routing)
                }
                try self.read(bytes)
                self.pieces.restoredBytes += bytes.count
            } catch let error as SpillError {
                throw EngineError.spill(error)
            }
        }
    }

    /// Finishes a restore, and records the stored pieces that later incremental checkpoints may refer to.
    ///
    /// This subtask must have been the only one to restore these pieces, and must have restored them in full.
    package mutating func finishRestoring(keeping pieces: [StatePiece]) throws(EngineError) {
        try self.waiting.sorter?.finishRestoring(keeping: pieces)
        if try self.history?.finishRestoring(keeping: pieces) == false, self.watermark != WatermarkTracker.none {
            self.history?.forget(Int64.min...self.watermark)
        }
        do {
            if let joinStore = self.joinStore { return try joinStore.finishRestoring(keeping: pieces) }
            for piece in pieces where piece.name == KeyedPieces.name {
                try self.pieces.noteStored(piece.id, keyCount: piece.keyCount, in: &self.store)
            }
            try self.clockTimers?.finishRestoring(keeping: pieces)
        } catch {
            throw .spill(error)
        }
    }

    private mutating func read(_ snapshot: Bytes) throws {
        var reader = try ProcessSnapshotReader(snapshot)
        if let watermark = reader.watermark { self.restore(watermark: watermark) }
        var entries: [ProcessSnapshotReader.Entry] = []
        entries.reserveCapacity(Self.prefetchCount)
        var isAtEnd = false
        while !isAtEnd {
            // Keys are scattered in memory, so a batch of them is prefetched to hide cache misses.
            while entries.count < Self.prefetchCount {
                guard let entry = try reader.next() else {
                    isAtEnd = true
                    break
                }
                let partition = self.routing.partition(hash: entry.key.words.hash)
                guard self.routing.subtask(ofPartition: partition) == self.subtask else { continue }
                self.store.prefetch(entry.key)
                entries.append(entry)
            }
            for entry in entries { try self.restore(entry, replacing: reader.replaces) }
            entries.removeAll(keepingCapacity: true)
        }
    }

    /// The number of keys that are prefetched before the first one is restored.
    private static var prefetchCount: Int { 16 }

    private mutating func restore(_ entry: ProcessSnapshotReader.Entry, replacing: Bool) throws {
        if case .join(let operation) = self.operation { return try self.migrate(entry, operation) }
        try self.store.restore(entry, replacing: replacing)
    }
}

extension KeyedStateStore where Self: ~Copyable {
    mutating func restore(_ entry: ProcessSnapshotReader.Entry, replacing: Bool) throws(SpillError) {
        try self.fetch(entry.key)
        if replacing { self.removeAll(of: entry.key) }
        if let state = entry.state { self.setState(of: entry.key, to: state.value, writtenAt: state.writtenAt) }
        for time in entry.times { self.addTimer(at: time, of: entry.key) }
        try self.relieve()
    }
}
