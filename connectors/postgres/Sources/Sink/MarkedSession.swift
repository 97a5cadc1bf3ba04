internal import Columns
internal import ConnectorKit

/// A writer of numbered transactions, each of which takes effect once however often it is attempted.
///
/// A row of `weir_deliveries` holds the number of the last transaction and a fence, which each new writer raises.
final class MarkedSession {
    /// The first statements of a transaction that writes.
    ///
    /// The engine discards output after its commit, so the commit must be durable.
    private static let settings = """
        SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
        SET LOCAL tcp_keepalives_idle = 10; SET LOCAL tcp_keepalives_interval = 5; SET LOCAL tcp_keepalives_count = 4;
        SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'
        """

    private let target: SinkTarget

    /// The identity as a string constant.
    private let id: String
    private var connection: PostgresConnection?
    private var fence: Int64?
    private var skippedCount = 0

    /// The highest marker that this writer has read or committed.
    private var committed: Int64 = 0

    /// The check of the table between the transactions of a stream.
    private var witness: TableWitness?

    /// Creates a session, with an identity of its own if `id` is nil.
    init(_ target: SinkTarget, id: String?, isOfStream: Bool) {
        let id = id ?? "weir-run-" + String(UInt128.random(in: 0 ... .max), radix: 36)
        self.target = target
        self.id = Quoted.literal(id)
        self.witness = isOfStream ? TableWitness(beside: id) : nil
    }

    func close() { self.connection = nil }

    /// Runs `body` with the name of the marker table, and after a failure closes the connection, which rolls back.
    private func connected<Value>(
        _ body: (PostgresConnection, String) throws(PostgresError) -> Value
    ) throws(PostgresError) -> Value {
        let markers = HelperTable.markers(beside: try self.target.table().relation).name
        let connection: PostgresConnection
        if let open = self.connection.take() {
            connection = open
        } else {
            connection = try self.target.address.outage.connect()
        }
        do {
            let value = try body(connection, markers)
            self.connection = connection
            return value
        } catch {
            // A pooler keeps the connection open while a switchover makes its server read-only.
            throw error.code == "25006" ? .disconnected(error.message) : error
        }
    }

    /// Returns the number of the last transaction without fencing.
    func peek() throws(PostgresError) -> Int64? {
        try self.connected { connection, markers throws(PostgresError) in
            try connection.value("SELECT checkpoint FROM \(markers) WHERE id = \(self.id)").flatMap { Int64($0) }
        }
    }

    /// The key of the advisory lock by which a session that is writing under this identity can be found.
    private var lockKey: String { "hashtextextended(\(self.id), 0)" }

    /// The statement that ends the unfinished transaction of a frozen or disconnected writer, which locks the marker.
    private var eviction: String {
        """
        SELECT pg_terminate_backend(pid) FROM pg_catalog.pg_locks JOIN pg_catalog.pg_stat_activity USING (pid)
        WHERE locktype = 'advisory' AND objsubid = 1 AND (classid::bigint << 32 | objid::bigint) = \(self.lockKey)
          AND usename = current_user AND datname = current_database()
        """
    }

    /// Fences off earlier writers, and returns the number of the last transaction.
    func open() throws(PostgresError) -> Int64? {
        try self.connected { connection, markers throws(PostgresError) in
            let statement = """
                \(Self.settings); \(self.eviction);
                INSERT INTO \(markers) AS m (id, fence) VALUES (\(self.id), 1)
                ON CONFLICT (id) DO UPDATE SET fence = m.fence + 1 RETURNING fence, checkpoint
                """
            let row = try connection.rows(statement, width: 2).first
            self.fence = row.flatMap { Int64($0[0]) }
            try self.checkTable(in: markers, connection)
            return row.flatMap { Int64($0[1]) }
        }
    }

    private func checkTable(in markers: String, _ connection: PostgresConnection) throws(PostgresError) {
        guard self.witness != nil else { return }
        try connection.execute("BEGIN; \(Self.settings)")
        try self.witness?.check(self.target.address, in: markers, writes: false, connection)
        try connection.execute("COMMIT")
    }

