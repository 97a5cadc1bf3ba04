package import WireFormat

/// A contiguous buffer of the records that a stage emits, with their event times.
///
/// It is owned and reused by a single subtask.
package final class EmittedRecords {
    private struct Entry {
        /// The entry's offset in the buffer.
        ///
        /// An entry consists of an optional key, the record, and metadata that extends to the next entry.
        let start: Int
        let keyCount: Int
        let count: Int
        let time: Int64
        let position: MergePosition
        let pane: Int64
        let edge: Int32
    }

    /// The position and the pane of the records that are appended next; see ``CorrectionHeader``.
    var position: MergePosition = .first
    var pane: Int64 = 0
    /// The only edge that takes the records that are appended next, or -1 if all edges do.
    var edge: Int32 = -1

    private var buffer = ByteBuffer(capacity: 64 << 10)
    private var entries: [Entry] = []

    package init() {}

    package var count: Int { self.entries.count }

    /// The total size of the records in bytes.
    package var byteCount: Int { self.buffer.count }

    /// The buffer capacity that is retained for reuse.
    private static let keptBytes = 4 << 20

    package func time(_ index: Int) -> Int64 { self.entries[index].time }
    func position(_ index: Int) -> MergePosition { self.entries[index].position }
    func pane(_ index: Int) -> Int64 { self.entries[index].pane }
    func isTaken(_ index: Int, by edge: Int32) -> Bool {
        self.entries[index].edge < 0 || self.entries[index].edge == edge
    }

    @inline(__always)
    private func addEntry(start: Int, keyCount: Int, time: Int64) {
        let count: Int = self.buffer.count - start - keyCount
        self.entries.append(
            Entry(
                start: start,
                keyCount: keyCount,
                count: count,
                time: time,
                position: self.position,
                pane: self.pane,
                edge: self.edge
            )
        )
    }

    /// Returns the encoded key of the record at the given index, or nil if keys are not retained.
    func key(_ index: Int) -> Bytes? {
        let entry = self.entries[index]
        return entry.keyCount == 0 ? nil : self.buffer.slice(entry.start, entry.start + entry.keyCount)
    }

    /// Returns an encoded record.
    ///
    /// The bytes are valid until the next append.
    package func record(_ index: Int) -> Bytes {
        let entry = self.entries[index]
        let start = entry.start + entry.keyCount
        return self.buffer.slice(start, start + entry.count)
    }

    /// Returns the ``MessageMetadata`` of a record's source message, or nil if it has none.
    func metadata(_ index: Int) -> Bytes? {
        let entry = self.entries[index]
        let start = entry.start + entry.keyCount + entry.count
        let end = index + 1 < self.entries.count ? self.entries[index + 1].start : self.buffer.count
        return start == end ? nil : self.buffer.slice(start, end)
    }

    /// Attaches metadata to the last record.
    func appendMetadata(_ metadata: Bytes) { self.buffer.append(metadata) }

    package func append(_ record: Bytes, time: Int64, key: Bytes?) {
        let start = self.buffer.count
        if let key { self.buffer.append(key) }
        self.buffer.append(record)
        self.addEntry(start: start, keyCount: key?.count ?? 0, time: time)
    }

    package func append(_ record: Value, time: Int64, key: Bytes?) throws(ValueWalkError) {
        let start = self.buffer.count
        if let key { self.buffer.append(key) }
        do {
            try ValueCodec.encode(record, into: &self.buffer)
        } catch {
            self.buffer.truncate(to: start)
            throw error
        }
        self.addEntry(start: start, keyCount: key?.count ?? 0, time: time)
    }

    /// Appends the timestamped records from a batch of unaggregated rows, dropping their keys.
    package func append(timed batch: RecordBatch) throws(EngineError) {
        var offset = 0
        while offset < batch.count {
            let row = unsafe RecordRow(batch.base + offset)
            let payload = unsafe Bytes(start: row.payload.assumingMemoryBound(to: UInt8.self), count: row.payloadBytes)
            do {
                let timed = try TimedRow(payload)
                self.append(try timed.onlyValue, time: timed.time, key: nil)
            } catch {
                throw .corrupt("cannot decode a record of an external stage: \(error)")
            }
            offset += row.size
        }
    }

    /// Discards all but the first `count` records.
    func truncate(to count: Int) {
        guard count < self.entries.count else { return }
        self.buffer.truncate(to: self.entries[count].start)
        self.entries.removeLast(self.entries.count - count)
    }

    package func removeAll() {
        self.buffer.removeAll(capacityLimit: Self.keptBytes)
        self.entries.removeAll(keepingCapacity: true)
    }
}
