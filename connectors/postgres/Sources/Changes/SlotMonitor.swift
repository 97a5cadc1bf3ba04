internal import Columns
internal import ConnectorKit
internal import Synchronization

/// The manager's view of a job's slots: the log that they retain, and the statements whose effects they do not send.
final class SlotMonitor: Sendable {
    private struct WatchedTable {
        let bookmark: TableBookmark

        /// The columns that queries read, or nil for records.
        let columns: [String]?
        var fingerprint: CatalogFingerprint
        var gap: PostgresError?
        var unsettled: UnsettledChange?
        let response: UnsentResponse

        /// Whether the table's snapshot is still to be taken, and will therefore contain all earlier changes.
        let isUnread: Bool

        /// The readers that a missed change stops, or none if it concerns the whole job.
        let readers: [any SeparateTable]

        /// Takes a newer fingerprint, given the description of its first unsent change.
        mutating func adopt(_ now: CatalogFingerprint, after change: String?) {
            switch (self.response, change) {
            case (.stop, let change?):
                let help: String =
                    "resume with :unsent-changes 'snapshot to receive a truncation and all rows of "
                    + "\(self.bookmark.table) again, or with 'ignore to continue without the changes"
                self.gap = PostgresError(change, help: help)
            case (.snapshot, _?): self.unsettled = UnsettledChange(now, seenAt: ChangeChannel.now)
            case _ where self.unsettled != nil: self.unsettled?.fingerprint = now
            default: self.fingerprint = now
            }
        }
    }

    private struct Database {
        let server: PostgresServer
        let slot: TableBookmark.Slot
        let publication: String
        var tables: [WatchedTable]
        var retainedBytes: Int64?
    }

    private struct Comparison {
        var restored: [String: UInt64] = [:]
        var report: @Sendable (String) -> Void = { _ in }
    }

    private let comparison = Mutex(Comparison())
    private let databases = Mutex<[Database]>([])
    private let log = Mutex<[@Sendable (String) -> Void]>([])

    /// The connection to each database.
    ///
    /// It is locked during queries, so nothing else may depend on this lock.
    private let connections = Mutex<[Int: PostgresConnection]>([:])

    var retainedBytes: Int64? {
        let sizes = self.databases.withLock { $0.compactMap(\.retainedBytes) }
        return sizes.isEmpty ? nil : sizes.reduce(0, +)
    }

    func logWarnings(to log: @escaping @Sendable (String) -> Void) { self.log.withLock { $0 = [log] } }

    func compare(with fingerprint: [String: UInt64], reporting report: @escaping @Sendable (String) -> Void) {
        self.comparison.withLock { $0 = Comparison(restored: fingerprint, report: report) }
    }

    var fingerprint: [String: UInt64] {
        self.databases.withLock { $0.flatMap(\.tables) }.reduce(into: [:]) { all, table in
            all.merge(table.fingerprint.stored(prefix: Self.prefix(of: table.bookmark))) { $1 }
        }
    }

    /// The loss of changes that stops the whole job, if there is one.
    var gap: PostgresError? {
        self.databases.withLock { $0.flatMap(\.tables) }.filter(\.readers.isEmpty).compactMap(\.gap).first
    }

    /// Returns the value of ``TableBookmark/catalogDigest``.
    func digest(of bookmark: TableBookmark) -> UInt32? {
        self.databases.withLock { $0.flatMap(\.tables) }.first {
            $0.response == .snapshot && $0.bookmark.slot == bookmark.slot && $0.bookmark.oid == bookmark.oid
        }?.fingerprint.digest
    }

    private static func prefix(of table: TableBookmark) -> String { "\(table.slot.number)/\(table.oid)/" }

    /// Starts to watch the tables, and throws if changes have been lost since the restored checkpoint.
    func watch(_ members: [(source: ChangeSource, bookmark: TableBookmark, isUnread: Bool)]) throws(PostgresError) {
        let restored = self.comparison.withLock { $0.restored }
        let bySlot = Dictionary(grouping: members.filter { $0.bookmark.isOpened }, by: \.bookmark.slot)
        let found = bySlot.map { slot, members -> Database in
            let capture = SlotCapture(members.map { ($0.source, $0.bookmark) })
            let byTable = Dictionary(grouping: members, by: \.bookmark.oid)
            let tables = byTable.values.map { readers -> WatchedTable in
                let bookmark: TableBookmark = readers[0].bookmark
                let isUnread: Bool =
                    readers[0].source.separateTable == nil
                    ? members.contains(where: \.isUnread) : readers.allSatisfy(\.isUnread)
                return WatchedTable(
                    bookmark: bookmark,
                    columns: capture.columns(of: bookmark.oid),
                    fingerprint: CatalogFingerprint(isUnread ? [:] : restored, prefix: Self.prefix(of: bookmark)),
                    response: capture.response(of: bookmark.oid),
                    isUnread: isUnread,
                    readers: byTable.count > 1 ? readers.compactMap(\.source.separateTable) : []
                )
            }
            return Database(server: capture.server, slot: slot, publication: capture.publication, tables: tables)
        }
        self.databases.withLock { $0 = found.sorted { $0.slot.number < $1.slot.number } }
        self.refresh()
        if let gap = self.gap { throw gap }
        for database in found where database.tables.allSatisfy(\.isUnread) && !database.slot.isTemporary {
            guard database.publication == TableBookmark.Slot.publication(of: database.slot.name) else { continue }
            let warning =
                "while the job is stopped, its publication \(database.publication) makes the server refuse updates of a "
                + "table that loses its key; before such a migration, run weir postgres slots --drop \(database.slot.name)"
            for log in self.log.withLock({ $0 }) { log(warning) }
        }
    }

