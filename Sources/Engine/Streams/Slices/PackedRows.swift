internal import WireFormat

/// The rows of a slice that hasn't got many yet, as they came: a table would take several times what they do, and most
/// windows that are open in great number are never larger.
struct PackedRows {
    /// Rows begin at multiples of 8, as in a ``RecordBatch``.
    private var words: [UInt64] = []

    /// Bytes beyond which a table takes no more.
    private static let bytesLimit = 512

    var isEmpty: Bool { self.words.isEmpty }

    /// Bytes that they take.
    var bytes: Int { self.words.isEmpty ? 0 : self.words.capacity * 8 + Self.headerBytes }
    private static let headerBytes = 32

    /// A key that came several times counts as often.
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

    /// Takes the rows of a batch, where there is room for them.
    mutating func append(_ batch: RecordBatch) -> Bool {
        guard self.words.count * 8 + batch.count <= Self.bytesLimit else { return false }
        self.words.reserveCapacity(self.words.count + batch.count / 8)
        for offset in stride(from: 0, to: batch.count, by: 8) {
            self.words.append(unsafe (batch.base + offset).load(as: UInt64.self))
        }
        return true
    }

    /// Takes the keys of a table, where there is room for them.
    mutating func append(_ table: borrowing SliceTable) -> Bool {
        guard table.keyCount * RecordBatch.headerBytes <= Self.bytesLimit - self.words.count * 8 else { return false }
        let batch = RecordBatch(form: .states, capacity: Self.bytesLimit)
        var buffer = ByteBuffer()
        var cursor = TableCursor()
        while let row = table.next(&cursor) {
            buffer.removeAll()
            unsafe table.encode(row.payload.assumingMemoryBound(to: UInt64.self), into: &buffer)
            let keyBytes = unsafe row.longKey == nil ? 0 : row.key.count
            guard batch.hasRoom(RecordBatch.rowBytes(keyBytes: keyBytes, payloadBytes: buffer.count)) else {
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

    /// Merges all into a table.
    ///
    /// - Throws: They aren't states of its layout.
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
