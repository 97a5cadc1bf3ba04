internal import Columns
internal import JobsCore
internal import Locks
internal import QueryExecution
internal import QueryPlan
internal import ViewSnapshots

/// An object that keeps snapshots, until it ends or their space is needed.
protocol SnapshotHolder: AnyObject, Sendable {
    var snapshots: [ViewSnapshot] { get }

    /// The time at which the oldest of the snapshots was loaded.
    var loadedAt: Duration { get }
    func revoke()
}

extension QueryError {
    static func revoked(_ name: String) -> QueryError {
        QueryError(
            "out-of-memory",
            "the snapshot of '\(name)' that this statement was reading was outdated, and was dropped to make room",
            help: "run the statement again, or start the node with more --sql-memory"
        )
    }
}

/// One snapshot of a view as a table, whose scans fail once it has been revoked.
final class ServedSnapshot: KeyedTable, SnapshotHolder {
    /// The key in ``FollowedViews/views``.
    let oid: Int
    let generation: String
    let job: UInt64
    let version: SourceVersion

    /// A description of the input that was gone when the generation was rebuilt, if there is any.
    let loss: String?

    /// A change to the input that the job could not follow, if there is any.
    let doubt: String?

    /// The error of a row that the snapshot omits, if there is any.
    let rowError: String?

    /// The rows as a stream reads them, with one entry for each wanted table of a capture.
    let versions: [ViewVersion]
    let loadedAt: Duration
    let summary: String
    let fields: [Field]
    let statistics: TableStatistics
    let keyColumns: [Int]
    let current: @Sendable () throws(QueryError) -> (any KeyedTable)?
    private let table: Mutex<ViewTable?>

    init(
        _ table: ViewTable,
        oid: Int,
        generation: String,
        job: UInt64,
        loss: String?,
        of checkpoint: ViewCheckpoint,
        version: SourceVersion,
        versions: [ViewVersion],
        loadedAt: Duration
    ) {
        (self.job, self.loss, self.version, self.versions) = (job, loss, version, versions)
        (self.oid, self.doubt, self.rowError) = (oid, checkpoint.doubt, checkpoint.rowError)
        (self.generation, self.loadedAt, self.current) = (generation, loadedAt, table.current)
        (self.summary, self.fields) = (table.summary, table.fields)
        (self.statistics, self.keyColumns) = (table.statistics, table.keyColumns)
        self.table = Mutex(table)
    }

    var snapshots: [ViewSnapshot] { self.table.withLock { $0.map { [$0.snapshot] } } ?? [] }

    func revoke() { self.table.withLock { $0 = nil } }

    func base() throws(QueryError) -> ViewTable {
        guard let table = self.table.withLock({ $0 }) else { throw .revoked(self.summary) }
        return table
    }

    func rows(withKey prefix: [Scalar], limit: Int) -> ColumnBatch? {
        self.table.withLock { $0 }?.rows(withKey: prefix, limit: limit)
    }

    func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] { try self.base().splits(for: request) }

    func splits(for request: ScanRequest, page: PageRequest) throws(QueryError) -> [TableSplit] {
        try self.base().splits(for: request, page: page)
    }

    func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        Reader(self, try self.base().makeReader(for: request))
    }

    private final class Reader: TableReader {
        private let owner: ServedSnapshot
        private let base: any TableReader

        init(_ owner: ServedSnapshot, _ base: any TableReader) { (self.owner, self.base) = (owner, base) }

        var consumedBytes: Int64 { self.base.consumedBytes }
        var rejectedCount: Int64 { 0 }

        func open(_ split: TableSplit) throws(QueryError) { try self.base.open(split) }

        func advance() throws(QueryError) -> Int {
            _ = try self.owner.base()
            return try self.base.advance()
        }

        func column(_ position: Int, rows: Selection?) throws(QueryError) -> Column {
            try self.base.column(position, rows: rows)
        }

        func location(ofRow row: Int) -> String? { nil }
    }
}
