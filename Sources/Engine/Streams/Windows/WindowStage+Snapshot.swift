internal import CoreTypes
package import Pieces
internal import WireFormat

/// The checkpoint format of a window subtask's state, except for slices, which are separate ``FrozenSlice`` pieces.
///
/// Large tables of firing counts are also separate (``PanePiece``). Numbers are little-endian.
///
/// | bytes                 | field                                                                                     |
/// | --------------------- | ----------------------------------------------------------------------------------------- |
/// | u32, u32              | ``SnapshotFormat/magic``, ``SnapshotFormat/version``                                      |
/// | i64, i64              | the watermark, the window end up to which windows have fired                              |
/// | u32, then each        | windows with late firings: i64 end, u32 number of rows, rows with the firing counts       |
/// | u32, then each        | key groups that had fired further before a restart: u32 group, i64 end                    |
/// | u32, then each        | per-key windows, from earlier releases only: ``WindowMetadata``, a row                    |
/// | u32, then each        | unfired windows: i64 end, u32 number of rows, rows with the early firing counts           |
/// | u32, then each        | windows that late records have changed: i64 end, u32 number of rows, rows                 |
///
/// A row consists of the key's two words, the u32 length and bytes of a long key, and the u32 length and bytes of its
/// states.
enum SnapshotFormat {
    /// The bytes `WSNP` as a little-endian integer.
    static let magic: UInt32 = 0x504E_5357
    static let version: UInt32 = 5

    static func append(_ row: KeyedRow, of table: borrowing SliceTable, to buffer: inout ByteBuffer) {
        Self.appendKey(row, to: &buffer)
        let start = buffer.count
        buffer.append(littleEndian: UInt32(0))
        unsafe table.encode(row.payload.assumingMemoryBound(to: UInt64.self), into: &buffer)
        buffer.replace(at: start, littleEndian: UInt32(buffer.count - start - 4))
    }

    /// Appends a row whose states are already encoded.
    static func append(_ row: KeyedRow, _ states: Bytes, to buffer: inout ByteBuffer) {
        Self.appendKey(row, to: &buffer)
        buffer.append(littleEndian: UInt32(states.count))
        buffer.append(states)
    }

    private static func appendKey(_ row: KeyedRow, to buffer: inout ByteBuffer) {
        buffer.append(littleEndian: row.key.a)
        buffer.append(littleEndian: row.key.b)
        let keyBytes = unsafe row.longKey == nil ? 0 : row.key.count
        buffer.append(littleEndian: UInt32(keyBytes))
        if let longKey = unsafe row.longKey {
            buffer.append(unsafe Bytes(start: longKey.assumingMemoryBound(to: UInt8.self), count: keyBytes))
        }
    }
}

/// A row in ``SnapshotFormat``, which points into the snapshot's bytes.
@safe
struct SnapshotRow {
    let key: KeyWords
    /// The address of the key's bytes, or nil if the key is stored inline.
    let longKey: UnsafeRawPointer?
    let states: Bytes

    @inline(__always)
    init(_ reader: inout StateReader) throws(ValueDecodingError) {
        self.key = KeyWords(a: try reader.number(UInt64.self), b: try reader.number(UInt64.self))
        let keyBytes = try reader.bytes()
        guard self.key.b != 0, keyBytes.count == (self.key.isLong ? self.key.count : 0) else {
            throw .impossible(offset: reader.offset)
        }
        unsafe self.longKey = self.key.isLong ? UnsafeRawPointer(keyBytes.start) : nil
        self.states = try reader.bytes()
    }

    /// The number of rows in a chunk that are sampled to estimate the proportion of long keys.
    private static let sampledRowCount: UInt32 = 256

    /// Samples the first rows of a chunk, and returns how many were readable and how many have long keys.
    ///
    /// The reader must be positioned at the row count.
    static func counts(_ rows: StateReader) -> (all: Int, long: Int) {
        var reader = rows
        var counts = (all: 0, long: 0)
        let limit = (try? reader.number(UInt32.self)) ?? 0
        for _ in 0..<min(limit, Self.sampledRowCount) {
            guard let row = try? SnapshotRow(&reader) else { break }
            counts.all += 1
            counts.long += row.key.isLong ? 1 : 0
        }
        return counts
    }
}

