internal import Columns

/// A reader that collects the entries of whole rows from one leaf of a nested column.
final class EntryReader {
    private let chunk: ChunkReader
    private let rowCount: Int
    private let limit: Int
    private var row = 0

    /// The decoded entries, of which those from `next` on have not been consumed.
    private var decoded = Column(.byte, count: 0)
    private let decodedRepetitions: Buffer
    private let decodedDefinitions: Buffer
    private var next = 0

    private var repetitionBytes = ByteSink()
    private var definitionBytes = ByteSink()
    private var valueBytes = ByteSink()
    private var owners: [Buffer] = []

    /// Creates a reader that decodes at most `limit` entries at a time.
    init(_ chunk: ChunkReader, rowCount: Int, limit: Int) {
        self.chunk = chunk
        self.rowCount = rowCount
        self.limit = limit
        self.decodedRepetitions = Buffer(byteCount: limit * 4, isZeroed: true)
        self.decodedDefinitions = Buffer(byteCount: limit * 4, isZeroed: true)
    }

    /// The number of collected entries.
    var count: Int { self.definitionBytes.count / 4 }
    var repetitions: Cells<UInt32> { self.repetitionBytes.buffer.cells() }
    var definitions: Cells<UInt32> { self.definitionBytes.buffer.cells() }

    /// Replaces the collected entries with those of a range of rows, or of the selected rows in that range.
    ///
    /// Fails if there are more than `entryLimit` entries.
    func collect(rows: Range<Int>, _ selection: Selection?, entryLimit: Int) throws(QueryError) {
        let expected = self.valueBytes.count
        (self.repetitionBytes.count, self.definitionBytes.count, self.valueBytes, self.owners) = (0, 0, ByteSink(), [])
        _ = self.valueBytes.reserve(expected + expected / 8)
        var (done, count) = (0, selection?.count ?? rows.count)
        while done < count {
            var (first, length) = (0, count)
            if let chosen = selection?.rows {
                (first, length) = (Int(chosen[done]), 1)
                while done + length < count, chosen[done + length] == first + length { length += 1 }
            }
            try self.consume(rows.lowerBound + first - self.row, keepingUpTo: nil)
            try self.consume(length, keepingUpTo: entryLimit)
            done += length
        }
    }

    /// Consumes the entries of the next rows, and collects them if there is a limit.
    private func consume(_ rowCount: Int, keepingUpTo entryLimit: Int?) throws(QueryError) {
        guard rowCount > 0 else { return }
        let levels = self.decodedRepetitions.cells(UInt32.self)
        // Only the first entry of the following row shows that a row has ended, and it makes `left` negative.
        var left = rowCount
        while left >= 0, try self.refill() {
            guard left < rowCount || levels[self.next] == 0 else { throw NestedReader.inconsistent }
            var (end, count) = (self.next, self.decoded.count)
            while end < count {
                left &-= levels[end] == 0 ? 1 : 0
                if left < 0 { break }
                end &+= 1
            }
            if let entryLimit {
                guard self.count <= entryLimit else { throw NestedReader.tooLarge }
                self.keep(end - self.next)
            }
            self.next = end
        }
        self.row += rowCount
        guard left == (self.row == self.rowCount ? 0 : -1) else { throw NestedReader.inconsistent }
    }

    /// Decodes more entries if all have been consumed, and returns false at the end of the chunk.
    private func refill() throws(QueryError) -> Bool {
        guard self.next == self.decoded.count else { return true }
        (self.decoded.owners, self.next) = ([], 0)
        self.decoded = try self.chunk.readEntries(
            limit: self.limit,
            repetitions: self.decodedRepetitions.cells(),
            definitions: self.decodedDefinitions.cells()
        )
        return self.decoded.count > 0
    }

    private func keep(_ count: Int) {
        let width = self.decoded.storage.width
        self.repetitionBytes.append(self.decodedRepetitions.bytes.slice(at: self.next * 4, count: count * 4))
        self.definitionBytes.append(self.decodedDefinitions.bytes.slice(at: self.next * 4, count: count * 4))
        self.valueBytes.append(self.decoded.values.bytes.slice(at: self.next * width, count: count * width))
        if self.owners.last !== self.decoded.owners.last { self.owners += self.decoded.owners }
    }

    /// Returns the values of the collected entries whose definition level is at least `level`.
    func values(from level: UInt32, as type: SQLType) throws(QueryError) -> Column {
        let (leaf, count, levels) = (self.chunk.leaf, self.count, self.definitions)
        var column = Column(leaf.type.storage, count: count, values: self.valueBytes.buffer, owners: self.owners)
        let defined = UInt32(leaf.definitionLevel)
        var differences: UInt32 = 0
        for index in 0..<count { differences |= levels[index] ^ defined }
        if differences != 0 {
            var kept = Selection(capacity: count)
            let nulls = Buffer(byteCount: count)
            let (rows, flags) = (kept.rows, nulls.cells(UInt8.self))
            var valueCount = 0
            for index in 0..<count {
                rows[kept.count] = UInt32(truncatingIfNeeded: index)
                flags[kept.count] = levels[index] == defined ? 0 : 1
                valueCount &+= levels[index] == defined ? 1 : 0
                kept.count &+= levels[index] >= level ? 1 : 0
            }
            if kept.count < count { column = column.gathered(kept) }
            column.nulls = valueCount < kept.count ? nulls : nil
            withExtendedLifetime((kept, nulls)) {}
        }
        return try Widening.convert(leaf.validated(column), of: leaf, to: type)
    }
}
