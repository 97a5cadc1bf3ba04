internal import Columns

/// The statements that apply a job's output to a table, inside one transaction of the caller.
struct TableLoader {
    /// The size of the pieces in which rows are sent.
    private static let sendBytes = 64 << 10

    private let connection: PostgresConnection
    private let address: TableAddress
    private let table: PostgresRelation

    /// The keys that ON CONFLICT can use, which excludes those of deferrable constraints.
    private let arbiters: [Set<String>]

    /// Whether COPY has the same effect as INSERT, which is not so for views, rules and row-level security.
    private let acceptsCopy: Bool

    /// The key by which the sink replaces rows, which may have been declared after their output was stored.
    private let key: [String]
    private var deadLetters: String?
    private var chunk = LineChunk()
    private var outgoing = TextWriter()
    private var isStageUsed = false

    /// The number of skipped rows, and the reason for the first of them.
    private(set) var skipped = (count: 0, reason: "")

    init(_ address: TableAddress, key: [String], _ connection: PostgresConnection) throws(PostgresError) {
        (self.address, self.key, self.connection) = (address, key, connection)
        // The table is looked up for each transaction, because it may be altered while a stream runs.
        self.table = try connection.relation(named: address.name)
        self.arbiters = try connection.keys(
            of: self.table.oid,
            where: "\(PostgresRelation.uniqueIndex) AND indimmediate"
        ).map { Set($0) }
        let query =
            "SELECT relhasrules OR row_security_active(oid) FROM pg_catalog.pg_class WHERE oid = \(self.table.oid)"
        self.acceptsCopy = try connection.value(query) == "f"
        if let table = HelperTable.deadLetters(of: address) {
            self.deadLetters = try connection.relation(named: table.name).quoted
        }
        // A violation that is found at COMMIT could not be attributed to a row.
        try connection.execute("SET CONSTRAINTS ALL \(address.skipsErrors ? "IMMEDIATE" : "DEFERRED")")
    }

    /// Applies all output, of which `next` appends a piece or returns false at the end.
    mutating func load(_ next: (inout TextWriter) throws(PostgresError) -> Bool) throws(PostgresError) {
        var hasMore = true
        while hasMore {
            try self.connection.whileWaiting(.zero)
            hasMore = try next(&self.chunk.text)
            guard self.chunk.isFull || !hasMore else { continue }
            try self.chunk.parse()
            if !self.chunk.rows.isEmpty { try self.apply(self.chunk.rows.indices) }
            self.chunk.removeRows()
        }
        guard self.chunk.text.count == 0 else { throw LineChunk.damaged }
    }

    /// Applies rows, and if the server refuses them, applies each half in turn.
    ///
    /// This finds the refused row. It also restores the order of the rows if a constraint depends on it, and separates
    /// keys that the server considers equal although their text differs.
    private mutating func apply(_ range: Range<Int>) throws(PostgresError) {
        // Many savepoints in one transaction slow the server down, and COPY's own error shows the row.
        let actions: [LineLayout.Action] = self.chunk.layouts.map { self.applied($0).action }
        let isDivisible: Bool = self.address.skipsErrors || actions.contains { $0 != .append }
        let skipped = self.skipped
        do {
            try self.connection.whileWaiting(.zero)
            if isDivisible { try self.connection.execute("SAVEPOINT chunk") }
            for group in self.chunk.groups(of: range) { try self.apply(group) }
            if isDivisible { try self.connection.execute("RELEASE chunk") }
        } catch {
            // These are duplicate keys, invalid data, violated constraints, oversized values and errors of triggers.
            guard ["21", "22", "23", "44", "54000", "P0"].contains(where: error.code.hasPrefix) else { throw error }
            var error: PostgresError = error
            if error.code == PostgresError.duplicateKey, !actions.contains(.upsert) {
                error.help = "to replace rows, declare the table's PRIMARY KEY, or set the option key (:key)"
            }
            guard isDivisible else { throw error.refusing(error.context.isEmpty ? "one of the rows" : error.context) }
            try self.connection.execute("ROLLBACK TO chunk; RELEASE chunk")
            self.skipped = skipped
            guard range.count == 1 else {
                try self.apply(range.prefix(range.count / 2))
                return try self.apply(range.dropFirst(range.count / 2))
            }
            let layout = self.chunk.layouts[Int(self.chunk.rows[range.lowerBound].layout)]
            let record = RowLineEncoder.json(layout.names, LineLayout.values(in: self.chunk.line(range.lowerBound)))
            guard self.address.skipsErrors else { throw error.refusing(record) }
            try self.skip(record, because: error.message)
        }
    }

    private mutating func skip(_ record: String, because reason: String) throws(PostgresError) {
        self.skipped = (self.skipped.count + 1, self.skipped.count == 0 ? reason : self.skipped.reason)
        guard let table = self.deadLetters else { return }
        let values = ["\(self.table)", record, reason].map(Quoted.literal).joined(separator: ", ")
        try self.connection.execute("INSERT INTO \(table) (failed_at, target, record, error) VALUES (now(), \(values))")
    }

    /// Returns the layout of the statement for stored rows, whose columns may then have another order.
    private func applied(_ layout: LineLayout) -> LineLayout {
        guard layout.action == .append, !self.key.isEmpty else { return layout }
        let columns: [PostgresColumn] = self.table.columns
        let names: [String] = layout.names.map { name in (try? columns[columns.position(named: name)].name) ?? name }
        guard self.key.allSatisfy(names.contains) else { return layout }
        return LineLayout(
            action: .upsert,
            keyCount: self.key.count,
            names: self.key + names.filter { !self.key.contains($0) }
        )
    }