extension WindowStage {
    /// Takes an immutable snapshot of the state.
    ///
    /// - Important: The next snapshot must not be taken until this checkpoint has completed or been aborted.
    package mutating func freeze(_ checkpoint: Int64) throws(EngineError) -> StageSnapshot {
        if self.restoring?.isShared == false { try self.finishRestoring() }
        var index = 0
        let rest = StatePiece(
            name: Self.restName,
            id: PieceID(checkpoint: checkpoint, index: index),
            keyCount: 0,
            content: EncodedState([self.encodeRest()])
        )
        // A lazy restore reads the counts first, so they precede the slices in the blob.
        let panes = try self.freezePanes(checkpoint, index: &index)
        var blocks: [StatePiece] = []
        if let closed = self.corrections?.history, self.watermark != WatermarkTracker.end {
            blocks = try closed.freeze(checkpoint, firstIndex: index + 1)
            index += 2
        } else if let sorter = self.waiting.sorter {
            blocks = try sorter.freeze(checkpoint, firstIndex: index + 1)
            index += 2
        }
        let slices = try self.sliced.freeze(checkpoint) {
            index += 1
            return PieceID(checkpoint: checkpoint, index: index)
        }
        var pieces = [rest] + panes + blocks + slices
        if let stored = self.stored {
            pieces += try stored.freeze(checkpoint, firstIndex: index + 1)
        } else if self.isKeyed {
            do { pieces += try self.pieces.freeze(&self.keyed.store, checkpoint, firstIndex: index + 1) } catch {
                throw .spill(error)
            }
        }
        return StageSnapshot(pieces: pieces, keyCount: self.keyCount, watermark: self.watermark)
    }

    /// Releases the snapshot of a checkpoint that has completed or been aborted.
    package mutating func settle(_ checkpoint: Int64, isStored: Bool) {
        self.sliced.settle(checkpoint, isStored: isStored)
        self.settlePanes(checkpoint, isStored: isStored)
        self.stored?.settle(checkpoint, isStored: isStored)
        self.corrections?.history.settle(checkpoint, isStored: isStored)
        self.waiting.sorter?.settle(checkpoint, isStored: isStored)
        self.pieces.settle(checkpoint, isStored: isStored)
    }

    /// Performs some background work: continues a lazy restore, or merges layers that checkpoints have created.
    ///
    /// - Returns: False if there is nothing left to do.
    package mutating func tidy() throws(EngineError) -> Bool {
        if self.isRestoring { return try self.restoreSome(UInt32(Self.keysPerTidying)) }
        return self.sliced.mergeLayers(limit: Self.keysPerTidying)
    }

    private static var keysPerTidying: Int { 1_024 }

    /// Frees the memory above a limit that has been lowered; the stage must not be firing a window.
    package mutating func shrink() throws(EngineError) {
        try self.corrections?.history.shrink()
        try self.waiting.sorter?.shrink()
        guard !self.isRestoring else { return }
        guard self.isKeyed else { return try self.sliced.spillIfLarge(isForced: true) }
        if let stored = self.stored { try stored.shrink() } else { try self.spillIfLarge() }
    }

    /// The name of the piece that holds all state other than slices, per-key windows and large tables of counts.
    static var restName: String { "windows" }

    private func encodeRest() -> [UInt8] {
        var buffer = ByteBuffer()
        buffer.append(littleEndian: SnapshotFormat.magic)
        buffer.append(littleEndian: SnapshotFormat.version)
        buffer.append(littleEndian: self.watermark)
        buffer.append(littleEndian: self.sliced.firedEnd)
        self.appendPanes(.late, to: &buffer)
        let groupEnds = self.sliced.furtherGroupEnds
        buffer.append(littleEndian: UInt32(groupEnds.count))
        for (group, end) in groupEnds {
            buffer.append(littleEndian: UInt32(group))
            buffer.append(littleEndian: end)
        }
        buffer.append(littleEndian: UInt32(0))
        self.appendPanes(.early, to: &buffer)
        self.appendPanes(.gathered, to: &buffer)
        if !ReleasedStreams.areRequired {
            buffer.append(littleEndian: self.isKeyed ? self.keyed.expiry : self.sliced.expiry)
        }
        return buffer.bytes.array
    }

    /// Makes ``restore(_:of:)`` convert the states, if the checkpoint has other aggregates than the program.
    package mutating func expect(_ aggregates: RestoredAggregates) throws(EngineError) {
        guard let change = aggregates.change else { return }
        self.conversion = try StateConversion(change, hadGaps: aggregates.hadGaps, to: self.windows.layout)
    }

