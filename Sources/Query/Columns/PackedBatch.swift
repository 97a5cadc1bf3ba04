/// A compact encoding of a column batch for the rows that workers exchange, which no checkpoint contains.
///
/// The header is that of ``BatchCodec``. Integers are stored as their distances from the least one, in as few bytes as
/// the greatest distance needs. A text column has such a list of its lengths, followed by its bytes. The encoding ends
/// with zeros, so that both sides can use wide loads and stores.
package struct PackedBatch {
    /// The least value of a list of integers, and the number of bytes in each distance from it.
    private struct Frame {
        var base = 0
        var width = 0

        init(base: Int, width: Int) { (self.base, self.width) = (base, width) }

        @inline(__always) init(count: Int, _ value: (Int) -> Int) {
            var (low, high) = (Int.max, Int.min)
            for row in 0..<count { (low, high) = (min(low, value(row)), max(high, value(row))) }
            if count > 0 { (self.base, self.width) = (low, (71 - (high &- low).leadingZeroBitCount) / 8) }
        }
    }

    private let batch: ColumnBatch

    /// The frame of each column, or nil if its values are stored as they are.
    private var frames: [Frame?] = []
    package private(set) var byteCount = 8 + Self.padding

    private static let padding = 32
    private static let frameBytes = 8

    /// The width that stands for values without a frame.
    private static let plainWidth: UInt8 = 0xFF

    /// Measures a batch of at most ``ColumnBatch/rowLimit`` rows.
    package init(_ batch: ColumnBatch) {
        self.batch = batch
        for column in batch.columns {
            let frame = Self.frame(of: column, count: batch.count)
            self.frames.append(frame)
            self.byteCount += 3 + batch.count * ((column.nulls == nil ? 0 : 1) + (frame?.width ?? column.storage.width))
            self.byteCount += frame == nil ? 0 : Self.frameBytes
            guard column.storage == .bytes else { continue }
            var (texts, total) = (column.texts, 0)
            for row in 0..<batch.count { total &+= texts[row].count }
            self.byteCount += total
        }
    }

    private static func frame(of column: Column, count: Int) -> Frame? {
        let words = column.values.cells(Int.self)
        switch column.storage {
        case .byte, .double: return nil
        case .int64: return Frame(count: count) { words[$0] }
        case .bytes: return Frame(count: count) { words[2 &* $0] & 0xFFFF_FFFF }
        case .int128:
            var excess = 0
            for row in 0..<count { excess |= words[2 &* row &+ 1] ^ (words[2 &* row] &>> 63) }
            return excess == 0 ? Frame(count: count) { words[2 &* $0] } : nil
        }
    }

    /// Writes exactly ``byteCount`` bytes.
    package func write(to target: Cells<UInt8>) {
        var (writer, count) = (Writer(target: target), self.batch.count)
        writer.put(count | self.batch.columns.count << 32, width: 8)
        for (column, frame) in zip(self.batch.columns, self.frames) {
            let width = frame.map(\.width) ?? Int(Self.plainWidth)
            writer.put(Int(column.storage.rawValue) | (column.nulls == nil ? 0 : 1) << 8 | width << 16, width: 3)
            if let nulls = column.nulls { writer.put(nulls.bytes[0..<count]) }
            guard let frame else {
                writer.put(column.values.bytes[0..<count * column.storage.width])
                continue
            }
            let (words, step) = (column.values.cells(Int.self), column.storage.width / 8)
            let mask = column.storage == .bytes ? 0xFFFF_FFFF : -1
            writer.put(frame.base, width: Self.frameBytes)
            for row in 0..<count { writer.put((words[step &* row] & mask) &- frame.base, width: frame.width) }
            if column.storage == .bytes { writer.put(column.texts, count: count) }
        }
        for _ in 0..<Self.padding / 8 { writer.put(0, width: 8) }
    }

    private struct Writer {
        let target: Cells<UInt8>
        var offset = 0

        @inline(__always) private var next: UnsafeMutableRawPointer {
            unsafe UnsafeMutableRawPointer(self.target.base + self.offset)
        }

        @inline(__always) mutating func put(_ value: Int, width: Int) {
            unsafe self.next.storeBytes(of: value, as: Int.self)
            self.offset &+= width
        }

        @inline(__always) mutating func put(_ bytes: Bytes) {
            unsafe self.next.copyMemory(from: bytes.base, byteCount: bytes.count)
            self.offset &+= bytes.count
        }

        @inline(__always) mutating func put(_ texts: Cells<TextView>, count: Int) {
            for row in 0..<count {
                // Short and long values alternate at random, so a branch between them would often be mispredicted.
                let (view, inline) = (texts[row], unsafe Int(bitPattern: texts.base + row) &+ 4)
                let isLong = (TextView.inlineLimit &- view.count) &>> 63
                let address = Int(truncatingIfNeeded: view.tail) & isLong | inline & ~isLong
                let source = unsafe UnsafeRawPointer(bitPattern: address).unsafelyUnwrapped
                if view.count <= PackedBatch.padding {
                    unsafe self.next.copyMemory(from: source, byteCount: 32)
                } else {
                    unsafe self.next.copyMemory(from: source, byteCount: view.count)
                }
                self.offset &+= view.count
            }
        }
    }

    /// Decodes untrusted bytes into a batch that owns its memory.
    package static func decode(_ bytes: Bytes, as storages: [Storage]) throws(QueryError) -> ColumnBatch {
        guard bytes.count >= Self.padding else { throw BatchCodec.damaged }
        var reader = BatchCodec.Reader(bytes: bytes[0..<bytes.count - Self.padding])
        let header = try reader.take(8).word(at: 0)
        let count = Int(UInt32(truncatingIfNeeded: header))
        guard count <= ColumnBatch.rowLimit, Int(header >> 32) == storages.count else { throw BatchCodec.damaged }
        var columns: [Column] = []
        for storage in storages {
            let header = try reader.take(3)
            let isPlain = header[2] == Self.plainWidth
            guard header[0] == storage.rawValue, header[1] <= 1,
                isPlain ? storage != .bytes : header[2] <= 8 && storage != .byte && storage != .double
            else { throw BatchCodec.damaged }
            let nulls = header[1] == 1 ? try reader.flags(count) : nil
            var column =
                isPlain
                ? Column(storage, count: count, values: try reader.values(storage, count: count))
                : try Self.unpack(storage, count: count, width: Int(header[2]), &reader)
            column.setNulls(nulls)
            columns.append(column)
        }
        guard reader.offset == reader.bytes.count else { throw BatchCodec.damaged }
        return ColumnBatch(columns, count: count)
    }

    private static func unpack(
        _ storage: Storage,
        count: Int,
        width: Int,
        _ reader: inout BatchCodec.Reader
    ) throws(QueryError) -> Column {
        let base = try reader.take(Self.frameBytes).word(at: 0)
        let (packed, mask) = (try reader.take(count * width), UInt64.max >> (64 - 8 * width))
        var column = Column(storage, count: count, values: Buffer(byteCount: count * storage.width))
        let words = column.values.cells(UInt64.self)
        guard storage != .int64 else {
            for row in 0..<count { words[row] = packed.word(at: row &* width) & mask &+ base }
            return column
        }
        var (longest, total) = (UInt64(0), UInt64(0))
        for row in 0..<count {
            let value = packed.word(at: row &* width) & mask &+ base
            (words[2 &* row], words[2 &* row &+ 1]) = (value, 0 &- value &>> 63)
            (longest, total) = (max(longest, value), total &+ value)
        }
        guard storage == .bytes else { return column }
        guard longest <= TextView.lengthLimit else { throw BatchCodec.damaged }
        if longest > TextView.inlineLimit { column.owners = [try reader.copy(Int(total))] }
        let heap = if let owner = column.owners.first { owner.bytes } else { try reader.take(Int(total)) }
        var offset = 0
        for row in 0..<count {
            let length = words[2 &* row]
            let isLong = 0 &- (UInt64(TextView.inlineLimit) &- length) &>> 63
            let first = heap.word(at: offset) & ((1 &<< (8 &* min(length, 4))) &- 1)
            let shift = 4 &* (min(max(length, 4), 12) &- 4)
            let rest = heap.word(at: offset &+ 4) & ((UInt64(1) &<< shift) &<< shift &- 1)
            words[2 &* row] = length | first &<< 32
            words[2 &* row &+ 1] = unsafe UInt64(UInt(bitPattern: heap.base + offset)) & isLong | rest & ~isLong
            offset &+= Int(truncatingIfNeeded: length)
        }
        return column
    }
}
