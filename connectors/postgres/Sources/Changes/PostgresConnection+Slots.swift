/// The statements that examine and manage slots and publications.
extension PostgresConnection {
    /// The time after which a server that does not answer a query of its catalogues counts as unavailable.
    static let answerTimeout = Duration.seconds(15)

    /// Opens a connection for statements that return at once.
    static func forCatalog(
        of server: PostgresServer,
        isForReplication: Bool = false
    ) throws(PostgresError) -> PostgresConnection {
        try PostgresConnection(server, isForReplication: isForReplication) { waited throws(PostgresError) in
            if waited > Self.answerTimeout { throw .disconnected("the server does not respond") }
        }
    }

    /// Returns the first row of a query, which must exist.
    func row(_ query: String, width: Int) throws(PostgresError) -> [String] {
        guard let row = try self.rows(query, width: width).first else {
            throw PostgresError("the server sent no result")
        }
        return row
    }

    /// Checks that the server and the role allow logical replication, and returns the system identifier.
    func requireReplication(on server: PostgresServer) throws(PostgresError) -> String {
        guard self.serverVersion >= 150_000 else { throw PostgresError("changes require PostgreSQL 15 or later") }
        let row = try self.row(
            "SELECT current_setting('wal_level'), current_setting('max_wal_senders')",
            width: 2
        )
        guard row[0] == "logical" else {
            throw PostgresError(
                "the server's wal_level is \(row[0])",
                help: "run ALTER SYSTEM SET wal_level = logical, and restart the server"
            )
        }
        guard row[1] != "0" else {
            throw PostgresError(
                "the server accepts no replication connections",
                help: "run ALTER SYSTEM SET max_wal_senders = 10, and restart the server"
            )
        }
        return try Self.forCatalog(of: server, isForReplication: true).row("IDENTIFY_SYSTEM", width: 4)[0]
    }

    /// Returns values that distinguish the database from its copies, which have the same system identifier.
    func databaseIdentity() throws(PostgresError) -> [String] {
        try self.row("SELECT pg_postmaster_start_time(), current_database()", width: 2)
    }

    // MARK: Slots

    /// Returns the slots of the standbys for which the server withholds the changes of a failover slot, if it does.
    func awaitedStandbys(ofSlot name: String) throws(PostgresError) -> [String] {
        let query = """
            SELECT listed FROM regexp_split_to_table(lower(current_setting('synchronized_standby_slots')), '[ ,"]+') listed
            WHERE listed <> ''
              AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = listed AND restart_lsn >= pg_current_wal_flush_lsn())
              AND EXISTS (SELECT FROM pg_replication_slots JOIN pg_stat_activity ON pid = active_pid
                WHERE slot_name = \(Quoted.literal(name)) AND wait_event = 'WaitForStandbyConfirmation')
            """
        return try self.rows(query, width: 1).map { $0[0] }
    }

    func slot(named name: String) throws(PostgresError) -> SlotState? {
        let query = """
            SELECT confirmed_flush_lsn, wal_status = 'lost', plugin = 'pgoutput' AND database = current_database(), active_pid,
              to_jsonb(slot) ->> 'invalidation_reason'
            FROM pg_replication_slots slot WHERE slot_name = \(Quoted.literal(name))
            """
        return try self.rows(query, width: 5).first.map {
            SlotState(
                name: name,
                confirmed: LogPosition.parse($0[0]) ?? 0,
                isLost: $0[1] == "t" || !$0[4].isEmpty,
                invalidationReason: $0[4],
                isCompatible: $0[2] == "t",
                process: Int($0[3])
            )
        }
    }

    /// Lets standbys synchronise a slot, which requires a replication connection.
    func enableFailover(of slot: SlotState) throws(PostgresError) {
        // The command would wait for a slot that is in use.
        guard self.serverVersion >= 170_000, slot.process == nil else { return }
        try self.execute("ALTER_REPLICATION_SLOT \(Quoted.name(slot.name)) (FAILOVER true)")
    }

    /// Checks that a new job can use the slot, and a temporary one for its snapshot.
    func requireCapacity(for slot: TableBookmark.Slot) throws(PostgresError) {
        if slot.isTemporary {
            try SlotFeedback.checkTemporarySlot(standbyNames: self.value("SHOW synchronous_standby_names") ?? "")
        }
        let existing = try self.slot(named: slot.name)
        if let existing, !existing.isCompatible || existing.process != nil {
            let reason =
                existing.process.map { "is in use by the server process \($0)" }
                ?? "belongs to another database or plugin"
            throw PostgresError(
                "the replication slot \(slot.name) \(reason)",
                help: "choose another name with the option slot"
            )
        }
        try self.requireFreeSlots(slot.isTemporary || existing != nil ? 1 : 2)
    }

