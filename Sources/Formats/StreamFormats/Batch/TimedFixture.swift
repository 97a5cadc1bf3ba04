package import Columns
internal import ConnectorKit
internal import Expressions
package import SQLBinder
internal import StreamQuery

extension StreamFormats {
    /// Returns the fixture of an append-only stream with a watermark for a batch query, or nil for any other table.
    package func timedFixture(_ reference: TableReference, stored: any Table) throws(QueryError) -> (any Table)? {
        guard reference.options[Fixture.timedOption] != nil, let watermark = reference.watermark else { return nil }
        let time = watermark.expression ?? .column(watermark.field, stored.fields[watermark.field].type)
        let policy = try self.options(of: reference).onError
        return TimedFixture(stored, time: time, skipsErrors: policy != .fail)
    }
}

/// A fixture in which a record whose event time is NULL is malformed.
private final class TimedFixture: Table {
    let base: any Table
    let time: Expression
    let skipsErrors: Bool

    init(_ base: any Table, time: Expression, skipsErrors: Bool) {
        (self.base, self.time, self.skipsErrors) = (base, time, skipsErrors)
    }

    var summary: String { self.base.summary }
    var fields: [Field] { self.base.fields }
    var statistics: TableStatistics { self.base.statistics }

    /// Adds the fields of the event time, and removes the filters, because a stream checks every record.
    private func widened(_ request: ScanRequest) -> ScanRequest {
        ScanRequest(columns: request.columns + self.time.columnIDs.subtracting(request.columns).sorted())
    }

    func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        try self.base.splits(for: self.widened(request))
    }

    func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        try TimedFixtureReader(self, self.widened(request))
    }
}

private final class TimedFixtureReader: TableReader {
    private let table: TimedFixture
    private let base: any TableReader
    private let time: Evaluator
    private let columnCount: Int
    private var rows = ColumnBatch([], count: 0)
    private var skippedCount: Int64 = 0

    /// The position of each current row in the batch of the underlying reader.
    private var kept: [Int] = []

    init(_ table: TimedFixture, _ request: ScanRequest) throws(QueryError) {
        let fields = request.columns
        let time = table.time.replacingColumns { id, type in fields.firstIndex(of: id).map { .column($0, type) } }
        (self.table, self.columnCount) = (table, fields.count)
        self.base = try table.base.makeReader(for: request)
        self.time = try Evaluator([time])
    }

    var consumedBytes: Int64 { self.base.consumedBytes }
    var rejectedCount: Int64 { self.base.rejectedCount + self.skippedCount }

    func open(_ split: TableSplit) throws(QueryError) { try self.base.open(split) }

    func advance() throws(QueryError) -> Int {
        while case let count = try self.base.advance(), count > 0 {
            var columns: [Column] = []
            for position in 0..<self.columnCount { columns.append(try self.base.column(position, rows: nil)) }
            let batch = ColumnBatch(columns, count: count)
            let times = try? self.time.evaluate(batch)[0]
            self.kept = []
            for row in 0..<count {
                if try self.accepts(row, of: batch, times: times) { self.kept.append(row) }
            }
            self.skippedCount += Int64(count - self.kept.count)
            guard !self.kept.isEmpty else { continue }
            self.rows = batch.gathered(Selection(self.kept))
            return self.kept.count
        }
        return 0
    }

    /// Returns whether a row has an event time; `times` is nil if that of some row cannot be computed.
    private func accepts(_ row: Int, of batch: ColumnBatch, times: Column?) throws(QueryError) -> Bool {
        var reason = "is NULL"
        do throws(QueryError) {
            var isNull = times?.isNull(row)
            if isNull == nil { isNull = try self.time.evaluate(batch[row..<row + 1])[0].isNull(0) }
            if isNull == false { return true }
        } catch {
            reason = "cannot be computed: \(error.message)"
        }
        if self.table.skipsErrors { return false }
        let place = self.base.location(ofRow: row) ?? self.table.summary
        throw QueryError(
            "invalid-record",
            "cannot read a record (\(place)): its event time \(reason)",
            help: "set on_error = 'skip' to skip such records"
        )
    }

    func column(_ position: Int, rows: Selection?) -> Column {
        let column = self.rows.columns[position]
        return rows.map(column.gathered) ?? column
    }

    func location(ofRow row: Int) -> String? { row < self.kept.count ? self.base.location(ofRow: self.kept[row]) : nil }
}
