internal import Columns
internal import Expressions
internal import QueryPlan

/// A search for the first rows of one run, as for `WHERE (a, b) > (1, 2) ORDER BY a, b LIMIT 20`.
///
/// The search cuts the rows at the constants of the condition, one key column at a time, and visits the segments in the
/// requested order. A segment whose key does not decide the condition is read, but does not count towards the page.
struct KeyPage {
    /// The number of groups of equal keys that are searched; any further groups are read in full.
    private static let groupLimit = 256

    private let request: PageRequest
    private let key: [Int]
    private let run: ViewRun
    private let deletions: [ViewSnapshot.Deletions]
    private var missingCount: Int64
    private var groupCount = 0
    private var found: [Range<Int>] = []

    /// Returns ascending, disjoint parts of a run's range that include its first live rows.
    static func ranges(
        for request: PageRequest,
        in range: Range<Int>,
        ofRun index: Int,
        _ table: ViewTable
    ) -> [Range<Int>] {
        guard let first = request.order.first?.expression.columnID, table.keyColumns.contains(first) else {
            return [range]
        }
        var page = KeyPage(request, run: index, table)
        page.search(range, prefix: [:])
        return page.found.sorted { $0.lowerBound < $1.lowerBound }.reduce(into: []) { merged, next in
            let start = merged.last?.upperBound == next.lowerBound ? merged.removeLast().lowerBound : next.lowerBound
            merged.append(start..<next.upperBound)
        }
    }

    private init(_ request: PageRequest, run index: Int, _ table: ViewTable) {
        (self.request, self.key, self.missingCount) = (request, table.keyColumns, Int64(request.count))
        (self.run, self.deletions) = (table.snapshot.runs[index], table.snapshot.deletions[index])
    }

    /// Searches a group of rows whose leading key columns have the given values.
    private mutating func search(_ group: Range<Int>, prefix: [Int: Scalar]) {
        self.groupCount += 1
        guard prefix.count < self.key.count, self.groupCount <= Self.groupLimit else {
            return self.take(group, given: prefix)
        }
        let column = self.key[prefix.count]
        var segments = self.segments(of: group, prefix: prefix)
        let next = self.request.order.first { $0.expression.columnID.flatMap { prefix[$0] } == nil }
        let order = next?.expression.columnID == column ? next : nil
        if let order {
            let nulls = segments.last?.values[column] == .null ? segments.popLast() : nil
            if order.isDescending { segments.reverse() }
            if let nulls { segments.insert(nulls, at: order.areNullsFirst ? 0 : segments.count) }
        } else if segments.count > 1 {
            for (rows, values) in segments { self.take(rows, given: values) }
            return
        }
        for (rows, values) in segments where self.missingCount > 0 {
            if !PageRequest.precedes(
                self.value(column, at: rows.lowerBound),
                self.value(column, at: rows.upperBound - 1)
            ) {
                self.search(rows, prefix: values)
            } else if let order, self.request.results(given: values).lowerBound == .yes {
                self.takeFirst(of: rows, isDescending: order.isDescending, prefix: prefix)
            } else {
                self.take(rows, given: values)
            }
        }
    }

    /// Cuts a group by the next key column, and returns the segments that may match, with the key of their first rows.
    private func segments(of group: Range<Int>, prefix: [Int: Scalar]) -> [(rows: Range<Int>, values: [Int: Scalar])] {
        let column = self.key[prefix.count]
        let equal = self.request.constants(of: column).union([.null]).map {
            self.rows(in: group, where: column, is: $0)
        }
        let cuts = Set((equal + [group]).flatMap { [$0.lowerBound, $0.upperBound] }).sorted()
        return zip(cuts, cuts.dropFirst()).compactMap { start, end in
            var values = prefix
            values[column] = self.value(column, at: start)
            return self.request.results(given: values).upperBound == .yes ? (start..<end, values) : nil
        }
    }

    /// Takes the missing rows from one end of a segment in which all rows match.
    private mutating func takeFirst(of rows: Range<Int>, isDescending: Bool, prefix: [Int: Scalar]) {
        let (column, scanned) = (self.key[prefix.count], self.count(rows, isDescending: isDescending))
        guard let last = scanned.last else {
            self.missingCount -= scanned.liveCount
            return self.found.append(rows)
        }
        // Later sort keys decide which rows of the last group belong to the page.
        let value = self.value(column, at: last)
        let group = self.rows(in: rows, where: column, is: value)
        let values = prefix.merging([column: value]) { $1 }
        self.take(isDescending ? group.upperBound..<rows.upperBound : rows.lowerBound..<group.lowerBound, given: values)
        self.search(group, prefix: values)
    }

    private mutating func take(_ rows: Range<Int>, given values: [Int: Scalar]) {
        guard !rows.isEmpty else { return }
        self.found.append(rows)
        guard self.request.results(given: values).lowerBound == .yes else { return }
        self.missingCount -= self.count(rows, isDescending: false).liveCount
    }

    /// Counts live rows until the page is full, and also returns the position at which that happens.
    private func count(_ range: Range<Int>, isDescending: Bool) -> (liveCount: Int64, last: Int?) {
        let rows = self.run.rows
        var liveCount: Int64 = 0
        for step in 0..<range.count {
            let position = isDescending ? range.upperBound - 1 - step : range.lowerBound + step
            liveCount += max(rows[position].weight - ViewSnapshot.deletedCount(at: position, self.deletions), 0)
            if liveCount >= self.missingCount { return (liveCount, position) }
        }
        return (liveCount, nil)
    }

    /// Returns the rows that have a value, in a range that is sorted by the column.
    private func rows(in range: Range<Int>, where column: Int, is value: Scalar) -> Range<Int> {
        let isBefore = { (position: Int) in PageRequest.precedes(self.value(column, at: position), value) }
        guard let last = range.last, !isBefore(last) else { return range.suffix(0) }
        self.run.noteLookups(1)
        let start = range.nearPartitionPoint(isBefore)
        let end = (start..<range.upperBound).nearPartitionPoint {
            !PageRequest.precedes(value, self.value(column, at: $0))
        }
        return start..<end
    }

    private func value(_ column: Int, at position: Int) -> Scalar {
        let (page, row) = position.quotientAndRemainder(dividingBy: ColumnBatch.rowLimit)
        return self.run.pages[page].rows.columns[column][row]
    }
}
