internal import Columns
internal import Expressions
internal import QueryPlan

/// A table scan with late materialisation, which decodes each column only for the rows that have passed the preceding
/// filters.
final class TableScan {
    let reader: any TableReader
    private let output: [Int]
    private let next: any BatchConsumer
    private let hasNoKeys: Bool
    private var order: ScanOrder
    private let shortcuts: ScanShortcuts
    private let filters: [ScanCondition]
    private let aggregate: StatisticsAggregate?
    private let tracker: ThresholdTracker?

    /// The conditions that the threshold of a top N imposes on its first key and on all keys.
    private var thresholds: (leading: ScanCondition, whole: ScanCondition)?

    /// The decoded columns for the current rows, indexed as in the scan request.
    private var columns: [Column?]

    /// The reader's rows that have passed the conditions so far, or nil if all have.
    private var selection: Selection?

    /// The number of rows read, before filtering.
    private(set) var rowCount = 0

    /// The number of rows that were skipped because a function raised an exception, or nil if none may be.
    private(set) var skippedCount: Int64?

    /// Creates a scan.
    ///
    /// `keyFilters` is either empty or has one entry for each key filter in `step`.
    init(
        _ step: ScanStep,
        keyFilters: [KeyFilter?],
        _ tracker: ThresholdTracker?,
        links: [OperatorLink]
    ) throws(QueryError) {
        var request = step.request
        var conditions: [ScanCondition] = []
        var hasNoKeys = false
        for case (let hint, let filter?) in zip(step.keyFilters, keyFilters) {
            hasNoKeys = hasNoKeys || filter.range.isEmpty
            guard !filter.range.isEmpty else { continue }
            if hint.comparison == .equal {
                conditions.append(ScanCondition(.keys(filter), columns: [hint.position], cost: filter.isHashed ? 4 : 1))
            }
            guard !filter.isHashed else { continue }
            let lower: Scalar? = [.less, .lessOrEqual].contains(hint.comparison) ? nil : .int64(filter.range.lower)
            let upper: Scalar? =
                [.greater, .greaterOrEqual].contains(hint.comparison) ? nil : .int64(filter.range.upper)
            request.bounds.append(ColumnBound(field: request.columns[hint.position], lower: lower, upper: upper))
        }
        var filters = try ScanCondition.filters(of: step)
        self.filters = filters
        if let keys = tracker?.top.keys.map(\.expression) {
            let leading = try ScanCondition(Expression.always, columns: keys[0].columnIDs.sorted(), cost: 1)
            let whole = try ScanCondition(
                Expression.always,
                columns: Set(keys.flatMap(\.columnIDs)).sorted(),
                cost: .infinity
            )
            self.thresholds = (leading, whole)
            if keys[0].canFail { filters.append(leading) } else { conditions.append(leading) }
            filters.append(whole)
        }
        self.order = ScanOrder(
            filters: filters,
            keyFilters: conditions,
            output: step.output,
            columnCount: request.columns.count
        )
        self.reader = try step.table.makeReader(for: request)
        self.skippedCount = step.table.skipsErrors ? 0 : nil
        self.output = step.output
        self.next = links[0]
        self.shortcuts = step.shortcuts
        self.aggregate = step.shortcuts.aggregate.map { StatisticsAggregate($0, links: links) }
        self.tracker = tracker
        self.hasNoKeys = hasNoKeys
        self.columns = Array(repeating: nil, count: request.columns.count)
    }

    /// Whether the scan can stop because no more rows are needed.
    var isSatisfied: Bool { self.hasNoKeys || self.next.isSatisfied }

    /// Opens the split that has the given position in row order.
    func open(_ split: TableSplit, position: Int) throws(QueryError) {
        self.tracker?.open(position: position)
        try self.reader.open(split)
    }

    /// Processes the next batch of the open split.
    ///
    /// Returns false if the split is exhausted or no more rows are needed.
    func advance() throws(QueryError) -> Bool {
        guard !self.isSatisfied else { return false }
        let count = try self.reader.advance()
        guard count > 0 else { return false }
        if let conditions = self.tracker?.changedConditions() {
            try self.thresholds?.leading.replace(with: conditions.leading)
            try self.thresholds?.whole.replace(with: conditions.whole)
        }
        if let groups = self.reader.rowGroups, let rowCount = groups.startedGroupRowCount,
            try !self.needsRows(groups, rowCount: rowCount)
        {
            groups.skipGroup()
            return true
        }
        self.rowCount += count
        self.selection = nil
        defer { for position in self.columns.indices { self.columns[position] = nil } }
        self.order.advance()
        for (index, condition) in self.order.conditions.enumerated() where !condition.isRedundant {
            let batch = try self.decode(condition.columns, count: count)
            let passed: Selection
            do { passed = try self.select(condition, in: batch) } catch { throw self.locate(error) }
            guard passed.count > 0 else { return true }
            if passed.count < batch.count { self.narrow(to: passed, after: index) }
        }
        let batch = try self.decode(self.output, count: count)
        do { try self.process(batch) { rows, _ throws(QueryError) in try self.next.consume(rows) } } catch {
            throw self.locate(error)
        }
        return true
    }