    /// Restores this subtask's keys from a chunk, which may have been written by any subtask at any parallelism.
    ///
    /// Each subtask's chunks must be passed in the order of its state pieces. `piece` is the name of the chunk's piece.
    ///
    /// - Throws: An error if the chunk does not match this layout.
    package mutating func restore(_ chunk: [UInt8], of piece: String) throws(EngineError) {
        if LateHistory.owns(piece: piece) { return try self.corrections?.history.restore(chunk) ?? () }
        if piece.hasPrefix(RecordSorter.pieceName) { return try self.restore(waiting: chunk) }
        try StateReader.read(chunk, of: "windows") { bytes in
            if let panes = PanePiece.named(piece) { return try self.readPanes(bytes, of: panes) }
            switch piece {
            case Self.restName: try self.readRest(bytes)
            case KeyedPieces.name: try self.readKeys(bytes)
            default:
                guard let conversion = self.conversion else { return try self.readSlice(bytes) }
                var converted = ByteBuffer()
                try conversion.append(slice: bytes, to: &converted)
                try self.readSlice(converted.bytes)
            }
        }
        try self.spillIfLarge()
    }

    /// Reserves capacity for the approximate number of keys that this subtask will restore from the state pieces with
    /// the given name.
    package mutating func expect(_ keyCount: Int, of piece: String) {
        guard let start = Self.sliceStart(piece), self.sliced.isSlice(start) else { return }
        self.sliced.expect(keyCount, slice: start)
    }

    static func sliceStart(_ piece: String) -> Int64? {
        piece.hasPrefix("slice/") ? Int64(piece.dropFirst("slice/".count)) : nil
    }

    /// Marks a state piece as reusable by later checkpoints.
    ///
    /// This subtask must have been the only one to restore the piece, and must have restored it in full.
    package mutating func noteStored(_ id: PieceID, name: String, keyCount: Int) throws(EngineError) {
        if let panes = PanePiece.named(name) { return try self.noteStored(id, of: panes, keyCount: keyCount) }
        if name == KeyedPieces.name, let stored = self.stored {
            try stored.noteStored(id, keyCount: keyCount, restoredBytes: self.pieces.restoredBytes)
        } else if name == KeyedPieces.name, self.isKeyed {
            do { try self.pieces.noteStored(id, keyCount: keyCount, in: &self.keyed.store) } catch {
                throw .spill(error)
            }
        }
        guard let start = Self.sliceStart(name) else { return }
        self.sliced.noteStored(id, keyCount: keyCount, slice: start)
    }

    private mutating func readSlice(_ chunk: Bytes) throws {
        var reader = StateReader(chunk)
        let start = try self.sliced.readHeader(&reader)
        if self.isKeyed { return try self.readAllTime(&reader) }
        let rows = SnapshotRow.counts(reader)
        try self.readRows(&reader, firedEnd: self.sliced.restoredEnd) { stage in
            let box = try stage.sliced.slice(start)
            stage.sliced.makeCapacity(in: box, slice: start, rows: rows.all, longRows: rows.long)
            return box
        }
        try reader.end()
    }

    private mutating func readRest(_ rest: Bytes) throws {
        var reader = StateReader(rest)
        let magic = try reader.number(UInt32.self)
        let version = try reader.number(UInt32.self)
        guard magic == SnapshotFormat.magic, version == SnapshotFormat.version else {
            throw EngineError.corrupt(
                "a checkpoint blob does not contain window state, or was written by another version of Weir"
            )
        }
        let watermark = try reader.number(Int64.self)
        let firedEnd = try reader.number(Int64.self)
        guard SlicedWindows.arePossible(watermark: watermark, firedEnd: firedEnd) else {
            throw ValueDecodingError.impossible(offset: reader.offset)
        }
        let isFirst: Bool = !self.sliced.hasRestored
        self.sliced.restore(watermark: watermark, firedEnd: firedEnd)
        self.keyed.restore(watermark: watermark)
        try self.readPanes(.late, &reader, firedEnd: firedEnd)
        for _ in 0..<(try reader.number(UInt32.self)) {
            let group = Int(try reader.number(UInt32.self))
            let end = try reader.number(Int64.self)
            guard group < CompiledStream.keyGroupCount, SlicedWindows.arePossible(watermark: 0, firedEnd: end) else {
                throw ValueDecodingError.impossible(offset: reader.offset)
            }
            self.sliced.noteRestored(group, firedEnd: end)
        }
        for _ in 0..<(try reader.number(UInt32.self)) { try self.readKeyed(&reader) }
        try self.readPanes(.early, &reader, firedEnd: firedEnd)
        try self.readPanes(.gathered, &reader, firedEnd: firedEnd)
        let expiry: Int64 = reader.remainingCount > 0 ? try reader.number(Int64.self) : WatermarkTracker.none
        guard expiry <= watermark else { throw ValueDecodingError.impossible(offset: reader.offset) }
        // As for the watermark, only the minimum of all subtasks is valid for every key.
        let least: Int64 = isFirst ? expiry : min(expiry, self.sliced.restoredExpiry)
        (self.sliced.restoredExpiry, self.keyed.restoredExpiry) = (least, least)
        try reader.end()
    }

