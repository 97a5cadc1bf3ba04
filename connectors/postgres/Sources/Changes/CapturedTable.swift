internal import Columns

/// A table whose changes can be published without making the application's updates fail.
struct CapturedTable {
    let relation: PostgresRelation

    /// The sets of columns by which changes can identify a row, of which the first is the default.
    ///
    /// An empty set stands for the whole row.
    let keys: [[String]]

    /// The `attnum` of each of the relation's columns.
    private let numbers: [Int]

    /// The columns that every version of the server sends.
    var columns: [PostgresColumn] { self.relation.columns.filter { !$0.isGenerated } }

    init(named name: String, _ connection: PostgresConnection) throws(PostgresError) {
        let table: PostgresRelation
        do { table = try connection.relation(named: name) } catch {
            throw error.code == "42P01" ? PostgresError("the table \(name) does not exist", help: error.help) : error
        }
        guard ["r", "p"].contains(table.kind) else {
            throw PostgresError(
                "\(table) is not a table, so it has no changes",
                help: "read the tables on which it is based"
            )
        }
        let (isFull, usesIndex) = (table.replicaIdentity == "f", table.replicaIdentity == "i")
        // A deferrable key is not unique while a transaction runs.
        let usable = "indimmediate AND indisvalid AND indpred IS NULL"
        var keys = try connection.keys(
            of: table.oid,
            where: "\(usesIndex ? "indisreplident" : "indisprimary") AND \(usable)"
        )
        let hasPrimaryKey = !usesIndex && !keys.isEmpty
        if isFull { keys += try [[]] + connection.keys(of: table.oid, where: "indisunique AND \(usable)") }
        let required = Set(table.columns.filter { !$0.isGenerated && !$0.isNullable }.map(\.name))
        self.keys = keys.filter { required.isSuperset(of: $0) }
        self.relation = table
        let query =
            "SELECT attnum FROM pg_attribute WHERE attrelid = \(table.oid) AND attnum > 0 AND NOT attisdropped ORDER BY 1"
        self.numbers = try connection.rows(query, width: 1).compactMap { Int($0[0]) }
        guard self.numbers.count == table.columns.count else { throw .concurrentChange }
        guard table.kind == "r" || hasPrimaryKey else {
            throw PostgresError(
                "the replica identity of the partitioned table \(table) is not a primary key, so updates of new "
                    + "partitions would fail once it is published",
                help:
                    "run ALTER TABLE \(table) \(table.primaryKey.isEmpty ? "ADD PRIMARY KEY (…)" : "REPLICA IDENTITY DEFAULT")"
            )
        }
        guard !self.keys.isEmpty else {
            let addition = table.primaryKey.isEmpty ? "ALTER TABLE \(table) ADD PRIMARY KEY (…), or " : ""
            let publication = try connection.value(
                "SELECT pubname FROM pg_publication p JOIN pg_publication_rel ON p.oid = prpubid "
                    + "WHERE pubupdate AND prrelid = \(table.oid)"
            )
            let effect =
                publication.map { "fail while the publication \($0) has it" } ?? "would fail once it is published"
            throw PostgresError(
                "\(table) has no \(addition.isEmpty ? "key that can be replicated" : "primary key"), so its updates and "
                    + "deletions \(effect)",
                help: "run \(addition)ALTER TABLE \(table) REPLICA IDENTITY FULL"
            )
        }
        try self.checkParts(connection)
    }

    /// Returns a query for the OIDs of tables and of all their partitions, which takes no locks on them.
    static func tree(of tables: [UInt32]) -> String {
        """
        WITH RECURSIVE tree (id) AS (SELECT unnest(ARRAY\(tables)::oid[])
          UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = id) SELECT id FROM tree
        """
    }

    /// Returns the condition that the row `c` of `pg_class` has a stored (`s`) or a virtual (`v`) generated column.
    static func hasGeneratedColumn(ofKind kind: String) -> String {
        "EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated = '\(kind)' AND NOT attisdropped)"
    }

