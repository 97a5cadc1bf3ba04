internal import Columns
internal import ConnectorKit

/// A reader that runs COPY for each split on a connection of its own, so that an idle reader holds no lock.
final class PostgresReader: TableReader {
    static let begin = "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY"

    private let table: PostgresTable
    private let request: ScanRequest
    private var connection: PostgresConnection?
    private var rows: TextRows
    private var batch = ColumnBatch([], count: 0)

    /// The value of ``consumedBytes`` at the end of the current split.
    private var endBytes: Int64 = 0
    private(set) var consumedBytes: Int64 = 0
    let rejectedCount: Int64 = 0

    init(_ table: PostgresTable, _ request: ScanRequest) {
        self.table = table
        self.request = request
        self.rows = TextRows(width: request.columns.count)
    }

    func open(_ split: TableSplit) throws(QueryError) {
        self.connection = nil
        _ = self.rows.take()
        self.endBytes = self.consumedBytes + split.weightBytes
        do {
            self.connection = try self.table.address.outage.connected { connection throws(PostgresError) in
                try self.start(split, on: connection)
                return connection
            }
        } catch {
            throw error.queryError("read \(self.table.summary)")
        }
    }

    private func start(_ split: TableSplit, on connection: PostgresConnection) throws(PostgresError) {
        try connection.execute("\(Self.begin); SET LOCAL synchronize_seqscans = off")
        if split.resource != self.table.summary, let snapshot = split.resource.split(separator: " ").last {
            do { try connection.execute("SET TRANSACTION SNAPSHOT \(Quoted.literal(String(snapshot)))") } catch {
                guard !error.isTransient, error != .interrupted else { throw error }
                throw PostgresError("the job's snapshot was lost when its connection ended", help: "run the job again")
            }
        }
        // TRUNCATE and ALTER TABLE can replace the file of a table, which then looks empty in an older snapshot.
        let (oid, source) = (self.table.description.oid, self.table.description.source)
        // The name is resolved in the newest catalogue. Another table is as good if the snapshot has it under that name.
        let (current, names) = (
            "\(Quoted.literal(source))::regclass::oid", "pg_catalog.parse_ident(\(Quoted.literal(source)))"
        )
        let named =
            "SELECT FROM pg_catalog.pg_class WHERE oid = \(current) AND relname = (\(names))[cardinality(\(names))]"
        let isReplaced = oid == 0 ? "false" : "\(current) <> \(oid)::oid AND NOT EXISTS (\(named))"
        let select = self.table.select(self.request, from: split.start, to: split.end)
        let check = """
            EXPLAIN \(select);
            SELECT \(isReplaced) OR EXISTS (SELECT FROM pg_catalog.pg_locks JOIN pg_catalog.pg_class c ON c.oid = relation
              WHERE pid = pg_backend_pid() AND relkind IN ('r', 'm') AND relfilenode NOT IN (0, pg_relation_filenode(c.oid)))
            """
        guard try connection.value(check) == "f" else {
            throw PostgresError(
                "the table was truncated, rewritten or replaced after the job started",
                help: "run the job again"
            )
        }
        // A query may compute for a long time before its first row, also for the lookup table of a stream.
        if ConnectorCaller.current == nil { connection.whileWaiting = { _ in } }
        try connection.execute("COPY (\(select)) TO STDOUT")
    }

    func advance() throws(QueryError) -> Int {
        guard let connection = self.connection else { return 0 }
        do {
            let (byteCount, isAtEnd) = try Self.fill(&self.rows, from: connection)
            self.consumedBytes = isAtEnd ? self.endBytes : min(self.consumedBytes + Int64(byteCount), self.endBytes)
            if isAtEnd { self.connection = nil }
        } catch {
            var failure = error.queryError("read \(self.table.summary)")
            if error.isTransient { failure.help = "a read cannot continue on another snapshot, so run the job again" }
            throw failure
        }
        self.batch = self.rows.take()
        return self.batch.count
    }

    private static func fill(
        _ rows: inout TextRows,
        from connection: PostgresConnection
    ) throws(PostgresError) -> (byteCount: Int, isAtEnd: Bool) {
        var byteCount = 0
        while !rows.isFull {
            switch try connection.readCopy() {
            case .data(let line):
                guard rows.append(copyLine: line) else { throw PostgresError("the server sent a malformed row") }
                byteCount &+= line.count
            case .pending: try connection.wait()
            case .end: return (byteCount, true)
            }
        }
        return (byteCount, false)
    }

    func column(_ position: Int, rows: Selection?) throws(QueryError) -> Column {
        let (index, text) = (self.request.columns[position], self.batch.columns[position])
        let (column, field) = (self.table.description.columns[index], self.table.fields[index])
        do throws(QueryError) {
            guard field.isNullable || text.nulls == nil else {
                throw QueryError(
                    "invalid-value",
                    "the column \(Quoted.name(column.name)) contains NULL",
                    help: "declare it without NOT NULL"
                )
            }
            // Rounding could make two keys equal.
            let key = self.table.description.schema.primaryKey
            let losses = key.contains(index) ? nil : self.table.losses
            return try column.values(rows.map(text.gathered) ?? text, as: field.type, losses: losses)
        } catch {
            var help = error.help
            if self.table.losses.isForRecords, error.code == "invalid-cast" {
                help = column.type.builtin == .numeric ? "set :decimals 'text" : "convert the column with :query"
            }
            throw QueryError(error.code, "cannot read \(self.table.summary): \(error.message)", help: help)
        }
    }

    func location(ofRow row: Int) -> String? { nil }
}
