internal import CPageKernels
internal import Columns

/// A decoder for booleans, which are either bit-packed or run-length encoded.
final class BooleanDecoder: ValueDecoder {
    private let values: EncodedValues
    private var bits: HybridDecoder

    init(_ values: EncodedValues, _ bits: HybridDecoder) {
        self.values = values
        self.bits = bits
    }

    func skip(_ count: Int) throws(QueryError) { try self.bits.skip(count) }

    func read(_ count: Int, _ picks: Picks?, into column: inout Column, at offset: Int) throws(QueryError) {
        let (from, to) = (self.values.workspace.indexes.cells(UInt32.self), column.flags.dropping(offset))
        try self.bits.read(count, picks, into: from)
        for index in 0..<(picks?.count ?? count) { to[index] = UInt8(truncatingIfNeeded: from[index] & 1) }
    }
}

/// A decoder for consecutive values of fixed width.
final class PlainFixedDecoder: ValueDecoder {
    private let values: EncodedValues
    private var position = 0

    init(_ values: EncodedValues) { self.values = values }

    func skip(_ count: Int) throws(QueryError) {
        let size = count * self.values.leaf.width
        guard size <= self.values.bytes.count - self.position else { throw EncodedValues.truncated }
        self.position += size
    }

    func read(_ count: Int, _ picks: Picks?, into column: inout Column, at offset: Int) throws(QueryError) {
        let start = self.position
        try self.skip(count)
        let source = self.values.bytes[start..<self.position]
        try self.values.finishFixed(source, picks, owner: self.values.page, into: &column, at: offset)
    }
}

/// A decoder for length-prefixed byte strings.
final class PlainStringDecoder: ValueDecoder {
    private let values: EncodedValues
    private var position = 0

    init(_ values: EncodedValues) { self.values = values }

    /// Skips `count` values from `start` and returns the new offset, which is past the end if the input is truncated.
    @inline(__always) private static func advance(_ bytes: Bytes, from start: Int, by count: Int) -> Int {
        var (position, left) = (start, count)
        while left > 0, position <= bytes.count {
            position &+= 4 &+ Int(bytes.load(UInt32.self, at: position))
            left &-= 1
        }
        return position
    }

    func skip(_ count: Int) throws(QueryError) {
        self.position = Self.advance(self.values.bytes, from: self.position, by: count)
        guard self.position <= self.values.bytes.count else { throw EncodedValues.truncated }
    }

    func read(_ count: Int, _ picks: Picks?, into column: inout Column, at offset: Int) throws(QueryError) {
        let (bytes, start, views) = (self.values.bytes, self.position, self.values.views(for: column, at: offset))
        let wanted = picks?.count ?? count
        var (position, consumed, lengthBits) = (start, picks == nil ? count : 0, 0)
        for index in 0..<wanted {
            if let picks {
                position = Self.advance(bytes, from: position, by: picks[index] &- consumed)
                consumed = picks[index] &+ 1
                guard position <= bytes.count else { throw EncodedValues.truncated }
            }
            let length = Int(bytes.load(UInt32.self, at: position))
            guard position &+ 4 &+ length <= bytes.count else { throw EncodedValues.truncated }
            views[index] = TextView(padded: bytes.slice(at: position &+ 4, count: length))
            position &+= 4 &+ length
            lengthBits |= length
        }
        self.position = position
        try self.skip(count - consumed)
        // Length prefixes below 128 are valid ASCII, so the whole span can usually be validated as UTF-8 in one pass.
        let span = bytes[start..<position]
        try self.values.finishViews(
            wanted,
            areValid: lengthBits < 128 && (picks == nil ? span.isValidUTF8 : wanted * 4 > count && span.isASCII),
            owner: self.values.page,
            into: &column,
            at: offset
        )
    }
}

