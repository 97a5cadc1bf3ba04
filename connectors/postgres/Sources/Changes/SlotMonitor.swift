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

        /// Whether the table's snapshot is still to be taken, and will therefore contain all earlier changes.
        let isUnread: Bool

        /// The readers that a missed change stops, or none if it concerns the whole job.
        let readers: [any SeparateTable]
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

    private static func prefix(of table: TableBookmark) -> String { "\(table.slot.number)/\(table.oid)/" }

    /// Starts to watch the tables, and throws if changes have been lost since the restored checkpoint.
    func watch(_ members: [(source: ChangeSource, bookmark: TableBookmark, isUnread: Bool)]) throws(PostgresError) {
        let restored = self.comparison.withLock { $0.restored }
        let bySlot = Dictionary(grouping: members.filter { $0.bookmark.isOpened }, by: \.bookmark.slot)
        let found = bySlot.map { slot, members -> Database in
            let byTable = Dictionary(grouping: members, by: \.bookmark.oid)
            let tables = byTable.values.map { readers -> WatchedTable in
                let (bookmark, schemas) = (readers[0].bookmark, readers.compactMap(\.source.schema))
                let isUnread: Bool =
                    readers[0].source.separateTable == nil
                    ? members.contains(where: \.isUnread) : readers.allSatisfy(\.isUnread)
                return WatchedTable(
                    bookmark: bookmark,
                    columns: schemas.count == readers.count ? schemas.flatMap(\.fields).map(\.name) : nil,
                    fingerprint: CatalogFingerprint(isUnread ? [:] : restored, prefix: Self.prefix(of: bookmark)),
                    isUnread: isUnread,
                    readers: byTable.count > 1 ? readers.compactMap(\.source.separateTable) : []
                )
            }
            let capture = SlotCapture(members.map { ($0.source, $0.bookmark) })
            return Database(server: capture.server, slot: slot, publication: capture.publication, tables: tables)
        }
        self.databases.withLock { $0 = found.sorted { $0.slot.number < $1.slot.number } }
        self.refresh()
        if let gap = self.databases.withLock({ $0.flatMap(\.tables) }).filter(\.readers.isEmpty).compactMap(\.gap).first
        {
            throw gap
        }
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

    private static func examine(
        _ known: Database,
        _ connection: PostgresConnection
    ) throws(PostgresError) -> (Database, warnings: [String], changes: [String]) {
        let slots = """
            SELECT pg_current_wal_lsn() - restart_lsn, current_setting('max_slot_wal_keep_size') FROM pg_replication_slots
            WHERE slot_name = \(Quoted.literal(known.slot.name))
            """
        let slot = try connection.rows(slots, width: 2).first
        var (database, warnings, changes) = (known, [String](), [String]())
        database.retainedBytes = slot.flatMap { Int64($0[0]) }
        for (index, table) in known.tables.enumerated() where table.gap == nil {
            var now = try connection.fingerprint(
                of: table.bookmark.oid,
                columns: table.columns,
                publication: known.publication
            )
            if !table.readers.isEmpty { now.awaitPublication(after: table.fingerprint, isUnread: table.isUnread) }
            let interruption = now.interruptedPublication(since: table.fingerprint).map {
                "the publication \($0) was altered, so changes of \(table.bookmark.table) may be missing"
            }
            // The readers detect a replaced column themselves, unless an earlier version took the snapshot.
            let isUnchecked = table.columns != nil && table.bookmark.columnDigests.isEmpty
            let replacement = (isUnchecked ? now.replacedColumn(since: table.fingerprint) : nil).map {
                "the column \($0) of \(table.bookmark.table) has been replaced by another column"
            }
            let unsent: [String] = now.changes(
                since: table.fingerprint,
                of: table.bookmark.table,
                isForRecords: table.columns == nil
            ).map { "\($0), for which PostgreSQL sends no changes of rows" }
            if let message = interruption ?? replacement ?? (table.readers.isEmpty ? nil : unsent.first) {
                // The old fingerprint is kept, so that no later checkpoint can be resumed either.
                let gap = PostgresError(needingSnapshot: message)
                database.tables[index].gap = gap
                for reader in table.readers { reader.fail(because: message) }
                if table.readers.isEmpty { changes.append(gap.description) }
                continue
            }
            database.tables[index].fingerprint = now
            changes += unsent.map { "\($0); if the results must reflect it, \(SnapshotAdvice.text)" }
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