    /// Queries the databases.
    ///
    /// An outage is ignored, because the readers report it.
    func refresh() {
        for (index, known) in self.databases.withLock({ $0 }).enumerated() {
            let result = self.connections.withLock { connections -> (Database, [String], [String])? in
                if connections[index] == nil { connections[index] = try? .forCatalog(of: known.server) }
                if let connection = connections[index], let result = try? Self.examine(known, connection) {
                    return result
                }
                connections[index] = nil
                return nil
            }
            guard let (database, warnings, changes) = result else { continue }
            // A change is reported before a checkpoint can record it as known.
            let comparison = self.comparison.withLock { $0 }
            for change in Set(changes).sorted() { comparison.report(change) }
            self.databases.withLock { if index < $0.count { $0[index] = database } }
            for log in self.log.withLock({ $0 }) { for warning in warnings { log(warning) } }
        }
    }

    /// Explains why the table's publication may have omitted changes since the last examination, if it may have.
    private static func interruption(
        of table: WatchedTable,
        _ now: CatalogFingerprint,
        _ connection: PostgresConnection
    ) throws(PostgresError) -> String? {
        guard let name = now.interruptedPublication(since: table.fingerprint) else { return nil }
        return try connection.ownsPublication(name, where: "NOT pubupdate")
            ? "Weir has disabled its publication, so that the application can still write to \(table.bookmark.table)"
            : "the publication \(name) was altered, so changes of \(table.bookmark.table) may be missing"
    }

    private static func examine(
        _ known: Database,
        _ connection: PostgresConnection
    ) throws(PostgresError) -> (Database, warnings: [String], changes: [String]) {
        let slots = """
            SELECT pg_current_wal_lsn() - restart_lsn, current_setting('max_slot_wal_keep_size'),
              pg_current_wal_lsn(), confirmed_flush_lsn
            FROM pg_replication_slots WHERE slot_name = \(Quoted.literal(known.slot.name))
            """
        let startedAt: Int64 = ChangeChannel.now
        let slot = try connection.rows(slots, width: 4).first
        let positions: [Int64] = slot?[2...].compactMap(LogPosition.parse) ?? []
        var (database, warnings, changes) = (known, [String](), [String]())
        database.retainedBytes = slot.flatMap { Int64($0[0]) }
        for (index, table) in known.tables.enumerated() where table.gap == nil {
            var now = try connection.fingerprint(
                of: table.bookmark.oid,
                columns: table.columns,
                publication: known.publication
            )
            if !table.readers.isEmpty { now.awaitPublication(after: table.fingerprint, isUnread: table.isUnread) }
            let interruption: String? = try Self.interruption(of: table, now, connection)
            // The readers detect a replaced column themselves, unless an earlier version took the snapshot.
            let isUnchecked = table.columns != nil && table.bookmark.columnDigests.isEmpty
            let replacement = (isUnchecked ? now.replacedColumn(since: table.fingerprint) : nil).map {
                "the column \($0) of \(table.bookmark.table) has been replaced by another column"
            }
            let unsent: [String] = now.changes(
                since: table.unsettled?.fingerprint ?? table.fingerprint,
                of: table.bookmark.table,
                isForRecords: table.columns == nil
            ).map { "\($0), for which PostgreSQL sends no changes of rows" }
            // After a gap, the old fingerprint is kept, so that no later checkpoint can be resumed either.
            if let message = interruption ?? replacement ?? (table.readers.isEmpty ? nil : unsent.first) {
                let gap = PostgresError(needingSnapshot: message)
                database.tables[index].gap = gap
                for reader in table.readers { reader.fail(because: message) }
                if table.readers.isEmpty, table.response == .report { changes.append(gap.description) }
                continue
            }
            database.tables[index].adopt(now, after: unsent.first)
            if table.response == .report { changes += unsent }
            guard positions.count == 2, var change = database.tables[index].unsettled else { continue }
            let isSettled: Bool = change.settle(endOfLog: positions[0], confirmed: positions[1], at: startedAt)
            database.tables[index].unsettled = isSettled ? nil : change
            if isSettled { database.tables[index].fingerprint = change.fingerprint }
        }
        if known.retainedBytes == nil, slot?[1] == "-1", !known.slot.isTemporary {
            warnings.append(
                "the replication slot \(known.slot.name) can fill the disk of \(known.server) while the job is stopped; "
                    + "limit it with ALTER SYSTEM SET max_slot_wal_keep_size, and drop it with weir postgres slots "
                    + "when the job is no longer needed"
            )
        }
        return (database, warnings, changes)
    }
}