    private mutating func apply(_ group: LineChunk.Group) throws(PostgresError) {
        let (columns, target, layout) = (self.table.columns, self.table.quoted, self.applied(group.layout))
        func resolved(_ names: [String]) throws(PostgresError) -> [String] {
            try names.map { name throws(PostgresError) in columns[try columns.position(named: name)].name }
        }
        let names: [String] = try resolved(layout.names)
        switch layout.action {
        case .reject:
            for row in group.rows {
                let values = LineLayout.values(in: self.chunk.line(Int(row))).map { $0 ?? "" }
                try self.skip(values[0], because: values.last ?? "")
            }
        // TRUNCATE would block readers, and would show them an empty table in their older snapshots.
        case .truncate: try self.connection.execute("DELETE FROM \(target)")
        case .append where self.acceptsCopy: try self.copy(group.rows, names, to: target)
        case .append, .delete, .upsert:
            // Each new temporary table grows the catalogue, so it is reused unless other clients share the session.
            let key = StagedKey(names.prefix(layout.keyCount), among: columns)
            let definition = columns.map { "\(Quoted.name($0.name)) \(key.type(of: $0))" }.joined(separator: ", ")
            let stage = "pg_temp.weir_stage_\(UInt(bitPattern: definition.hashValue))"
            let ending = self.connection.isPooled ? "DROP" : "DELETE ROWS"
            let create = "CREATE TEMPORARY TABLE IF NOT EXISTS \(stage) (\(definition)) ON COMMIT \(ending)"
            try self.connection.execute(
                exchange(&self.isStageUsed, with: true) ? "\(create); TRUNCATE \(stage)" : create
            )
            try self.copy(group.rows, resolved(group.layout.names), to: stage)
            if layout.action == .upsert {
                try key.checkCollisions(in: stage, with: target, self.connection)
                try self.checkIdentities(layout, names, in: stage)
            }
            try self.connection.execute(self.statement(layout, names, by: key, from: stage))
        }
    }

    /// The columns that an insert can set, but an update cannot.
    private var identities: [String] { self.table.columns.filter(\.isAlwaysIdentity).map(\.name) }

    /// Refuses rows that would change one of the ``identities`` of an existing row.
    private func checkIdentities(_ layout: LineLayout, _ names: [String], in stage: String) throws(PostgresError) {
        for name in names.dropFirst(layout.keyCount).filter(self.identities.contains).map(Quoted.name) {
            let key = Quoted.names(Array(names.prefix(layout.keyCount)))
            let query = """
                ANALYZE \(stage) (\(key));
                SELECT count(*) FROM \(self.table.quoted) t JOIN \(stage) s USING (\(key)) WHERE t.\(name) IS DISTINCT FROM s.\(name)
                """
            guard try self.connection.value(query) != "0" else { continue }
            throw PostgresError("the identity column \(name) is GENERATED ALWAYS, so it cannot change", code: "23000")
        }
    }

    private func statement(_ layout: LineLayout, _ names: [String], by staged: StagedKey, from stage: String) -> String
    {
        let (target, list, key) = (self.table.quoted, Quoted.names(names), Array(names.prefix(layout.keyCount)))
        let insert = "INSERT INTO \(target) AS t (\(list)) OVERRIDING SYSTEM VALUE SELECT \(list) FROM \(stage)"
        guard layout.action != .append else { return insert }
        let matches: String = staged.matches(isSpeltAlike: layout.action == .delete)
        // Without statistics, the server may scan the whole table to join a few rows.
        let analyse = "ANALYZE \(stage) (\(Quoted.names(key)))"
        guard layout.action != .delete else {
            return "\(analyse); DELETE FROM \(target) t USING \(stage) excluded WHERE \(matches)"
        }
        let changes = names.dropFirst(key.count).filter { !self.identities.contains($0) }.map(Quoted.name)
            .map { "\($0) = excluded.\($0)" }.joined(separator: ", ")
        // ON CONFLICT evaluates the defaults and constraints of omitted columns even if the row exists.
        if self.arbiters.contains(Set(key)), self.table.columns.count(where: { !$0.isGenerated }) == names.count {
            return
                "\(insert) ON CONFLICT (\(Quoted.names(key))) DO \(changes.isEmpty ? "NOTHING" : "UPDATE SET \(changes)")"
        }
        let values = names.map { "excluded.\(Quoted.name($0))" }.joined(separator: ", ")
        return """
            \(analyse); MERGE INTO \(target) t USING \(stage) excluded ON \(matches)
            WHEN MATCHED THEN \(changes.isEmpty ? "DO NOTHING" : "UPDATE SET \(changes)")
            WHEN NOT MATCHED THEN INSERT (\(list)) OVERRIDING SYSTEM VALUE VALUES (\(values))
            """
    }

    private mutating func copy(_ rows: [Int32], _ names: [String], to table: String) throws(PostgresError) {
        try self.connection.execute("COPY \(table) (\(Quoted.names(names))) FROM STDIN")
        self.outgoing.count = 0
        for row in rows {
            self.outgoing.append(self.chunk.line(Int(row)))
            guard self.outgoing.count >= Self.sendBytes else { continue }
            try self.connection.writeCopy(self.outgoing.bytes)
            self.outgoing.count = 0
        }
        try self.connection.writeCopy(self.outgoing.bytes)
        try self.connection.endCopy()
    }
}
