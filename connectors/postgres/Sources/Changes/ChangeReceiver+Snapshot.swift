internal import Columns
internal import Platform
internal import Synchronization

/// The creation of a slot together with its snapshot, and its removal.
extension ChangeReceiver {
    /// The number of times, 20 ms apart, that the removal checks whether the server has noticed the end of the session.
    private static let departureLimit = 150

    /// Reads all tables as of the position at which the slot starts.
    ///
    /// The slot is temporary until the snapshot is complete, so a job that is killed before that retains no log.
    func readSnapshot(_ connection: PostgresConnection) throws(PostgresError) {
        let slot = self.capture.slot
        let temporary = slot.isTemporary ? slot.name : ChangeSource.temporarySlotName()
        self.warn(nil)
        connection.whileWaiting = self.waiting(for: "a lock on a table, in order to publish it")
        try self.createPublication(connection)
        let start: Int64 = try self.copy(self.capture, in: temporary, truncates: self.capture.isSeparable, connection) {
        }
        if !slot.isTemporary { try self.keep(temporary, at: start, connection) }
        self.channel.state.withLock { $0.snapshotPosition = start }
        self.publish(through: start, mark: CommitMark(position: start))
    }

    /// Adds a truncation and the rows of some members to the current batch, and returns the position of those rows.
    func readAgain(
        _ members: [Int],
        keepAlive: @escaping () throws(PostgresError) -> Void
    ) throws(PostgresError) -> Int64 {
        let (capture, connection) = (self.capture.selecting(members), try self.connect(isForReplication: true))
        defer { connection.close() }
        try connection.execute("SET lock_timeout = 0")
        return try self.copy(capture, in: ChangeSource.temporarySlotName(), truncates: true, connection, keepAlive)
    }

    /// Creates a temporary slot, adds the rows of its snapshot to the current batch, and returns its position.
    private func copy(
        _ capture: SlotCapture,
        in temporary: String,
        truncates: Bool,
        _ connection: PostgresConnection,
        _ keepAlive: @escaping () throws(PostgresError) -> Void
    ) throws(PostgresError) -> Int64 {
        func waiting(for reason: String) -> (Duration) throws(PostgresError) -> Void {
            let wait = self.waiting(for: reason)
            return { waited throws(PostgresError) in
                try keepAlive()
                try wait(waited)
            }
        }
        connection.whileWaiting = self.watchingKeys(
            waiting(for: "open transactions to end, in order to create the replication slot")
        )
        try connection.execute("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")
        let command = "CREATE_REPLICATION_SLOT \(Quoted.name(temporary)) TEMPORARY LOGICAL pgoutput (SNAPSHOT 'use')"
        guard let start = LogPosition.parse(try connection.row(command, width: 4)[1]) else {
            throw MessageCursor.malformed
        }
        let time = SystemWallClock().millisecondsSince1970
        connection.whileWaiting = waiting(for: "a lock or for data, in order to send the snapshot")
        let tables = try capture.open(connection)
        // A table that is rewritten after the snapshot appears empty in it. The locks prevent that from here on.
        let rewritten = """
            SET LOCAL row_security = off; \(tables.map { "SELECT FROM \($0.relation.quoted) LIMIT 0;" }.joined())
            SELECT 1 FROM pg_class WHERE oid IN (\(CapturedTable.tree(of: capture.tables)))
              AND relkind = 'r' AND relfilenode IS DISTINCT FROM pg_relation_filenode(oid)
            """
        guard try connection.value(rewritten) == nil else { throw .concurrentChange }
        let fingerprints: [UInt32: CatalogFingerprint] = try capture.fingerprints(connection)
        for (member, table) in zip(capture.members, tables) {
            try PostgresError.concerning(member.index) { () throws(PostgresError) in
                try self.copy(table, for: member, time: time, truncates: truncates, connection)
            }
        }
        connection.whileWaiting = self.waiting()
        try connection.execute("COMMIT")
        self.batchFingerprints.merge(fingerprints) { $1 }
        return start
    }

    /// Extends a wait by the check for a migration, which no lock prevents before the snapshot has started.
    private func watchingKeys(
        _ wait: @escaping (Duration) throws(PostgresError) -> Void
    ) -> (Duration) throws(PostgresError) -> Void {
        var (checkedAt, observer) = (ContinuousClock.now, PostgresConnection?.none)
        return { [unowned self] waited throws(PostgresError) in
            try wait(waited)
            guard checkedAt.duration(to: .now) >= .seconds(1) else { return }
            checkedAt = .now
            if observer == nil { observer = try self.connect() }
            guard
                let table = try observer?.blockedTable(
                    among: self.capture.tables,
                    inPublication: self.capture.publication
                )
            else { return }
            throw PostgresError(needingSnapshot: "\(table) has lost its replica identity")
        }
    }