    private func checkParts(_ connection: PostgresConnection) throws(PostgresError) {
        let table = self.relation
        let query = """
            SELECT oid::regclass, relkind, relpersistence, relreplident, oid = \(table.oid), \(Self.hasGeneratedColumn(ofKind: "v"))
            FROM pg_class c WHERE oid IN (\(Self.tree(of: [table.oid]))) ORDER BY oid
            """
        for part in try connection.rows(query, width: 6) {
            guard table.kind == "p" || part[4] == "t" else {
                throw PostgresError(
                    "\(part[0]) inherits from \(table), and the server does not publish their changes as one table",
                    help: "use a partitioned table, or run ALTER TABLE \(part[0]) NO INHERIT \(table) and read both"
                )
            }
            guard part[2] == "p" else {
                throw PostgresError(
                    "the changes of \(part[0]) are not logged",
                    help: "run ALTER TABLE \(part[0]) SET LOGGED"
                )
            }
            guard part[3] != "f" || part[5] == "f" else {
                let key = table.primaryKey.isEmpty ? "ADD PRIMARY KEY (…), " : ""
                throw PostgresError(
                    "\(part[0]) has REPLICA IDENTITY FULL and a virtual generated column, so its updates and deletions "
                        + "would fail once it is published",
                    help: "run ALTER TABLE \(part[0]) \(key)REPLICA IDENTITY DEFAULT"
                )
            }
            let isIntermediate = part[1] == "p" && part[4] == "f"
            guard isIntermediate || (part[3] != "n" && [table.replicaIdentity, "f"].contains(part[3])) else {
                throw PostgresError(
                    "the replica identity of \(part[0]) does not identify the rows of \(table)",
                    help:
                        "run ALTER TABLE \(part[0]) REPLICA IDENTITY \(table.replicaIdentity == "f" ? "FULL" : "DEFAULT")"
                )
            }
        }
    }

    // MARK: Columns

    /// The value of ``TableBookmark/categories``.
    var categories: String {
        var letters = [Character](repeating: "-", count: self.numbers.last ?? 0)
        for (column, number) in zip(self.relation.columns, self.numbers) { letters[number - 1] = column.type.category }
        return String(letters)
    }

    /// Returns the value of ``TableBookmark/columnDigests``.
    func columnDigests(for schema: RowSchema?) throws(PostgresError) -> [Int: UInt32] {
        let used = schema == nil ? [] : try self.layout(for: schema).columns
        return Dictionary(used.map { (self.number(of: $0), TableBookmark.digest(ofColumn: $0.name.lowercased())) }) {
            $1
        }
    }

    private func number(of column: PostgresColumn) -> Int {
        self.relation.columns.firstIndex(of: column).map { self.numbers[$0] } ?? 0
    }

    private func replaced(_ column: PostgresColumn) -> PostgresError {
        PostgresError(needingSnapshot: "\(self.title(column)) has been replaced by another column")
    }

    /// Returns the columns and the key of a SQL table.
    func schema(declared: RowSchema?) throws(PostgresError) -> RowSchema {
        let fields = try (declared?.fields ?? self.columns.map(\.field)).map { field throws(PostgresError) in
            try self.column(for: field).marking(field)
        }
        let names = try fields.map { field throws(PostgresError) in try self.column(for: field).name }
        let wanted = Set(declared?.primaryKey.map { names[$0] } ?? [])
        guard let key = self.keys.first(where: { wanted.isEmpty ? $0.allSatisfy(names.contains) : Set($0) == wanted })
        else {
            let key = Quoted.names(self.keys[0])
            throw PostgresError(
                "the changes of \(self.relation) identify a row by \(key.isEmpty ? "all its columns" : "(\(key))")",
                help: key.isEmpty ? "declare no primary key" : "declare these columns with PRIMARY KEY (\(key))"
            )
        }
        if let declared, !wanted.isEmpty { return declared }
        return RowSchema(fields: fields, primaryKey: key.compactMap(names.firstIndex))
    }

    private func column(for field: Field) throws(PostgresError) -> PostgresColumn {
        let similar = self.relation.columns.filter { $0.name.lowercased() == field.name.lowercased() }
        guard let column = similar.count == 1 ? similar[0] : similar.first(where: { $0.name == field.name }) else {
            throw PostgresError(
                "\(self.relation) has no column \(Quoted.name(field.name))",
                help: "its columns are \(Quoted.names(self.columns.map(\.name)))"
            )
        }
        guard !column.isGenerated else {
            throw PostgresError(
                "\(self.title(column)) is generated, so the server does not send it",
                help: "compute it in the query"
            )
        }
        guard column.type.isReadable(as: field.type) else {
            throw PostgresError(
                "\(self.title(column)) has the type \(column.type.name), which cannot be read as \(field.type)",
                help: "declare it as \(column.type.sqlType)"
            )
        }
        return column
    }

    private func title(_ column: PostgresColumn) -> String {
        "the column \(Quoted.name(column.name)) of \(self.relation)"
    }