    func requireFreeSlots(_ needed: Int) throws(PostgresError) {
        let counts = try self.row(
            "SELECT count(*), current_setting('max_replication_slots') FROM pg_replication_slots",
            width: 2
        ).map { Int($0) ?? 0 }
        guard counts[0] + needed > counts[1] else { return }
        throw PostgresError(
            "\(counts[0]) of the server's \(counts[1]) replication slots are in use, and the job needs \(needed) to start",
            help: "drop unused ones with weir postgres slots, or run ALTER SYSTEM SET max_replication_slots = "
                + "\(counts[0] + needed) and restart the server"
        )
    }

    // MARK: Publications

    /// Throws if the role cannot read every row of the columns.
    func requireSnapshot(of table: PostgresRelation, _ layout: ChangeLayout) throws(PostgresError) {
        try self.require(["SELECT"], on: table, columns: layout.columns.map(\.name))
        guard try self.value("SELECT row_security_active(\(table.oid)::oid)") == "t" else { return }
        throw PostgresError(
            "row-level security would hide rows of \(table) from the snapshot, but not from the changes",
            help: "run ALTER ROLE \(Quoted.name(self.user)) BYPASSRLS"
        )
    }

    func hasPublication(_ name: String) throws(PostgresError) -> Bool {
        try self.value("SELECT 1 FROM pg_publication WHERE pubname = \(Quoted.literal(name))") != nil
    }

    /// The option without which PostgreSQL 18 refuses updates if a replica identity includes a generated column.
    private static let generatedColumns = "publish_generated_columns = stored"

    var publishesGeneratedColumns: Bool { self.serverVersion >= 180_000 }

    func creation(ofPublication name: String, for tables: [CapturedTable]) -> String {
        let names = Set(tables.map(\.relation.quoted)).sorted().joined(separator: ", ")
        let options =
            "publish_via_partition_root = true" + (self.publishesGeneratedColumns ? ", \(Self.generatedColumns)" : "")
        return "CREATE PUBLICATION \(Quoted.name(name)) FOR TABLE \(names) WITH (\(options))"
    }

    /// Returns whether Weir has created a publication for a slot and may alter it, and whether a condition holds for it.
    func ownsPublication(_ name: String, where condition: String = "true") throws(PostgresError) -> Bool {
        let query =
            "SELECT 1 FROM pg_publication WHERE pubname = \(Quoted.literal(name)) AND \(Self.isOwn) AND \(condition)"
        return try self.value(query) != nil
    }

    /// Corrects a publication that an earlier version of Weir has created.
    func publishGeneratedColumns(in name: String) throws(PostgresError) {
        guard self.publishesGeneratedColumns, try self.ownsPublication(name, where: "pubgencols = 'n'") else { return }
        try self.execute("ALTER PUBLICATION \(Quoted.name(name)) SET (\(Self.generatedColumns))")
    }

    /// Disables a publication of Weir because of which the server refuses the updates of a table, and returns that table.
    func disableIfBlocking(publication name: String, of tables: [UInt32]) throws(PostgresError) -> String? {
        guard try self.ownsPublication(name), let table = try self.blockedTable(among: tables, inPublication: name)
        else { return nil }
        // Unlike the removal of the table, this does not wait for the locks of the migration's next step.
        try self.execute("ALTER PUBLICATION \(Quoted.name(name)) SET (publish = '')")
        return table
    }

    /// Returns a published table without a usable replica identity, whose updates the server therefore refuses.
    func blockedTable(among captured: [UInt32], inPublication name: String) throws(PostgresError) -> String? {
        let members = """
            SELECT t.relid FROM pg_publication p, pg_get_publication_tables(p.pubname::text) t
            WHERE pubname = \(Quoted.literal(name)) AND (pubupdate OR pubdelete)
              AND t.relid IN (\(CapturedTable.tree(of: captured)))
            """
        let tables = try self.rows(members, width: 1).compactMap { UInt32($0[0]) }
        let query = """
            SELECT c.oid::regclass FROM pg_class c
            WHERE c.oid IN (\(CapturedTable.tree(of: tables))) AND (relispartition OR c.oid = ANY (ARRAY\(tables)::oid[]))
              AND relkind = 'r' AND CASE relreplident WHEN 'f' THEN \(CapturedTable.hasGeneratedColumn(ofKind: "v"))
                ELSE NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisvalid AND indimmediate
                  AND (relreplident = 'd' AND indisprimary OR relreplident = 'i' AND indisreplident)) END
            """
        return try self.value(query)
    }