/// A decoder for the `BYTE_STREAM_SPLIT` encoding, which stores each byte of a fixed-width value in its own stream.
final class ByteStreamSplitDecoder: ValueDecoder {
    private let values: EncodedValues
    private let total: Int
    private var position = 0
    private var joined: Buffer?

    init(_ values: EncodedValues) throws(QueryError) {
        self.values = values
        self.total = values.bytes.count / values.leaf.width
        guard values.bytes.count % values.leaf.width == 0 else {
            throw .damaged("the streams of a BYTE_STREAM_SPLIT page have different lengths")
        }
    }

    func skip(_ count: Int) throws(QueryError) {
        guard count <= self.total - self.position else { throw EncodedValues.truncated }
        self.position += count
    }

    func read(_ count: Int, _ picks: Picks?, into column: inout Column, at offset: Int) throws(QueryError) {
        let (start, width) = (self.position, self.values.leaf.width)
        try self.skip(count)
        let joined = Buffer.reusing(&self.joined, byteCount: count * width)
        let to = joined.cells(UInt8.self)
        for stream in 0..<width {
            let from = self.values.bytes.slice(at: stream * self.total + start, count: count)
            for index in 0..<count { to[index &* width &+ stream] = from[index] }
        }
        try self.values.finishFixed(joined.prefix(count * width), picks, owner: joined, into: &column, at: offset)
    }
}

/// A decoder for indexes into a dictionary whose values have been converted already.
final class DictionaryDecoder: ValueDecoder {
    private let values: EncodedValues
    private let dictionary: Column
    private var indexes: HybridDecoder

    init(_ values: EncodedValues, dictionary: Column) throws(QueryError) {
        guard values.bytes.count > 0 else { throw EncodedValues.truncated }
        guard values.bytes[0] <= 32 else { throw .damaged("the dictionary indexes have a bit width above 32") }
        self.values = values
        self.dictionary = dictionary
        self.indexes = HybridDecoder(values.bytes.dropping(1), width: Int(values.bytes[0]))
    }

    /// Decodes the `count` values of a dictionary page.
    static func dictionary(_ values: EncodedValues, count: Int) throws(QueryError) -> Column {
        let (leaf, storage) = (values.leaf, values.leaf.type.storage)
        let smallestBits = leaf.physicalType == .boolean ? 1 : leaf.width == 0 ? 32 : leaf.width * 8
        guard count <= values.bytes.count * 8 / smallestBits else { throw EncodedValues.truncated }
        if leaf.isNumber, leaf.width == 8, storage.width == 8 {
            let column = Column(storage, count: count, values: values.page)
            try leaf.convert(numbers: values.bytes.slice(at: 0, count: count * 8), into: column, at: 0)
            return column
        }
        var column = Column(storage, count: count)
        let decoder = try values.decoder(for: .plain)
        for start in stride(from: 0, to: count, by: ColumnBatch.rowLimit) {
            try decoder.read(min(count - start, ColumnBatch.rowLimit), nil, into: &column, at: start)
        }
        if storage == .bytes, column.outOfLineByteCount == 0 { column.owners = [] }
        return column
    }

    func skip(_ count: Int) throws(QueryError) { try self.indexes.skip(count) }

    func read(_ count: Int, _ picks: Picks?, into column: inout Column, at offset: Int) throws(QueryError) {
        let (indexes, wanted) = (self.values.workspace.indexes.cells(UInt32.self), picks?.count ?? count)
        try self.indexes.read(count, picks, into: indexes)
        guard indexes.allAreBelow(self.dictionary.count, count: wanted) else {
            throw .damaged("a dictionary index is out of range; the dictionary has \(self.dictionary.count) values")
        }
        let width = column.storage.width
        unsafe weir_page_gather(
            self.dictionary.values.base,
            width,
            indexes.base,
            wanted,
            column.values.base + offset * width
        )
        if column.owners.last !== self.dictionary.owners.last { column.owners += self.dictionary.owners }
    }
}