    private func select(_ condition: ScanCondition, in batch: ColumnBatch) throws(QueryError) -> Selection {
        guard self.skippedCount != nil else { return try condition.select(batch) }
        var passed = Selection(capacity: batch.count)
        try self.process(batch) { rows, first throws(QueryError) in
            let part: Selection = try condition.select(rows)
            for index in 0..<part.count { passed.rows[passed.count + index] = part.rows[index] + UInt32(first) }
            passed.count += part.count
        }
        return passed
    }

    /// Passes a batch to `body`, in parts with their first row if some rows must be skipped.
    private func process(_ batch: ColumnBatch, _ body: (ColumnBatch, Int) throws(QueryError) -> Void) throws(QueryError)
    {
        guard let skipped = self.skippedCount else { return try body(batch, 0) }
        // An error keeps its row only until an operator has passed rows on, after which they cannot be repeated.
        let failures = try RowFailure.find(among: batch.count, tolerating: { $0.isSkippableInBatch && $0.row != nil }) {
            part throws(QueryError) in
            do throws(QueryError) { try body(part.count == batch.count ? batch : batch[part], part.lowerBound) } catch {
                var error = error
                error.row = error.row.map { $0 + part.lowerBound }
                throw error
            }
        }
        self.skippedCount = skipped + Int64(failures.count)
    }

    /// Applies the statistics and dictionaries of a new row group, and returns whether its rows must be read.
    private func needsRows(_ group: any RowGroupReader, rowCount: Int) throws(QueryError) -> Bool {
        var known: [Int: ValueRange] = [:]
        func range(of position: Int) -> ValueRange {
            let range = known[position] ?? group.range(of: position)
            known[position] = range
            return range
        }
        if self.shortcuts.usesStatistics {
            guard self.thresholds?.whole.range(range).mayBeTrue != false else { return false }
            for filter in self.filters {
                let result = filter.range(range)
                guard result.mayBeTrue else { return false }
                filter.isRedundant = result.isAlwaysTrue
            }
        }
        let remaining = self.filters.filter { !$0.isRedundant }
        if remaining.isEmpty, try self.aggregate?.emit(rowCount: rowCount, range) == true {
            self.rowCount += rowCount
            return false
        }
        for filter in remaining where self.shortcuts.usesDictionaries && filter.columns.count == 1 {
            // An earlier filter may guard a fallible one against values for which it is very expensive.
            guard let test = filter.expression, test.isPure, filter === remaining[0] || !test.canFail else { continue }
            // The test of a dictionary may include a NULL that no row has.
            guard !test.contains(where: { $0.observer != nil }) else { continue }
            if group.dictionary(of: filter.columns[0], isRejectedBy: filter.rejects) { return false }
        }
        return true
    }

    private func decode(_ positions: [Int], count: Int) throws(QueryError) -> ColumnBatch {
        var columns: [Column] = []
        columns.reserveCapacity(positions.count)
        for position in positions {
            if self.columns[position] == nil {
                self.columns[position] = try self.reader.column(position, rows: self.selection)
            }
            if let column = self.columns[position] { columns.append(column) }
        }
        return ColumnBatch(columns, count: self.selection?.count ?? count)
    }

    private func narrow(to passed: Selection, after condition: Int) {
        self.selection = self.selection?.selecting(passed) ?? passed
        for position in self.columns.indices {
            let isNeeded = self.order.lastUses[position] > condition
            self.columns[position] = isNeeded ? self.columns[position]?.gathered(passed) : nil
        }
    }

    /// Replaces the row number in an error with the row's location in the table.
    private func locate(_ error: QueryError) -> QueryError {
        guard let row = error.row else { return error }
        var error = error
        error.row = nil
        guard row < self.selection?.count ?? .max else { return error }
        if let location = self.reader.location(ofRow: self.selection.map { Int($0.rows[row]) } ?? row) {
            error.message += " (\(location))"
        }
        return error
    }
}
