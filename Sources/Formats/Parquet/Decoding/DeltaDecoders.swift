internal import Columns

/// A sequence of integers in the `DELTA_BINARY_PACKED` encoding.
///
/// Source: `Encodings.md` in the Apache Parquet format repository.
struct DeltaSequence {
    private let bytes: Bytes
    private let miniblockLength: Int
    private let miniblockCount: Int

    /// The number of values that have not been read.
    private var left: Int
    private var last: Int64
    private var isAtFirst = true

    /// The offset after the current miniblock.
    private var offset = 0

    /// The byte range that holds the bit widths of the current block's remaining miniblocks.
    private var widths = 0..<0
    private var minimumDelta: Int64 = 0
    private var width = 0
    private var bit = 0
    private var leftInMiniblock = 0

    init(_ bytes: Bytes) throws(QueryError) {
        guard let length = bytes.varint(at: &self.offset), let count = bytes.varint(at: &self.offset),
            let total = bytes.varint(at: &self.offset), let first = bytes.zigzag(at: &self.offset),
            length > 0, count > 0, max(length, count, total) <= Int32.max, length % (count * 8) == 0
        else { throw .damaged("the header of a delta encoding is invalid") }
        self.bytes = bytes
        self.miniblockLength = Int(length / count)
        self.miniblockCount = Int(count)
        self.left = Int(total)
        self.last = Int64(first)
    }

    /// Returns the bytes that follow the sequence.
    ///
    /// It must be called before any value is read.
    func rest() throws(QueryError) -> Bytes {
        var copy = self
        copy.left -= 1
        while copy.left > 0 {
            try copy.startMiniblock()
            copy.left -= copy.leftInMiniblock
        }
        return self.bytes.dropping(copy.offset)
    }

    private mutating func startMiniblock() throws(QueryError) {
        if self.widths.isEmpty {
            guard let minimum = self.bytes.zigzag(at: &self.offset),
                self.miniblockCount <= self.bytes.count - self.offset
            else { throw EncodedValues.truncated }
            self.minimumDelta = Int64(minimum)
            self.widths = self.offset..<self.offset + self.miniblockCount
            self.offset += self.miniblockCount
        }
        self.width = Int(self.bytes[self.widths.removeFirst()])
        guard self.width <= 64 else { throw .damaged("a delta-encoded page has a bit width above 64") }
        self.leftInMiniblock = min(self.miniblockLength, self.left)
        self.bit = self.offset * 8
        guard self.bit + self.leftInMiniblock * self.width <= self.bytes.count * 8 else {
            throw EncodedValues.truncated
        }
        self.offset = min(self.offset + self.miniblockLength / 8 * self.width, self.bytes.count)
    }

    mutating func read(_ count: Int, into values: Cells<Int64>) throws(QueryError) {
        guard count <= self.left else { throw EncodedValues.truncated }
        var done = 0
        if self.isAtFirst, count > 0 {
            values[0] = self.last
            (done, self.left, self.isAtFirst) = (1, self.left - 1, false)
        }
        while done < count {
            if self.leftInMiniblock == 0 { try self.startMiniblock() }
            let (step, bytes, width) = (min(count - done, self.leftInMiniblock), self.bytes, self.width)
            let (mask, minimum) = (~(UInt64.max << UInt64(width)), self.minimumDelta)
            var (bit, last) = (self.bit, self.last)
            for index in done..<done + step {
                let shift = UInt64(truncatingIfNeeded: bit & 7)
                var word = bytes.word(at: bit &>> 3) &>> shift
                if width > 56 { word |= bytes.word(at: bit &>> 3 &+ 8) << (64 &- shift) }
                last &+= minimum &+ Int64(bitPattern: word & mask)
                values[index] = last
                bit &+= width
            }
            (self.bit, self.last) = (bit, last)
            self.leftInMiniblock -= step
            self.left -= step
            done += step
        }
    }
}

/// A decoder for integers in the `DELTA_BINARY_PACKED` encoding.
final class DeltaIntegerDecoder: ValueDecoder {
    private let values: EncodedValues
    private var sequence: DeltaSequence

    init(_ values: EncodedValues) throws(QueryError) {
        self.values = values
        self.sequence = try DeltaSequence(values.bytes)
    }

    func skip(_ count: Int) throws(QueryError) {
        for start in stride(from: 0, to: count, by: ColumnBatch.rowLimit) {
            try self.sequence.read(
                min(count - start, ColumnBatch.rowLimit),
                into: self.values.workspace.numbers.cells()
            )
        }
    }

    func read(_ count: Int, _ picks: Picks?, into column: inout Column, at offset: Int) throws(QueryError) {
        let (leaf, wanted) = (self.values.leaf, picks?.count ?? count)
        var buffer = self.values.workspace.numbers
        let numbers = buffer.cells(Int64.self)
        try self.sequence.read(count, into: numbers)
        if let picks { for index in 0..<wanted { numbers[index] = numbers[picks[index]] } }
        if leaf.width == 4 {
            buffer = self.values.workspace.indexes
            let narrow = buffer.cells(Int32.self)
            for index in 0..<wanted { narrow[index] = Int32(truncatingIfNeeded: numbers[index]) }
        }
        try leaf.convert(numbers: buffer.prefix(wanted * leaf.width), into: column, at: offset)
    }
}

