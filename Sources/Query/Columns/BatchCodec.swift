/// The binary encoding of a column batch for spill files, state and sockets.
///
/// The header contains the row count and the column count, as 32-bit integers. Each column consists of its storage
/// type, a byte that indicates whether null flags follow, the flags, and the values. The address in a text view is
/// replaced by zero, and the out-of-line values follow the views in row order.
package enum BatchCodec {
    /// The maximum number of rows in an encoded batch.
    package static let rowLimit = 1 << 20

    package static func encode(_ batch: ColumnBatch) -> Buffer {
        let size = batch.columns.reduce(8) { size, column in
            size + 2 + batch.count * (column.storage.width + (column.nulls == nil ? 0 : 1)) + column.outOfLineByteCount
        }
        let buffer = Buffer(byteCount: size)
        unsafe buffer.base.storeBytes(of: UInt32(batch.count), as: UInt32.self)
        unsafe buffer.base.storeBytes(of: UInt32(batch.columns.count), toByteOffset: 4, as: UInt32.self)
        var offset = 8
        func put(_ bytes: Bytes) {
            unsafe (buffer.base + offset).copyMemory(from: bytes.base, byteCount: bytes.count)
            offset &+= bytes.count
        }
        for column in batch.columns {
            buffer.cells(UInt8.self)[offset] = column.storage.rawValue
            buffer.cells(UInt8.self)[offset + 1] = column.nulls == nil ? 0 : 1
            offset += 2
            if let nulls = column.nulls { put(nulls.bytes[0..<batch.count]) }
            let start = offset
            put(column.values.bytes[0..<batch.count * column.storage.width])
            guard column.storage == .bytes else { continue }
            let texts = column.texts
            for row in 0..<batch.count where !texts[row].isInline {
                unsafe buffer.base.storeBytes(of: 0, toByteOffset: start &+ 16 &* row &+ 8, as: UInt64.self)
                put(texts[row].outOfLine)
            }
        }
        return buffer
    }

    /// Decodes untrusted bytes into a batch that owns its memory.
    package static func decode(_ bytes: Bytes, as storages: [Storage]) throws(QueryError) -> ColumnBatch {
        var reader = Reader(bytes: bytes)
        let header = try reader.take(8).word(at: 0)
        let count = Int(UInt32(truncatingIfNeeded: header))
        guard count <= self.rowLimit, Int(header >> 32) == storages.count else { throw self.damaged }
        var columns: [Column] = []
        for storage in storages { columns.append(try reader.column(storage, count: count)) }
        guard reader.offset == bytes.count else { throw self.damaged }
        return ColumnBatch(columns, count: count)
    }

    static let damaged = QueryError(
        "damaged-rows",
        "cannot read intermediate rows: a batch is damaged",
        help: "check the disks and the network of the machines that run the query",
        cause: .transient
    )

    struct Reader {
        let bytes: Bytes
        var offset = 0

        mutating func take(_ count: Int) throws(QueryError) -> Bytes {
            guard count <= self.bytes.count - self.offset else { throw BatchCodec.damaged }
            self.offset += count
            return self.bytes[self.offset - count..<self.offset]
        }

        mutating func copy(_ count: Int) throws(QueryError) -> Buffer {
            let bytes = try self.take(count)
            let buffer = Buffer(byteCount: count)
            unsafe buffer.base.copyMemory(from: bytes.base, byteCount: count)
            return buffer
        }

        mutating func flags(_ count: Int) throws(QueryError) -> Buffer {
            let buffer = try self.copy(count)
            let flags = buffer.cells(UInt8.self)
            var union: UInt8 = 0
            for row in 0..<count { union |= flags[row] }
            guard union <= 1 else { throw BatchCodec.damaged }
            return buffer
        }

        mutating func values(_ storage: Storage, count: Int) throws(QueryError) -> Buffer {
            storage == .byte ? try self.flags(count) : try self.copy(count * storage.width)
        }

        mutating func column(_ storage: Storage, count: Int) throws(QueryError) -> Column {
            let header = try self.take(2)
            guard header[0] == storage.rawValue, header[1] <= 1 else { throw BatchCodec.damaged }
            let nulls = header[1] == 1 ? try self.flags(count) : nil
            var column = Column(storage, count: count, values: try self.values(storage, count: count))
            let byteCount = column.outOfLineByteCount
            if byteCount > 0 {
                let heap = try self.copy(byteCount)
                let texts = column.texts
                var offset = 0
                for row in 0..<count where !texts[row].isInline {
                    texts[row] = TextView(padded: heap.bytes[offset..<offset &+ texts[row].count])
                    offset &+= texts[row].count
                }
                column.owners = [heap]
            }
            column.setNulls(nulls)
            return column
        }
    }
}