    /// Throws if another writer has raised the fence, or if the database has lost a commit.
    func checkFence() throws(PostgresError) {
        guard self.fence != nil else { return }
        _ = try self.connected { connection, markers throws(PostgresError) in
            try self.checkTable(in: markers, connection)
            return try self.marker(in: markers, "", connection)
        }
    }

    /// Returns the number of the last transaction, 0 if there is none, or nil if the marker's row is missing.
    private func marker(
        in markers: String,
        _ lock: String,
        _ connection: PostgresConnection
    ) throws(PostgresError) -> Int64? {
        let query = "SELECT fence, checkpoint FROM \(markers) WHERE id = \(self.id) \(lock)"
        guard let row = try connection.rows(query, width: 2).first else { return nil }
        let (fence, marker) = (Int64(row[0]) ?? 0, Int64(row[1]) ?? 0)
        guard fence <= self.fence ?? 0 else {
            throw PostgresError(
                "another run of the job has taken over the table and fenced this one",
                help: "run only one at a time"
            )
        }
        guard fence == self.fence, marker >= self.committed else { throw Self.restored(markers) }
        self.committed = marker
        return marker
    }

    private static func restored(_ markers: String) -> PostgresError {
        PostgresError(
            "the job's marker in \(markers) is missing or older than its last commit, so the database may have lost rows",
            help: "write the table again with a new job, or resume with --allow-duplicates to accept its contents"
        )
    }

    /// Applies output and sets the marker to `number` in one transaction, unless the marker has reached it.
    ///
    /// `recorded` is the last number that is known to be committed. `next` appends output, or returns false at the end.
    func deliver(
        _ number: Int64,
        recorded: Int64?,
        next: (inout TextWriter) throws(PostgresError) -> Bool
    ) throws(PostgresError) -> DeliveryOutcome {
        if self.fence == nil { _ = try self.open() }
        let isRetry = self.connection == nil
        return try self.connected { connection, markers throws(PostgresError) in
            // The server may not have noticed yet that this writer's previous connection is gone.
            if isRetry, try self.marker(in: markers, "", connection) != nil { try connection.execute(self.eviction) }
            try connection.execute("BEGIN; \(Self.settings); SELECT pg_advisory_xact_lock(\(self.lockKey))")
            guard let marker = try self.marker(in: markers, "FOR UPDATE", connection), marker >= recorded ?? 0 else {
                throw Self.restored(markers)
            }
            guard marker < number else {
                try connection.execute("ROLLBACK")
                return marker == number ? .wasDelivered : .markerAbove(marker)
            }
            let table: TargetTable = try self.target.table()
            var loader = try TableLoader(
                self.target.address,
                key: table.schema.isUpserted ? table.keyNames : [],
                connection
            )
            try self.witness?.check(self.target.address, in: markers, writes: true, connection)
            try loader.load(next)
            try connection.execute("UPDATE \(markers) SET checkpoint = \(number) WHERE id = \(self.id); COMMIT")
            self.committed = number
            self.report(loader.skipped)
            return .delivered
        }
    }

    /// Warns each time that the number of skipped rows has doubled.
    private func report(_ skipped: (count: Int, reason: String)) {
        let before = self.skippedCount
        self.skippedCount += skipped.count
        guard self.skippedCount.leadingZeroBitCount < before.leadingZeroBitCount else { return }
        let rows = self.skippedCount == 1 ? "1 row" : "\(self.skippedCount) rows"
        Outage.warn("skipped \(rows) that \(self.target.address) cannot store: \(skipped.reason)")
    }

    /// Removes the marker of an identity that no later run can have, if the server is still connected.
    func forget() {
        guard self.connection != nil else { return }
        _ = try? self.connected { connection, markers throws(PostgresError) in
            let ids = [self.id, self.witness?.id].compactMap(\.self).joined(separator: ", ")
            try connection.execute("\(Self.settings); DELETE FROM \(markers) WHERE id IN (\(ids))")
        }
        self.close()
    }
}