    /// Checks that the named publication suits the tables, or else that the role can create one.
    func requirePublication(_ name: String?, for tables: [CapturedTable]) throws(PostgresError) {
        if let name, try self.hasPublication(name) { return try self.checkPublication(name, for: tables) }
        let query = """
            SELECT bool_and(pg_has_role(relowner, 'USAGE')), has_database_privilege(current_database(), 'CREATE')
            FROM pg_class WHERE oid = ANY (ARRAY\(tables.map(\.relation.oid))::oid[])
            """
        let (row, role) = (try self.row(query, width: 2), Quoted.name(self.user))
        guard row[0] == "t" else {
            throw PostgresError(
                "the role \(role) cannot publish tables that it does not own",
                help: "as their owner, run \(self.creation(ofPublication: name ?? "weir", for: tables))"
                    + (name == nil ? ", and set the option publication to weir" : "")
            )
        }
        guard row[1] == "t" else {
            throw PostgresError(
                "the role \(role) cannot create a publication",
                help: "run GRANT CREATE ON DATABASE \(Quoted.name(self.database)) TO \(role)"
            )
        }
    }

    /// Throws unless a publication sends all changes of the tables.
    func checkPublication(_ name: String, for tables: [CapturedTable]) throws(PostgresError) {
        let (literal, subject, alter) = (
            Quoted.literal(name), "the publication \(name)", "run ALTER PUBLICATION \(Quoted.name(name))"
        )
        let query =
            "SELECT pubinsert AND pubupdate AND pubdelete AND pubtruncate, pubviaroot FROM pg_publication WHERE pubname = \(literal)"
        guard let row = try self.rows(query, width: 2).first else { throw PostgresError("\(subject) no longer exists") }
        guard row[0] == "t" else {
            throw PostgresError(
                "\(subject) omits some kinds of changes",
                help: "\(alter) SET (publish = 'insert, update, delete, truncate')"
            )
        }
        for table in tables {
            let relation = table.relation
            guard relation.kind != "p" || row[1] == "t" else {
                throw PostgresError(
                    "\(subject) does not publish the partitions of \(relation) as one table",
                    help: "\(alter) SET (publish_via_partition_root = true)"
                )
            }
            let query = """
                SELECT qual IS NULL AND coalesce(array_length(attrs, 1) >= \(table.columns.count), true)
                FROM pg_get_publication_tables(\(literal)) WHERE relid = \(relation.oid)
                """
            guard let isWhole = try self.value(query) else {
                throw PostgresError("\(subject) does not contain \(relation)", help: "\(alter) ADD TABLE \(relation)")
            }
            guard isWhole == "t" else {
                throw PostgresError(
                    "\(subject) filters the rows or columns of \(relation)",
                    help: "use a publication of the whole table, and filter in the job"
                )
            }
        }
        guard self.publishesGeneratedColumns else { return }
        let blocked = """
            SELECT c.oid::regclass FROM pg_class c, pg_publication p
            WHERE c.oid IN (\(CapturedTable.tree(of: tables.map(\.relation.oid)))) AND relreplident = 'f'
              AND \(CapturedTable.hasGeneratedColumn(ofKind: "s")) AND pubname = \(literal) AND pubgencols = 'n'
            """
        guard let table = try self.value(blocked) else { return }
        throw PostgresError(
            "\(subject) omits the generated columns of \(table), so the server refuses updates and deletions of it",
            help: "\(alter) SET (\(Self.generatedColumns))",
            code: "55000"
        )
    }

    /// Drops the publications of a slot and of temporary slots, unless their slot exists or a job is about to create it.
    func dropUnusedPublications(of slot: String) throws(PostgresError) {
        let (publication, name) = (Quoted.literal(TableBookmark.Slot.publication(of: slot)), Quoted.literal(slot))
        let query = """
            SELECT pubname FROM pg_publication
            WHERE (starts_with(pubname, '\(TableBookmark.Slot.temporaryPrefix)')
                OR pubname = \(publication) AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = \(name)))
              AND \(Self.isOwn)
              AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE application_name = pubname)
            """
        for row in try self.rows(query, width: 1) {
            try self.execute("DROP PUBLICATION IF EXISTS \(Quoted.name(row[0]))")
        }
    }

    /// The comment that distinguishes Weir's publications from others with similar names.
    static let publicationComment = "Created by Weir for a replication slot."

    private static var isOwn: String {
        "obj_description(oid, 'pg_publication') = '\(Self.publicationComment)' AND pg_has_role(pubowner, 'USAGE')"
    }
}
