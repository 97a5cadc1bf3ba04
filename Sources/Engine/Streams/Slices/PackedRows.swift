internal import WireFormat

/// The raw rows of a small time slice, stored in arrival order.
///
/// A hash table would use several times as much memory, and when many windows are open, most of them stay small.
struct PackedRows {
    /// The row data.
    ///
    /// Rows start at multiples of 8 bytes, as in a ``RecordBatch``.
    private var words: [UInt64] = []

    /// The maximum size of the packed rows in bytes.
    ///
    /// Above this size, packing no longer saves memory compared with a table.
    private static let bytesLimit = 512

    var isEmpty: Bool { self.words.isEmpty }

    /// The memory use in bytes.
    var bytes: Int { self.words.isEmpty ? 0 : self.words.capacity * 8 + Self.headerBytes }
    private static let headerBytes = 32

    /// The number of rows.
    ///
    /// A key that arrived several times is counted each time.
    var rowCount: Int {
        var count = 0
        unsafe self.withRows { rows, byteCount in
            var offset = 0
            while offset < byteCount {
                offset += unsafe RecordRow(rows + offset).size
                count += 1
            }
        }
        return count
    }

    /// Appends the rows of a batch, or returns false if they do not fit.
    mutating func append(_ batch: RecordBatch) -> Bool {
        guard self.words.count * 8 + batch.count <= Self.bytesLimit else { return false }
        self.words.reserveCapacity(self.words.count + batch.count / 8)
        for offset in stride(from: 0, to: batch.count, by: 8) {
            self.words.append(unsafe (batch.base + offset).load(as: UInt64.self))
        }
        return true
    }

    /// Appends the rows of the given table, or returns false if they do not fit.
    mutating func append(_ table: borrowing SliceTable) -> Bool {
        guard table.keyCount * RecordBatch.headerBytes <= Self.bytesLimit - self.words.count * 8 else { return false }
        let batch = RecordBatch(form: .states, capacity: Self.bytesLimit)
        var buffer = ByteBuffer()
        var cursor = TableCursor()
        while let row = table.next(&cursor) {
            buffer.removeAll()
            unsafe table.encode(row.payload.assumingMemoryBound(to: UInt64.self), into: &buffer)
            let keyBytes = unsafe row.longKey == nil ? 0 : row.key.count
            guard batch.hasCapacity(RecordBatch.rowBytes(keyBytes: keyBytes, payloadBytes: buffer.count)) else {
                return false
            }
            let target = unsafe batch.append(
                row.key.a,
                row.key.b,
                key: row.longKey,
                keyBytes: keyBytes,
                payloadBytes: buffer.count
            )
            unsafe target.copyMemory(from: buffer.bytes.start, byteCount: buffer.count)
        }
        return self.append(batch)
    }

    /// Merges all rows into a table.
    ///
    /// - Throws: An error if the rows do not match the table's layout.
    func merge(into box: SliceBox, arena: inout Arena) throws(ValueDecodingError) {
        guard !self.words.isEmpty else { return }
        var result = Result<Void, ValueDecodingError>.success(())
        unsafe self.withRows { rows, byteCount in
            do throws(ValueDecodingError) {
                try unsafe box.table.merge(rows: rows, byteCount: byteCount, arena: &arena)
            } catch {
                result = .failure(error)
            }
        }
        try result.get()
    }

    private func withRows(_ body: (UnsafeRawPointer, Int) -> Void) {
        unsafe self.words.withUnsafeBytes { bytes in
            if let start = bytes.baseAddress { unsafe body(start, bytes.count) }
        }
    }
}
