internal import ConnectorKit

/// The assignment of tables to slots, and the checks that precede their snapshots.
extension ChangeSource {
    func discoverSplits(
        of members: [any TransactionalSource],
        known: [[StreamSplit]],
        owner: String?
    ) throws(ConnectorError) -> [StreamSplit] {
        let sources = members.compactMap { $0 as? ChangeSource }
        var restored: [StreamSplit?] = []
        for (source, splits) in zip(sources, known) {
            // The unnamed members of a union all receive the same splits.
            let own = splits.filter { TableBookmark($0.name).map { $0.table == source.table && $0.isOpened } == true }
                .sorted { (TableBookmark($0.name)?.slot.number ?? 0) < (TableBookmark($1.name)?.slot.number ?? 0) }
            restored.append(own.first { !restored.contains($0) } ?? own.first)
        }
        // A job that resumes needs no connection here, so that it waits for an unavailable server like a running one.
        var splits = restored.compactMap(\.self)
        if self.separateTable != nil, splits.contains(where: { $0.position != LogPosition.beforeSnapshot }) {
            splits = try Self.splits(of: sources, joining: restored)
        } else if let added = restored.firstIndex(of: nil) {
            guard self.separateTable != nil || !known.joined().contains(where: { TableBookmark($0.name) != nil }) else {
                throw PostgresError(needingSnapshot: "the table was not part of the job's snapshot")
                    .connectorError("read \(sources[added].summary)")
            }
            splits = try Self.bookmarks(of: sources, owner: owner).map(\.unreadSplit)
        }
        let tables = zip(sources, splits).compactMap { source, split in
            TableBookmark(split.name).map { (source, $0, split.position == LogPosition.beforeSnapshot) }
        }
        do { try self.monitor.watch(tables) } catch { throw error.connectorError("resume from the checkpoint") }
        return splits.map { split in
            guard var bookmark = TableBookmark(split.name), split.position != LogPosition.beforeSnapshot else {
                return split
            }
            bookmark.catalogDigest = self.monitor.digest(of: bookmark)
            return bookmark.name == split.name ? split : split.renamed(bookmark.name)
        }
    }

    /// Assigns one slot to the tables of each database, after checking everything that a new job needs.
    private static func bookmarks(of sources: [ChangeSource], owner: String?) throws(ConnectorError) -> [TableBookmark]
    {
        var databases: [[String]] = []
        var bookmarks: [Int: TableBookmark] = [:]
        var current = sources[0]
        do throws(PostgresError) {
            for source in sources {
                current = source
                let connection = try PostgresConnection.forCatalog(of: source.server)
                try databases.append([connection.requireReplication(on: source.server)] + connection.databaseIdentity())
            }
            for first in sources.indices where bookmarks[first] == nil {
                current = sources[first]
                let indexes = sources.indices.filter { databases[$0] == databases[first] }
                let members = indexes.map { sources[$0] }
                let name = owner.map { members.compactMap(\.slot).first ?? self.slotName(of: $0, number: first) }
                let slot = TableBookmark.Slot(
                    name: name ?? self.temporarySlotName(),
                    system: databases[first][0],
                    number: first
                )
                bookmarks.merge(zip(indexes, try self.bookmarks(of: members, sharing: slot))) { $1 }
            }
        } catch {
            throw error.connectorError("read the changes of the PostgreSQL database \(current.server)")
        }
        return sources.indices.compactMap { bookmarks[$0] }
    }

    private static func bookmarks(
        of members: [ChangeSource],
        sharing slot: TableBookmark.Slot
    ) throws(PostgresError) -> [TableBookmark] {
        let publications = Set(members.compactMap(\.publication))
        guard Set(members.compactMap(\.slot)).count <= 1, publications.count <= 1 else {
            throw PostgresError(
                "its tables name different slots or publications, but they must share one of each to see whole transactions",
                help: "use the same names for all of them, or omit these options"
            )
        }
        let connection = try PostgresConnection.forCatalog(of: members[0].server)
        var (tables, bookmarks, failures) = ([CapturedTable](), [TableBookmark](), [PostgresError]())
        for member in members {
            do throws(PostgresError) {
                let table = try member.open(beside: tables.map(\.relation.oid), connection)
                if member.separateTable != nil { try connection.requirePublication(publications.first, for: [table]) }
                bookmarks.append(try member.bookmark(of: table, in: slot))
                tables.append(table)
            } catch {
                failures.append(error)
                guard failures.count < members.count else { throw failures[0] }
                bookmarks.append(try member.failedBookmark(in: slot, after: error))
            }
        }
        try connection.requirePublication(publications.first, for: tables)
        try connection.requireCapacity(for: slot)
        return bookmarks
    }