    /// Returns the layout of the snapshot, for the fields that a query reads or, if `schema` is nil, for records.
    func layout(for schema: RowSchema?) throws(PostgresError) -> ChangeLayout {
        let all = self.columns
        let columns = try schema?.fields.map { field throws(PostgresError) in try self.column(for: field) } ?? all
        let key = schema?.primaryKey ?? self.keys[0].compactMap(all.map(\.name).firstIndex)
        guard self.keys.map(Set.init).contains(Set(key.map { columns[$0].name })) else { throw self.changedKey }
        return ChangeLayout(
            table: self.relation.description,
            columns: columns,
            positions: columns.compactMap(all.firstIndex),
            width: all.count,
            key: key,
            isForRecords: schema == nil
        )
    }

    private var changedKey: PostgresError {
        PostgresError(needingSnapshot: "the key or the replica identity of \(self.relation) has changed")
    }

    /// Throws if the table has changed since the snapshot in a way that makes the rows already read invalid.
    func check(against bookmark: TableBookmark, _ schema: RowSchema?) throws(PostgresError) {
        guard self.relation.oid == bookmark.oid else {
            throw PostgresError(needingSnapshot: "\(self.relation) has been replaced since the snapshot")
        }
        guard schema != nil else { return }
        let (used, known) = (try self.layout(for: schema).columns, Array(bookmark.categories))
        for (column, number) in zip(self.relation.columns, self.numbers) where used.contains(column) {
            guard number <= known.count else {
                throw PostgresError(needingSnapshot: "\(self.title(column)) was added after the snapshot")
            }
            let (digest, digests) = (TableBookmark.digest(ofColumn: column.name.lowercased()), bookmark.columnDigests)
            guard digests[number] == digest || !digests.values.contains(digest) else { throw self.replaced(column) }
            let (old, new) = (known[number - 1], column.type.category)
            guard old == new || (old, new) == ("i", "n") else {
                throw PostgresError(
                    needingSnapshot:
                        "\(self.title(column)) has changed to the type \(column.type.name), and the server does not send "
                        + "the converted values",
                    help: "change the type back and resume, or "
                )
            }
        }
    }

    private func hasDroppedColumn(before column: PostgresColumn, since bookmark: TableBookmark) -> Bool {
        bookmark.categories.prefix(self.number(of: column)).enumerated().contains {
            $1 != "-" && !self.numbers.contains($0 + 1)
        }
    }

    /// Returns the layout of the changes that follow a `Relation` message, whose columns have the given types.
    func layout(
        for schema: RowSchema?,
        after message: LogRelation,
        types: [PostgresType],
        since bookmark: TableBookmark
    ) throws(PostgresError) -> ChangeLayout {
        let (current, now) = (try self.layout(for: schema), self.columns)
        // Generated columns are published only so that the application can update the table.
        let generated = self.relation.columns.filter(\.isGenerated).map(\.name)
        let kept = message.names.indices.filter { !generated.contains(message.names[$0]) }
        let identity = message.identity.compactMap(kept.firstIndex)
        guard message.hasOldRows || identity.count == message.identity.count else { throw self.changedKey }
        var names = kept.map { message.names[$0] }
        // A query can continue after a column has been renamed and has received its old name again.
        if schema != nil, names.count == now.count, zip(names, now).count(where: { $0 != $1.name }) == 1 {
            names = now.map(\.name)
        }
        // Only the catalogue has the number of an array's dimensions.
        let sent = zip(names, kept.map { types[$0] }).map { name, type in
            now.first { $0.name == name && $0.type.declared == type.declared } ?? PostgresColumn(name: name, type: type)
        }
        var (positions, key) = (Array(sent.indices), identity)
        if let schema {
            positions = try zip(current.columns, schema.fields).map { column, field throws(PostgresError) in
                if let found = names.firstIndex(of: column.name), sent[found].type.isReadable(as: field.type) {
                    // This detects names that were exchanged only for a while.
                    let hasMoved = names.count == now.count && now[found] != column
                    if hasMoved, !self.hasDroppedColumn(before: column, since: bookmark) { throw self.replaced(column) }
                    return found
                }
                throw PostgresError(
                    needingSnapshot: "\(self.title(column)) is missing from a change, or has another type"
                )
            }
            key = current.key
            // The server allows only inserts while a published table has no replica identity.
            guard message.hasOldRows || identity.isEmpty || key.map({ positions[$0] }).sorted() == identity
            else { throw self.changedKey }
        } else if message.hasOldRows {
            key = self.keys[0].allSatisfy(names.contains) ? self.keys[0].compactMap(names.firstIndex) : []
        }
        return ChangeLayout(
            table: current.table,
            columns: positions.map { sent[$0] },
            positions: positions.map { kept[$0] },
            width: message.names.count,
            key: key,
            isForRecords: schema == nil
        )
    }
}

extension PostgresError {
    /// A transient error for a table whose definition changed between two statements.
    static let concurrentChange = PostgresError("a table was altered while it was being opened", code: "40001")
}