/// A decoder for byte strings in the `DELTA_LENGTH_BYTE_ARRAY` and `DELTA_BYTE_ARRAY` encodings.
final class DeltaStringDecoder: ValueDecoder {
    /// The maximum expanded size of the values of one batch, beyond which the file is rejected.
    private static let expansionLimit = 256 << 20

    private let values: EncodedValues

    /// The length of the prefix that each value shares with the previous value, or nil if the encoding has no prefixes.
    private var prefixLengths: DeltaSequence?
    private var suffixLengths: DeltaSequence
    private var suffixes: Bytes
    private var previous = ByteSink()

    init(_ values: EncodedValues, hasPrefixes: Bool) throws(QueryError) {
        let prefixLengths = hasPrefixes ? try DeltaSequence(values.bytes) : nil
        self.values = values
        self.prefixLengths = prefixLengths
        self.suffixLengths = try DeltaSequence(prefixLengths?.rest() ?? values.bytes)
        self.suffixes = try self.suffixLengths.rest()
    }

    func skip(_ count: Int) throws(QueryError) {
        var column = Column(self.values.leaf.type.storage, count: 0)
        let none = Picks(rows: self.values.workspace.picks.cells(), count: 0, base: 0)
        for start in stride(from: 0, to: count, by: ColumnBatch.rowLimit) {
            try self.read(min(count - start, ColumnBatch.rowLimit), none, into: &column, at: 0)
        }
    }

    func read(_ count: Int, _ picks: Picks?, into column: inout Column, at offset: Int) throws(QueryError) {
        let lengths = self.values.workspace.suffixLengths.cells(Int64.self)
        let suffixBytes = try Self.readLengths(&self.suffixLengths, count, into: lengths)
        guard suffixBytes <= self.suffixes.count else { throw EncodedValues.truncated }
        let span = self.suffixes.slice(at: 0, count: suffixBytes)
        self.suffixes = self.suffixes.dropping(suffixBytes)
        let (views, wanted) = (self.values.views(for: column, at: offset), picks?.count ?? count)
        if var prefixLengths = self.prefixLengths {
            _ = try Self.readLengths(&prefixLengths, count, into: self.values.workspace.numbers.cells())
            self.prefixLengths = prefixLengths
            let block = try self.expand(span, count, picks, into: views)
            return try self.values.finishViews(
                wanted,
                areValid: block.bytes.isASCII,
                owner: block,
                into: &column,
                at: offset
            )
        }
        var (position, picked) = (0, 0)
        for index in 0..<count {
            if picked < wanted, picks?[picked] ?? index == index {
                views[picked] = TextView(padded: span.slice(at: position, count: Int(lengths[index])))
                picked &+= 1
            }
            position &+= Int(lengths[index])
        }
        try self.values.finishViews(wanted, areValid: span.isASCII, owner: self.values.page, into: &column, at: offset)
    }

    /// Reads lengths, which are 32-bit integers, and returns their sum.
    private static func readLengths(
        _ sequence: inout DeltaSequence,
        _ count: Int,
        into lengths: Cells<Int64>
    ) throws(QueryError) -> Int {
        try sequence.read(count, into: lengths)
        var total: Int64 = 0
        for index in 0..<count {
            lengths[index] &= 0xFFFF_FFFF
            total &+= lengths[index]
        }
        return Int(total)
    }

    /// Reconstructs values from their prefixes and suffixes, and returns the buffer that holds the selected values.
    private func expand(
        _ suffixes: Bytes,
        _ count: Int,
        _ picks: Picks?,
        into views: Cells<TextView>
    ) throws(QueryError) -> Buffer {
        let prefixes = self.values.workspace.numbers.cells(Int64.self)
        let lengths = self.values.workspace.suffixLengths.cells(Int64.self)
        let (wanted, width) = (picks?.count ?? count, Int64(self.values.leaf.width))
        var (previousLength, total) = (Int64(self.previous.count), 0)
        for index in 0..<count {
            guard prefixes[index] <= previousLength, width == 0 || prefixes[index] + lengths[index] == width else {
                throw .damaged("a delta-encoded string has an invalid length")
            }
            previousLength = prefixes[index] + lengths[index]
        }
        for index in 0..<wanted { total += Int(prefixes[picks?[index] ?? index] + lengths[picks?[index] ?? index]) }
        guard total <= Self.expansionLimit + suffixes.count else {
            throw .unsupported(
                "delta-encoded strings expand to more than \(Self.expansionLimit >> 20) MiB in one batch",
                help: "write the column with another encoding"
            )
        }
        let block = Buffer(byteCount: total)
        var (from, to, picked) = (0, 0, 0)
        for index in 0..<count {
            self.previous.count = Int(prefixes[index])
            self.previous.append(suffixes.slice(at: from, count: Int(lengths[index])))
            from &+= Int(lengths[index])
            guard picked < wanted, picks?[picked] ?? index == index else { continue }
            block.cells(UInt8.self).dropping(to).copy(self.previous.bytes)
            views[picked] = TextView(padded: block.bytes.slice(at: to, count: self.previous.count))
            to &+= self.previous.count
            picked &+= 1
        }
        return block
    }
}
