package import ConnectorKit

/// The lasting replication slots of one database, for `weir postgres slots`.
package struct ReplicationSlots {
    package struct Slot: Hashable, Sendable {
        package let name: String

        /// The word `active`, `inactive` or `lost`.
        package let state: String
        package let retainedBytes: Int64?
        package let confirmedPosition: String

        /// The tables in the publication that Weir created for the slot.
        package let tables: String
    }

    private let connection: PostgresConnection
    private let includesOthers: Bool

    /// Connects to a database.
    ///
    /// Unless `includesOthers` is set, only the slots that are evidently Weir's are visible.
    package init(url: String?, defaults: [String: String], includesOthers: Bool) throws(ConnectorError) {
        let call = ConnectorSettings(
            name: "postgres-changes",
            arguments: [],
            options: url.map { ["url": .string($0)] } ?? [:]
        )
        self.includesOthers = includesOthers
        do { self.connection = try .forCatalog(of: PostgresServer(call, ConnectorContext(defaults: defaults))) } catch {
            throw error.connectorError("connect to PostgreSQL")
        }
    }

    package func list() throws(ConnectorError) -> [Slot] {
        let prefix = TableBookmark.Slot.prefix
        let query = """
            SELECT slot_name, CASE WHEN wal_status = 'lost' THEN 'lost' WHEN active THEN 'active' ELSE 'inactive' END,
              pg_current_wal_lsn() - restart_lsn, confirmed_flush_lsn,
              (SELECT string_agg(prrelid::regclass::text, ', ' ORDER BY prrelid) FROM pg_publication_rel WHERE prpubid = p.oid)
            FROM pg_replication_slots LEFT JOIN pg_publication p ON pubname IN (slot_name, '\(prefix)' || slot_name)
              AND obj_description(p.oid, 'pg_publication') = '\(PostgresConnection.publicationComment)'
            WHERE database = current_database() AND NOT temporary
              AND (\(self.includesOthers) OR starts_with(slot_name, '\(prefix)') OR pubname IS NOT NULL) ORDER BY 1
            """
        do {
            return try self.connection.rows(query, width: 5).map {
                Slot(name: $0[0], state: $0[1], retainedBytes: Int64($0[2]), confirmedPosition: $0[3], tables: $0[4])
            }
        } catch {
            throw error.connectorError("list the replication slots")
        }
    }

    /// Drops an inactive slot, and the publication that Weir created for it.
    package func drop(_ name: String) throws(ConnectorError) {
        let slot = try self.list().first { $0.name == name }
        do throws(PostgresError) {
            let hasPublication = try self.connection.hasPublication(TableBookmark.Slot.publication(of: name))
            guard slot != nil || hasPublication else {
                let help = self.includesOthers ? "" : "pass --all to include the slots that Weir does not recognise"
                throw PostgresError("the database has no such slot\(self.includesOthers ? "" : " of Weir")", help: help)
            }
            guard slot?.state != "active" else { throw PostgresError("it is in use", help: "stop its job first") }
            if slot != nil { try self.connection.execute("SELECT pg_drop_replication_slot(\(Quoted.literal(name)))") }
            try self.connection.dropUnusedPublications(of: name)
        } catch {
            throw error.connectorError("drop the replication slot \(name)")
        }
    }
}