    /// Creates the publication, which must be older than the slot for its changes to be decoded.
    private func createPublication(_ connection: PostgresConnection) throws(PostgresError) {
        let (name, tables) = (self.capture.publication, try self.capture.open(connection))
        var statements = connection.creation(ofPublication: name, for: tables)
        if self.capture.namedPublication == nil, !self.capture.isJoining {
            // Another job may be dropping the same leftovers.
            try? connection.dropUnusedPublications(of: self.capture.slot.name)
            if try connection.ownsPublication(name, where: "NOT pubupdate") {
                try connection.execute("DROP PUBLICATION \(Quoted.name(name))")
            }
            statements += "; COMMENT ON PUBLICATION \(Quoted.name(name)) IS '\(PostgresConnection.publicationComment)'"
        }
        if !self.capture.isJoining, try !connection.hasPublication(name) { try connection.execute(statements) }
        for (member, table) in zip(self.capture.members, tables)
        where self.capture.isSeparable && self.capture.namedPublication == nil {
            try PostgresError.concerning(member.index) { () throws(PostgresError) in
                try connection.publish(table, in: name)
            }
        }
        try self.capture.checkPublication(for: tables, connection)
    }

    private func copy(
        _ table: CapturedTable,
        for member: SlotCapture.Member,
        time: Int64,
        truncates: Bool,
        _ connection: PostgresConnection
    ) throws(PostgresError) {
        var builder = PageBuilder(member: member.index, layout: try table.layout(for: member.source.schema))
        if truncates { try builder.append(.truncate, [], time: time) }
        if let page = builder.take() { try self.store(page) }
        let columns = Quoted.names(builder.layout.columns.map(\.name))
        try connection.execute("COPY (SELECT \(columns) FROM \(table.relation.quoted)) TO STDOUT")
        var hasEnded = false
        while !hasEnded {
            switch try connection.readCopy() {
            case .data(let line): try builder.append(copyLine: line, time: time)
            case .pending: try connection.wait()
            case .end: hasEnded = true
            }
            guard hasEnded || builder.isFull, let page = builder.take() else { continue }
            try connection.whileWaiting(.zero)
            self.warn(nil)
            try self.store(page)
        }
    }

    /// Replaces the temporary slot with the lasting one.
    ///
    /// An existing slot is kept, because the server skips its transactions before the snapshot.
    private func keep(_ temporary: String, at start: Int64, _ connection: PostgresConnection) throws(PostgresError) {
        let (existing, name) = (
            try connection.slot(named: self.capture.slot.name), Quoted.literal(self.capture.slot.name)
        )
        let isUnusable = existing.map { $0.isLost && $0.isCompatible } ?? false
        if isUnusable { try connection.execute("SELECT pg_drop_replication_slot(\(name))") }
        if existing == nil || isUnusable {
            self.createdAt = start
            try connection.execute(
                "SELECT pg_copy_logical_replication_slot(\(Quoted.literal(temporary)), \(name), false)"
            )
        }
        try connection.execute("DROP_REPLICATION_SLOT \(Quoted.name(temporary))")
    }

    /// Removes what this run has created, unless a checkpoint may need it or another run is using it.
    func removeUnneededSlot() throws(PostgresError) {
        let slot = self.capture.slot
        guard !self.capture.isJoining, slot.isTemporary || !self.channel.state.withLock({ $0.isNeeded }) else { return }
        let connection = try PostgresConnection.forCatalog(of: self.capture.server)
        let sessions =
            "SELECT 1 FROM pg_stat_activity WHERE application_name = \(Quoted.literal(self.capture.ownPublication))"
        for _ in 0..<Self.departureLimit {
            guard try connection.value(sessions) == nil else {
                self.channel.wakeup.wait(milliseconds: 20)
                continue
            }
            if let found = try connection.slot(named: slot.name), found.confirmed == self.createdAt {
                try connection.execute("SELECT pg_drop_replication_slot(\(Quoted.literal(slot.name)))")
            }
            return try connection.dropUnusedPublications(of: slot.name)
        }
    }
}