    private mutating func readPanes(_ kind: PanePiece.Kind, _ reader: inout StateReader, firedEnd: Int64) throws {
        for _ in 0..<(try reader.number(UInt32.self)) {
            let end = try reader.number(Int64.self)
            guard self.sliced.isWindowEnd(end) else { throw ValueDecodingError.impossible(offset: reader.offset) }
            try self.readRows(&reader, firedEnd: firedEnd) { stage in stage.restoredPanes(kind, end: end).box }
        }
    }

    private mutating func readKeyed(_ reader: inout StateReader) throws {
        let metadata = try WindowMetadata(&reader)
        let row = try SnapshotRow(&reader)
        guard self.owns(row.key.hash) else { return }
        if self.keepsAllTimeAsSlice {
            return try unsafe self.restoreAllTime(metadata, row.states, of: row.key, longKey: row.longKey)
        }
        try unsafe self.restoreKeyed(metadata, row.states, of: row.key, longKey: row.longKey)
    }

    /// Restores a per-key window.
    mutating func restoreKeyed(
        _ metadata: WindowMetadata,
        _ states: Bytes,
        of key: KeyWords,
        longKey: UnsafeRawPointer?
    ) throws {
        guard let stored = self.stored else {
            return try unsafe self.keyed.restore(metadata, states, of: key, longKey: longKey)
        }
        let stateKey = unsafe StateKey(key, longKey: longKey)
        try stored.load(stateKey, into: &self.keyed)
        try unsafe self.keyed.restore(metadata, states, of: key, longKey: longKey)
        try stored.save(stateKey, from: &self.keyed)
    }

    private mutating func readKeys(_ chunk: Bytes) throws {
        // The windows of one key have no size limit while they are in memory.
        var reader = try ProcessSnapshotReader(chunk, valueBytesLimit: .max)
        self.pieces.restoredBytes += chunk.count
        var converted = ByteBuffer()
        while let entry = try reader.next() {
            guard self.owns(entry.key.words.hash) else { continue }
            var windows: Bytes? = entry.state?.value
            if let conversion = self.conversion, let stored = windows {
                converted.removeAll()
                try conversion.append(windows: stored, to: &converted)
                windows = converted.bytes
            }
            if self.keepsAllTimeAsSlice {
                try self.restoreAllTime(windows, of: entry.key, replaces: reader.replaces)
                continue
            }
            if reader.replaces { try self.forgetWindows(of: entry.key) }
            guard let windows else { continue }
            try self.stored?.load(entry.key, into: &self.keyed)
            try StoredWindows.read(windows, of: entry.key, into: &self.keyed)
            try self.stored?.save(entry.key, from: &self.keyed)
            try self.spillIfLarge()
        }
    }

    private mutating func forgetWindows(of key: StateKey) throws(EngineError) {
        if let stored = self.stored { return try stored.removeAll(of: key) }
        for number in unsafe self.keyed.store.numbers(of: key.words, longKey: key.longKey) {
            self.keyed.store.remove(number)
        }
        // Replaced versions must not make a state spill that has fitted in memory.
        if let cold = self.cold, self.keyed.bytesSoon > cold.bytesLimit / 4 { self.keyed.tidy(isMemoryScarce: true) }
    }

    func owns(_ hash: UInt64) -> Bool {
        self.routing.subtask(ofPartition: self.routing.partition(hash: hash)) == self.subtask
    }

    /// Reads rows into a table, which is created only if a row belongs to this subtask.
    private mutating func readRows(
        _ reader: inout StateReader,
        firedEnd: Int64,
        into makeBox: (inout Self) throws -> SliceBox
    ) throws {
        let count = try reader.number(UInt32.self)
        var isRestored = [Bool](repeating: false, count: CompiledStream.keyGroupCount)
        for index in 0..<count {
            var next = reader
            guard self.owns(try SnapshotRow(&next).key.hash) else {
                reader = next
                continue
            }
            let box = try makeBox(&self)
            let (routing, subtask) = (self.routing, self.subtask)
            let start = reader.offset
            try self.sliced.merge(&reader, rows: count - index, into: box) { hash in
                guard routing.subtask(ofPartition: routing.partition(hash: hash)) == subtask else { return false }
                isRestored[SlicedWindows.group(hash)] = true
                return true
            }
            self.sliced.takenBytes += reader.offset - start
            break
        }
        for group in isRestored.indices where isRestored[group] {
            self.sliced.noteRestored(group, firedEnd: firedEnd)
        }
    }
}