    /// Keeps the splits that have positions, and assigns each other table to the slot of its database.
    private static func splits(
        of sources: [ChangeSource],
        joining restored: [StreamSplit?]
    ) throws(ConnectorError) -> [StreamSplit] {
        let bookmarks: [TableBookmark?] = restored.map { $0.flatMap { TableBookmark($0.name) } }
        let isRead = { (index: Int) in restored[index]?.position ?? 0 != LogPosition.beforeSnapshot }
        var present = sources.indices.filter(isRead).compactMap { index in bookmarks[index].map { (sources[index], $0) }
        }
        return try sources.indices.map { index throws(ConnectorError) in
            if isRead(index), let split = restored[index] { return split }
            do throws(PostgresError) {
                guard let bookmark = try sources[index].bookmark(joining: present) ?? bookmarks[index] else {
                    throw PostgresError(needingSnapshot: "the job has no replication slot in the table's database")
                }
                present.append((sources[index], bookmark))
                return bookmark.unreadSplit
            } catch {
                throw error.connectorError("read \(sources[index].summary)")
            }
        }
    }

    /// Returns the table's bookmark in the slot of its database, or nil if no present table is in that database.
    private func bookmark(joining present: [(ChangeSource, TableBookmark)]) throws(PostgresError) -> TableBookmark? {
        let connection = try PostgresConnection.forCatalog(of: self.server)
        var found = present.first { $0.0.server.description == self.server.description }
        for other in present where found == nil {
            let identity = try PostgresConnection.forCatalog(of: other.0.server).databaseIdentity()
            if try identity == connection.databaseIdentity() { found = other }
        }
        guard let (other, known) = found, other.publication == self.publication else { return nil }
        do throws(PostgresError) {
            let table = try self.open(beside: present.filter { $0.1.slot == known.slot }.map(\.1.oid), connection)
            try connection.requirePublication(self.publication, for: [table])
            try connection.requireFreeSlots(1)
            return try self.bookmark(of: table, in: known.slot)
        } catch {
            return try self.failedBookmark(in: known.slot, after: error)
        }
    }

    /// Opens the table, after checking that a snapshot can read it, and that it can share a slot with the others.
    private func open(beside others: [UInt32], _ connection: PostgresConnection) throws(PostgresError) -> CapturedTable
    {
        let table = try CapturedTable(named: self.table, connection)
        try connection.requireSnapshot(of: table.relation, table.layout(for: self.schema))
        try connection.requireSeparate(table.relation, from: others)
        return table
    }

    private func bookmark(of table: CapturedTable, in slot: TableBookmark.Slot) throws(PostgresError) -> TableBookmark {
        TableBookmark(
            table: self.table,
            slot: slot,
            oid: table.relation.oid,
            categories: table.categories,
            columnDigests: try table.columnDigests(for: self.schema)
        )
    }

    /// Gives up the table, or throws if the job cannot start without it.
    private func failedBookmark(
        in slot: TableBookmark.Slot,
        after error: PostgresError
    ) throws(PostgresError) -> TableBookmark {
        guard let table = self.separateTable, !error.isTransient else { throw error }
        table.fail(because: error.description)
        return TableBookmark(table: self.table, slot: slot, oid: 0, categories: "")
    }

    /// Returns a valid name that ends with the unique end of `owner`.
    private static func slotName(of owner: String, number: Int) -> String {
        let valid = owner.lowercased().suffix(48).map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "_" }
        return "\(TableBookmark.Slot.prefix)job_\(String(valid))" + (number == 0 ? "" : "_\(number)")
    }
}

extension TableBookmark {
    fileprivate var unreadSplit: StreamSplit { StreamSplit(name: self.name, position: LogPosition.beforeSnapshot) }
}

extension PostgresConnection {
    /// Throws if one table is a partition of another, under whose name alone the server would publish its changes.
    fileprivate func requireSeparate(_ table: PostgresRelation, from others: [UInt32]) throws(PostgresError) {
        guard !others.isEmpty else { return }
        let query = """
            SELECT format('%s.%s', relnamespace::regnamespace, quote_ident(relname)), oid IN (\(CapturedTable.tree(of: [table.oid])))
            FROM pg_class WHERE oid = ANY (ARRAY\(others)::oid[]) AND oid <> \(table.oid)
              AND (oid IN (\(CapturedTable.tree(of: [table.oid]))) OR oid IN (SELECT relid FROM pg_partition_ancestors(\(table.oid)::oid)))
            """
        guard let row = try self.rows(query, width: 2).first else { return }
        let (part, parent) = row[1] == "t" ? (row[0], table.description) : (table.description, row[0])
        throw PostgresError("\(part) is a partition of \(parent)", help: "read only \(parent), and filter its rows")
    }
}
