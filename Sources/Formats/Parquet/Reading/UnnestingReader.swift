internal import Columns

/// A reader with one row for each element of a list, which takes the elements' members straight from their leaves.
final class UnnestingReader: TableReader {
    /// The maximum amount of repeated text in a batch, which is limited because the consumer may copy each repetition.
    private static let repeatedBytesLimit = 4 << 20

    private enum Origin { case row, element, position }

    private let reader: ParquetReader
    private let origins: [Origin]

    /// The requested columns for a batch of stored rows, with a value for each row or for each element.
    private var columns: [Column] = []
    private var ends = Selection(capacity: 0)
    private var elementCount = 0
    private var batchRowLimit = ColumnBatch.rowLimit

    /// The elements of the current batch, and their rows if they have been computed.
    private var elements = 0..<0
    private var knownParents: Selection?

    init(_ table: ParquetTable, _ request: ScanRequest) {
        self.reader = ParquetReader(table, request)
        self.origins = request.columns.map {
            table.part($0) == nil ? .position : table.isOfElements($0) ? .element : .row
        }
    }

    var consumedBytes: Int64 { self.reader.consumedBytes }
    var rejectedCount: Int64 { 0 }

    func open(_ split: TableSplit) throws(QueryError) {
        (self.elements, self.elementCount) = (0..<0, 0)
        try self.reader.open(split)
    }

    func advance() throws(QueryError) -> Int {
        while self.elements.upperBound == self.elementCount {
            self.columns = []
            guard try self.reader.advance() > 0 else { return 0 }
            if let lists = try self.reader.elements(), lists.elementCount > 0 { try self.load(lists) }
        }
        let start = self.elements.upperBound
        (self.elements, self.knownParents) = (start..<min(start + self.batchRowLimit, self.elementCount), nil)
        return self.elements.count
    }

    private func load(_ lists: NestedReader.Lists) throws(QueryError) {
        (self.ends, self.elementCount, self.elements) = (lists.ends, lists.elementCount, 0..<0)
        var (members, rowBytes) = (lists.columns[...], 1)
        for (position, origin) in self.origins.enumerated() {
            switch origin {
            case .element: self.columns.append(members.removeFirst())
            case .position:
                self.columns.append(Column(.int64, count: lists.elementCount))
                let (ends, numbers) = (self.ends.rows, self.columns[position].int64s)
                for row in 0..<self.ends.count {
                    for (offset, index) in ends.range(at: row).enumerated() { numbers[index] = Int64(offset &+ 1) }
                }
            case .row:
                self.columns.append(try self.reader.column(position, rows: nil))
                guard self.columns[position].storage == .bytes else { continue }
                let texts = self.columns[position].texts
                rowBytes += (0..<self.ends.count).reduce(0) { max($0, texts[$1].count) }
            }
        }
        self.batchRowLimit = min(max(Self.repeatedBytesLimit / rowBytes, 1), ColumnBatch.rowLimit)
    }

    /// Returns the stored row of each element in the current batch.
    private func parents() -> Selection {
        if let parents = self.knownParents { return parents }
        var parents = Selection(capacity: self.elements.count)
        let (ends, rows) = (self.ends.rows, parents.rows)
        var row = 0
        for index in self.elements {
            while ends[row] <= index { row &+= 1 }
            rows[parents.count] = UInt32(truncatingIfNeeded: row)
            parents.count &+= 1
        }
        self.knownParents = parents
        return parents
    }

    func column(_ position: Int, rows: Selection?) -> Column {
        guard self.origins[position] == .row else {
            let column = self.columns[position][self.elements]
            return rows.map(column.gathered) ?? column
        }
        return self.columns[position].gathered(rows.map(self.parents().selecting) ?? self.parents())
    }

    func location(ofRow row: Int) -> String? {
        row < self.elements.count ? self.reader.location(ofRow: Int(self.parents().rows[row])) : nil
    }
}
