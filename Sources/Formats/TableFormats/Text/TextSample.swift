internal import Columns
internal import ConnectorKit

/// A sample of unparsed records, taken from several files and offsets of a text table.
struct TextSample {
    /// Consecutive records of one file.
    struct Piece {
        let resource: String
        let separator: UInt8
        var batch: ColumnBatch
    }

    /// The default number of records from which types are inferred.
    static let defaultRowCount = 20_480

    /// The number of records from which statistics are estimated.
    static let statisticsRowCount = 4_096

    /// The number of positions at which a table is sampled.
    static let placeCount = 8

    /// The maximum number of bytes to read per requested record, which limits the sample size for wide tables.
    private static let bytesPerRowLimit: Int64 = 512

    /// The first records at each sampling position, from which the statistics are estimated.
    private var pieces: [Piece] = []
    private var rowCount = 0
    private var byteCount: Int64 = 0

    /// Whether the sample contains every record of the table.
    private(set) var isComplete = true

    /// Whether the sample was taken from more than one position.
    private var isSpread = false

    /// Reads about `rowCount` records, or all if it is nil, and passes each batch to `visit`.
    ///
    /// `columnCount` returns the number of columns after each batch, because a reader may discover new columns.
    init(
        of input: TableInput,
        rowCount: Int?,
        reader: any CellReader,
        columnCount: () -> Int,
        visit: (Piece) throws(QueryError) -> Void
    ) throws(QueryError) {
        let files = try input.sampledFiles(isAll: rowCount == nil)
        self.isComplete = try files.count == input.files().count
        let places = try input.sampledPlaces(isAll: rowCount == nil)
        self.isSpread = places.count > 1
        let quota = rowCount.map { max(1, $0 / max(1, places.count)) } ?? .max
        let kept = max(1, Self.statisticsRowCount / max(1, places.count))
        let readAhead = ReadAhead()
        readAhead.isSampling = rowCount != nil
        for (index, place) in places.enumerated() {
            readAhead.expect(places[index...])
            try readAhead.run { () throws(QueryError) in try reader.open(place) }
            let start = reader.offset
            let byteLimit = rowCount == nil ? .max : max(Int64(min(quota, 1 << 40)) * Self.bytesPerRowLimit, 1 << 18)
            var taken = 0
            while case let count = try reader.advance(), count > 0 {
                let columns = (0..<columnCount()).map { reader.cells($0, rows: nil) }
                let batch = ColumnBatch(columns, count: count)
                try visit(Piece(resource: place.resource, separator: reader.separator, batch: batch))
                if taken < kept, self.pieces.count < Self.statisticsRowCount {
                    var copy = BatchBuilder(columns.map(\.storage))
                    copy.append(batch[0..<min(count, kept - taken)])
                    self.pieces.append(Piece(resource: place.resource, separator: reader.separator, batch: copy.batch))
                }
                taken += count
                guard taken < quota, reader.offset - start < byteLimit else {
                    self.isComplete = false
                    break
                }
            }
            self.rowCount += taken
            self.byteCount += reader.offset - start
        }
    }

    /// Applies a transformation to each column of the sample.
    mutating func rewrite(_ transform: (Int, Column) -> Column) {
        for index in self.pieces.indices {
            self.pieces[index].batch.columns = self.pieces[index].batch.columns.enumerated().map(transform)
        }
    }

    /// Estimates the table's statistics, after its column types have been determined.
    func statistics(
        of input: TableInput,
        columns: [TextColumn],
        options: CellOptions
    ) throws(QueryError) -> TableStatistics {
        var rows = Double(self.rowCount)
        if !self.isComplete, self.byteCount > 0 {
            let bytes = try input.files().reduce(0) { $0 + $1.estimatedTextBytes }
            rows = max(rows, bytes * rows / Double(self.byteCount))
        }
        var statistics = TableStatistics(rowCount: rows.rounded())
        for (index, column) in columns.enumerated() {
            var builder = ColumnBuilder(column.field.type.storage)
            for piece in self.pieces where index < piece.batch.columns.count {
                var converter = CellConverter(column, options: options, separator: piece.separator)
                let (values, invalidRows) = try converter.convert(piece.batch.columns[index])
                if invalidRows.isEmpty { builder.append(values) }
            }
            statistics.columns.append(ColumnStatistics(sample: builder.column, rowCount: rows, isSpread: self.isSpread))
        }
        return statistics
    }
}

extension ColumnStatistics {
    /// Estimates the statistics of a column with `rowCount` rows, from a sample that consists of runs of consecutive
    /// rows.
    init(sample: Column, rowCount: Double, isSpread: Bool) {
        self.init()
        let rows = (0..<sample.count).filter { !sample.isNull($0) }
        guard !rows.isEmpty else { return }
        var (low, high, bytes) = (Double.infinity, -Double.infinity, 0)
        var isAscending = true
        for row in rows {
            let value: Double
            switch sample.storage {
            case .int64: value = Double(sample.int64s[row])
            case .double: value = sample.doubles[row]
            case .int128, .byte: continue
            case .bytes:
                bytes += sample.texts[row].count
                continue
            }
            isAscending = isAscending && value >= high
            if value.isFinite { (low, high) = (min(low, value), max(high, value)) }
        }
        let share = Double(sample.count) / max(rowCount, 1)
        // The first rows of a sorted file cover only the start of its range.
        if isAscending, !isSpread, share < 1, low < high { high = low + (high - low) / share }
        if low <= high { self.range = low...high }
        if sample.storage == .bytes { self.averageBytes = Double(bytes) / Double(rows.count) }
        var distinct = Self.distinctCount(of: sample, rows: rows, share: share)
        if sample.storage == .int64 { distinct = min(distinct, high - low + 1) }
        self.distinctCount = distinct.rounded()
    }

    /// Estimates the number of distinct values from the number of values that occur exactly once and twice in a sample
    /// drawn without replacement.
    ///
    /// A run of equal values is one observation, because consecutive rows of a sorted file are not independent. The
    /// estimator is that of Chao and Lin (2012).
    private static func distinctCount(of sample: Column, rows: [Int], share: Double) -> Double {
        let hashes = RowHashes(of: [sample], count: sample.count)
        let slotBits = Int.bitWidth - rows.count.leadingZeroBitCount + 1
        var keys = [UInt64](repeating: 0, count: 1 << slotBits)
        var counts = [Int32](repeating: 0, count: 1 << slotBits)
        var previous: UInt64?
        var (distinct, once, twice) = (0.0, 0.0, 0.0)
        for row in rows where hashes.values[row] != previous {
            let hash = hashes.values[row]
            previous = hash
            var slot = Int(hash >> UInt64(64 - slotBits))
            while counts[slot] > 0, keys[slot] != hash { slot = (slot + 1) & (keys.count - 1) }
            keys[slot] = hash
            counts[slot] += 1
            switch counts[slot] {
            case 1: (distinct, once) = (distinct + 1, once + 1)
            case 2: (once, twice) = (once - 1, twice + 1)
            case 3: twice -= 1
            default: break
            }
        }
        guard share < 1, once > 0 else { return distinct }
        return distinct + once * once / (2 * twice + once * share / (1 - share))
    }
}
