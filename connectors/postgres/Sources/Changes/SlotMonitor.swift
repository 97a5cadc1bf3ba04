internal import Synchronization

/// The manager's view of a job's slots: the log that they retain, and the statements whose effects they do not send.
final class SlotMonitor: Sendable {
    /// A table or a partition, with the versions of its file and of its columns.
    private struct Part {
        let name: String
        let file: String
        let columns: String
        let isPartition: Bool

        /// Whether the table existed before it became a partition, so that it may have had rows.
        let wasAttached: Bool
    }

    private struct Database {
        let server: PostgresServer
        let slot: TableBookmark.Slot
        let tables: [UInt32]
        var parts: [String: Part]?
        var retainedBytes: Int64?
    }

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

    func watch(_ tables: [(PostgresServer, TableBookmark)]) {
        let found = Dictionary(grouping: tables, by: \.1.slot).map {
            Database(server: $1[0].0, slot: $0, tables: $1.map(\.1.oid))
        }
        self.databases.withLock { $0 = found }
    }

    /// Queries the databases.
    ///
    /// An outage is ignored, because the readers report it.
    func refresh() {
        for (index, known) in self.databases.withLock({ $0 }).enumerated() {
            let result = self.connections.withLock { connections -> (Database, [String])? in
                if connections[index] == nil { connections[index] = try? .forCatalog(of: known.server) }
                if let connection = connections[index], let result = try? Self.examine(known, connection) {
                    return result
                }
                connections[index] = nil
                return nil
            }
            guard let (database, warnings) = result else { continue }
            self.databases.withLock { if index < $0.count { $0[index] = database } }
            for log in self.log.withLock({ $0 }) { for warning in warnings { log(warning) } }
        }
    }

    private static func examine(
        _ known: Database,
        _ connection: PostgresConnection
    ) throws(PostgresError) -> (Database, [String]) {
        let slots = """
            SELECT pg_current_wal_lsn() - restart_lsn, current_setting('max_slot_wal_keep_size') FROM pg_replication_slots
            WHERE slot_name = \(Quoted.literal(known.slot.name))
            """
        let tables = """
            SELECT oid, oid::regclass, relfilenode,
              (SELECT string_agg(xmin || ' ', '' ORDER BY attnum) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0),
              oid <> ALL (ARRAY\(known.tables)::oid[]),
              EXISTS (SELECT FROM pg_inherits i, pg_type t WHERE inhrelid = c.oid AND t.oid = reltype AND (i.xmin <> t.xmin OR reltuples > 0))
            FROM pg_class c WHERE relkind = 'r' AND oid IN (\(CapturedTable.tree(of: known.tables)))
            """
        let slot = try connection.rows(slots, width: 2).first
        let found = try connection.rows(tables, width: 6).map {
            (
                $0[0],
                Part(name: $0[1], file: $0[2], columns: $0[3], isPartition: $0[4] == "t", wasAttached: $0[5] == "t")
            )
        }
        var database = known
        (database.retainedBytes, database.parts) = (slot.flatMap { Int64($0[0]) }, Dictionary(found) { $1 })
        var warnings = known.parts.map { self.warnings(from: $0, to: database.parts ?? [:]) } ?? []
        if known.retainedBytes == nil, slot?[1] == "-1", !known.slot.isTemporary {
            warnings.append(
                "the replication slot \(known.slot.name) can fill the disk of \(known.server) while the job is stopped; "
                    + "limit it with ALTER SYSTEM SET max_slot_wal_keep_size, and drop it with weir postgres slots "
                    + "when the job is no longer needed"
            )
        }
        return (database, warnings)
    }

    private static func warnings(from old: [String: Part], to new: [String: Part]) -> [String] {
        Set(old.keys).union(new.keys).sorted().compactMap { oid -> String? in
            switch (old[oid], new[oid]) {
            case (let part?, nil) where part.isPartition: "the partition \(part.name) was dropped or detached"
            case (nil, let part?) where part.wasAttached: "the partition \(part.name) was attached"
            case (let before?, let part?) where before.file != part.file && !part.columns.hasPrefix(before.columns):
                "ALTER TABLE rewrote a column of \(part.name)"
            case (let before?, let part?) where before.file != part.file && part.isPartition:
                "the partition \(part.name) was truncated or rewritten"
            default: nil
            }
        }.map {
            "\($0), for which PostgreSQL sends no changes of rows; if the results must reflect it, \(SlotState.restartAdvice)"
        }
    }
}
