package import Columns
package import QueryPlan

/// A snapshot of a materialized view as the input of queries.
package final class ViewTable: KeyedTable {
    private static let splitRowCount = 32 * ColumnBatch.rowLimit

    /// The offsets of a split have the position in these low bits, and the index of the run above them.
    private static let positionBits = 48

    package let summary: String
    package let fields: [Field]
    package let snapshot: ViewSnapshot
    package let keyColumns: [Int]
    package let current: @Sendable () throws(QueryError) -> (any KeyedTable)?

    package init(
        _ name: String,
        _ fields: [Field],
        _ snapshot: ViewSnapshot,
        current: @escaping @Sendable () throws(QueryError) -> (any KeyedTable)? = { nil }
    ) {
        (self.summary, self.fields, self.snapshot) = (name, fields, snapshot)
        self.current = current
        // Equal intervals and nested values can have different bytes, so they cannot be searched.
        self.keyColumns = Array(snapshot.layout.key.prefix { fields[$0].type.hasScalarOrder })
    }

    package var statistics: TableStatistics {
        let columns = self.fields.indices.map { column in
            let ranges = self.snapshot.runs.compactMap { $0.ranges[column] }
            guard let lowest = ranges.map(\.lowerBound).min(), let highest = ranges.map(\.upperBound).max() else {
                return ColumnStatistics()
            }
            return ColumnStatistics(range: Double(lowest)...Double(highest))
        }
        return TableStatistics(rowCount: Double(self.snapshot.rowCount), columns: columns)
    }

    package func rows(withKey prefix: [Scalar], limit: Int) -> ColumnBatch? {
        let snapshot = self.snapshot
        var page = PageBuilder(snapshot.layout.storages)
        guard !prefix.contains(.null) else { return page.take().rows }
        guard prefix.count <= self.keyColumns.count, let ranges = snapshot.ranges(from: prefix, through: prefix) else {
            return nil
        }
        for (run, range) in ranges.enumerated() {
            for position in range {
                let row = snapshot.runs[run].rows[position]
                let count = row.weight - ViewSnapshot.deletedCount(at: position, snapshot.deletions[run])
                guard count <= limit - page.count else { return nil }
                for _ in 0..<max(count, 0) { page.append(row, weight: 1) }
            }
        }
        return page.take().rows
    }

    /// Returns the positions in each run that can satisfy the bounds.
    private func ranges(_ bounds: [ColumnBound]) -> [Range<Int>] {
        var (lower, upper): ([Scalar], [Scalar]) = ([], [])
        for column in self.keyColumns {
            let own = bounds.filter { $0.field == column }
            let from = own.compactMap(\.lower).max { Scalar.isLess($0, $1) }
            let through = own.compactMap(\.upper).min { Scalar.isLess($0, $1) }
            if let from { lower.append(from) }
            if let through { upper.append(through) }
            guard from != nil, from == through else { break }
        }
        return self.snapshot.ranges(from: lower, through: upper) ?? self.snapshot.runs.map { 0..<$0.rows.count }
    }

    package func splits(for request: ScanRequest) -> [TableSplit] {
        self.ranges(request.bounds).enumerated().flatMap { self.splits(of: [$1], inRun: $0) }
    }

    package func splits(for request: ScanRequest, page: PageRequest) -> [TableSplit] {
        self.ranges(request.bounds).enumerated().flatMap { run, range in
            self.splits(of: KeyPage.ranges(for: page, in: range, ofRun: run, self), inRun: run)
        }
    }

    private func splits(of ranges: [Range<Int>], inRun run: Int) -> [TableSplit] {
        let rowBytes = self.snapshot.layout.rowBytes
        return ranges.flatMap { range in
            stride(from: range.lowerBound, to: range.upperBound, by: Self.splitRowCount).map { start in
                let count = min(Self.splitRowCount, range.upperBound - start)
                let offset = Int64(run << Self.positionBits + start)
                return TableSplit(
                    resource: self.summary,
                    start: offset,
                    end: offset + Int64(count),
                    weightBytes: Int64(count * rowBytes)
                )
            }
        }
    }

    package func makeReader(for request: ScanRequest) -> any TableReader {
        Reader(self.snapshot, columns: request.columns, ranges: self.ranges(request.bounds))
    }

    private final class Reader: TableReader {
        private let snapshot: ViewSnapshot
        private let columns: [Int]

        /// The positions to read, which a join may have narrowed since the splits were listed.
        private let ranges: [Range<Int>]
        private var run = 0
        private var unread = 0..<0
        private var page = ColumnBatch([], count: 0)

        /// The number of copies that remain to be returned of each row of the page, and the rows that may have some.
        private let counts = Column(.int64, count: ColumnBatch.rowLimit)
        private var unselected = 0..<0

        /// The rows of the page that form the current batch, or nil for all.
        private var selection: Selection?
        private(set) var consumedBytes: Int64 = 0

        var rejectedCount: Int64 { 0 }

        init(_ snapshot: ViewSnapshot, columns: [Int], ranges: [Range<Int>]) {
            (self.snapshot, self.columns, self.ranges) = (snapshot, columns, ranges)
        }

        func open(_ split: TableSplit) {
            self.run = Int(split.start) >> ViewTable.positionBits
            let base = self.run << ViewTable.positionBits
            self.unread = (Int(split.start) - base..<Int(split.end ?? split.start) - base).clamped(
                to: self.ranges[self.run]
            )
            self.unselected = 0..<0
            self.consumedBytes += split.weightBytes
        }

        func advance() -> Int {
            self.selection = nil
            while self.selection?.count ?? 0 == 0 {
                if self.unselected.isEmpty {
                    guard !self.unread.isEmpty else { return 0 }
                    guard self.openPage() else {
                        self.selection = nil
                        return self.page.count
                    }
                }
                self.selection = self.select()
            }
            return self.selection?.count ?? 0
        }

        /// Counts the copies of the next page's rows, or returns false if the page can be used as it is.
        private func openPage() -> Bool {
            let (index, first) = self.unread.lowerBound.quotientAndRemainder(dividingBy: ColumnBatch.rowLimit)
            let page = self.snapshot.runs[self.run].pages[index]
            self.snapshot.runs[self.run].noteScan(of: page.count)
            let (base, positions) = (self.unread.lowerBound - first, self.unread.prefix(page.count - first))
            (self.page, self.unread) = (page.rows, positions.upperBound..<self.unread.upperBound)
            let deletions = self.snapshot.deletions[self.run].map { list in
                let start = list.indices.partitionPoint { list[$0].position < positions.lowerBound }
                return list[
                    start..<(start..<list.count).nearPartitionPoint { list[$0].position < positions.upperBound }
                ]
            }
            if page.weights == nil, positions.count == page.count, deletions.allSatisfy(\.isEmpty) { return false }
            let (rows, counts) = (first..<first + positions.count, self.counts.int64s)
            if let weights = page.weights?.int64s {
                for row in rows { counts[row] = weights[row] }
            } else {
                for row in rows { counts[row] = 1 }
            }
            for list in deletions { for deletion in list { counts[deletion.position &- base] &-= deletion.count } }
            self.unselected = rows
            return true
        }

        private func select() -> Selection {
            let (limit, end) = (ColumnBatch.rowLimit, self.unselected.upperBound)
            var selection = Selection(capacity: limit)
            let (rows, counts) = (selection.rows, self.counts.int64s)
            var (row, count) = (self.unselected.lowerBound, 0)
            while row < end, count < limit {
                rows[count] = UInt32(truncatingIfNeeded: row)
                count &+= counts[row] > 0 ? 1 : 0
                if _slowPath(counts[row] > 1) { counts[row] &-= 1 } else { row &+= 1 }
            }
            (selection.count, self.unselected) = (count, row..<end)
            return selection
        }

        func column(_ position: Int, rows: Selection?) -> Column {
            let column = self.page.columns[self.columns[position]]
            let selected = rows.map { self.selection?.selecting($0) ?? $0 } ?? self.selection
            return selected.map { column.gathered($0) } ?? column
        }

        func location(ofRow row: Int) -> String? { nil }
    }
}
