package import Columns
internal import Expressions
internal import StreamQuery

/// A bounded input whose records may replace or delete earlier ones.
protocol ChangeLog: VersionedTable {
    var table: StreamInputTable { get }
    var warn: @Sendable (String) -> Void { get }

    /// Applies the changes of a split in order, and returns the number of records that were skipped.
    func apply(_ split: TableSplit, to rows: inout LatestRows) throws(QueryError) -> Int64
}

extension ChangeLog {
    var warn: @Sendable (String) -> Void { self.table.layout.warn }
    var summary: String { self.table.summary }
    var fields: [Field] { self.table.fields }
    var statistics: TableStatistics { self.table.statistics }
    var versions: (any Table)? { VersionTable(self, of: self) }
}

/// All versions of the rows in a log, for a temporal join in a batch query.
final class VersionTable: Table {
    private let log: any ChangeLog
    private let time: Expression
    fileprivate let origin: any Table

    init?(_ log: any ChangeLog, of origin: any Table) {
        guard let watermark = log.table.streaming.watermark, !log.table.streaming.primaryKey.isEmpty else { return nil }
        (self.log, self.origin) = (log, origin)
        self.time = watermark.expression ?? .column(watermark.field, log.fields[watermark.field].type)
    }

    var summary: String { "the versions of \(self.log.summary)" }
    var fields: [Field] { self.log.fields + [Field("replaced_at", self.time.type)] }
    var statistics: TableStatistics { TableStatistics(rowCount: self.log.statistics.rowCount) }

    func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] { try self.log.splits(for: request) }

    func makeReader(for request: ScanRequest) -> any TableReader {
        LatestRowReader(self.log, columns: request.columns, versionedBy: self.time)
    }
}

extension Table {
    /// The table whose versions this table has, or else the table itself.
    package var unversioned: any Table { (self as? VersionTable)?.origin ?? self }
}

/// A reader that applies all changes of a log before it returns the rows, or their versions.
final class LatestRowReader: TableReader {
    private let log: any ChangeLog
    private let time: Expression?
    private let fields: [Int]
    private let positions: [Int]
    private var latest: LatestRows?
    private var rows = ColumnBatch([], count: 0)
    private(set) var consumedBytes: Int64 = 0
    private(set) var rejectedCount: Int64 = 0

    init(_ log: any ChangeLog, columns: [Int], versionedBy time: Expression? = nil) {
        let needed = Set(columns + log.table.streaming.primaryKey).union(time?.columnIDs ?? [])
        let fields = log.fields.indices.filter(needed.contains)
        (self.log, self.fields) = (log, fields)
        self.positions = columns.map { fields.firstIndex(of: $0) ?? fields.count }
        self.time = time?.replacingColumns { id, type in fields.firstIndex(of: id).map { .column($0, type) } }
    }

    func open(_ split: TableSplit) throws(QueryError) {
        var latest = LatestRows(self.log.table, fields: self.fields)
        if let time = self.time { latest.history = try RowHistory(of: self.log.table, time: time) }
        self.rejectedCount += try self.log.apply(split, to: &latest)
        if latest.history?.hasNullTime == true {
            self.log.warn("a temporal join ignores versions of '\(self.log.table.streaming.name)' whose time is NULL")
        }
        self.consumedBytes += split.weightBytes
        self.latest = latest
    }

    func advance() throws(QueryError) -> Int {
        self.rows = try self.latest?.take() ?? self.rows
        return self.rows.count
    }

    func column(_ position: Int, rows: Selection?) -> Column {
        let column = self.rows.columns[self.positions[position]]
        return rows.map(column.gathered) ?? column
    }

    func location(ofRow row: Int) -> String? { nil }
}

extension DecodedChanges {
    /// Throws if a batch query must not skip one of the rejected records.
    func check(_ policy: MalformedPolicy, place: (Int) -> String) throws(QueryError) {
        guard let rejected = self.rejected.first(where: { policy == .fail || $0.isTruncation }) else { return }
        throw QueryError(
            "invalid-record",
            "cannot read \(place(rejected.record)): \(rejected.reason)",
            help: rejected.isTruncation || rejected.suggestsOption ? "" : "set on_error = 'skip' to skip such records"
        )
    }
}
