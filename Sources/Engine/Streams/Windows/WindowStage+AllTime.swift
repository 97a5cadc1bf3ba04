/// Conversions between the two representations of a global window.
///
/// A global window is stored as a single slice, or as per-key windows if it fires early. Either representation can be
/// restored from a checkpoint of the other, because the program's trigger may have changed.
extension WindowStage {
    var keepsAllTimeAsSlice: Bool { self.windows.layout.span != nil }

    /// Restores a global window that was checkpointed per key into the single-slice representation.
    mutating func restoreAllTime(
        _ metadata: WindowMetadata,
        _ states: Bytes,
        of key: KeyWords,
        longKey: UnsafeRawPointer?
    ) throws(EngineError) {
        guard !metadata.isFired else { return }
        var encoded = ByteBuffer()
        encoded.append(states)
        encoded.append(littleEndian: metadata.start)
        encoded.append(littleEndian: metadata.end - 1)
        let box = try self.sliced.slice(self.sliced.grid.sliceStart(of: metadata.start))
        try unsafe self.sliced.merge(encoded.bytes, of: key, longKey: longKey, into: box)
    }

    /// Restores a key's windows from the ``StoredWindows`` format, optionally replacing its current state.
    mutating func restoreAllTime(_ stored: Bytes?, of key: StateKey, replaces: Bool) throws {
        if replaces {
            guard self.sliced.spills.tables == 0 else { throw EngineError.spill(.windowsNotConverted) }
            let box = try self.sliced.slice(self.sliced.grid.sliceStart(of: 0))
            let states = unsafe box.table.states(of: key.words, longKey: key.longKey)
            unsafe states.update(repeating: 0, count: box.table.layout.wordCount)
        }
        guard let stored else { return }
        var reader = StateReader(stored)
        _ = try reader.number(Int64.self)
        while reader.remainingCount > 0 {
            let metadata = try WindowMetadata(&reader)
            try unsafe self.restoreAllTime(metadata, try reader.bytes(), of: key.words, longKey: key.longKey)
        }
    }

    /// Restores the rows of a global window's slice as per-key windows.
    mutating func readAllTime(_ reader: inout StateReader) throws {
        let spanBytes = 16
        for _ in 0..<(try reader.number(UInt32.self)) {
            let row = try SnapshotRow(&reader)
            guard self.owns(row.key.hash) else { continue }
            let count = row.states.count - spanBytes
            guard count >= 0 else { throw ValueDecodingError.truncated(offset: reader.offset) }
            let first = row.states.littleEndian(Int64.self, at: count)
            let last = row.states.littleEndian(Int64.self, at: count + 8)
            guard first <= last, SlicedWindows.arePossible(watermark: first, firedEnd: last) else {
                throw ValueDecodingError.impossible(offset: reader.offset)
            }
            let metadata = WindowMetadata(start: first, end: last + 1)
            try unsafe self.restoreKeyed(metadata, row.states.slice(0, count), of: row.key, longKey: row.longKey)
        }
        try reader.end()
    }
}

extension SpillError {
    /// A spilled table is immutable, so a later piece cannot replace the state of a key in it.
    fileprivate static var windowsNotConverted: SpillError {
        SpillError(
            .failed,
            "cannot restore a global window without its early trigger, because its state does not fit in memory; "
                + "keep the trigger, or give the job more memory with --memory"
        )
    }
}
