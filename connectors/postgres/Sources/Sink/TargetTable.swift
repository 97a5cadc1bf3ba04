internal import Columns
internal import ConnectorKit

/// A table that has been checked for writing.
struct TargetTable: Sendable {
    let relation: PostgresRelation

    /// The columns that the job may write, and their key.
    private(set) var schema: RowSchema

    /// The server's column for each field of the schema.
    let columns: [PostgresColumn]

    /// Creates the description of all columns of a table, without checking them.
    init(_ relation: PostgresRelation) {
        (self.relation, self.columns) = (relation, relation.columns)
        self.schema = RowSchema(
            fields: self.columns.map(\.field),
            primaryKey: self.columns.positions(of: relation.primaryKey)
        )
    }

    init(
        _ address: TableAddress,
        declared: RowSchema?,
        replacesRows: Bool = true,
        _ connection: PostgresConnection
    ) throws(PostgresError) {
        do { self.relation = try connection.relation(named: address.name) } catch {
            guard error.code == "42P01", error.help.isEmpty else { throw error }
            throw PostgresError(
                error.message,
                help: "run CREATE TABLE \(address.name) (\(declared.map(Self.definition) ?? "…"))"
            )
        }
        guard self.relation.kind != "m" else {
            throw PostgresError("it is a materialized view", help: "write to a table")
        }
        guard try connection.value("SHOW transaction_read_only") == "off" else {
            let help =
                "run ALTER ROLE \(Quoted.name(connection.user)) SET default_transaction_read_only = off"
            throw PostgresError("the session is read-only", help: help)
        }
        let all = self.relation.columns
        var chosen = all.filter { !$0.isGenerated }
        if let names = address.call.texts("columns") {
            chosen = try names.map { name throws(PostgresError) in all[try all.position(named: name)] }
        }
        self.schema = declared ?? RowSchema(fields: chosen.map(\.field))
        let columns = try all.matching(self.schema.fields) { $0.isWritable(as: $1) }
        self.columns = columns
        guard !columns.isEmpty else { throw PostgresError("it has no columns") }
        for column in columns where column.isGenerated {
            throw PostgresError(
                "the column \(Quoted.name(column.name)) is generated",
                help: "remove it from the declaration"
            )
        }
        if let names = address.call.texts("key") {
            self.schema.primaryKey = try names.map(columns.position(named:))
        } else if self.schema.primaryKey.isEmpty {
            self.schema.primaryKey = columns.positions(of: self.relation.primaryKey)
        }
        for index in columns.indices where declared == nil && !self.schema.primaryKey.contains(index) {
            self.schema.fields[index] = columns[index].writtenField
        }
        self.schema.replacesRows = replacesRows
        try self.checkKey(isRequired: address.call.boolean("changes") == true, connection)
    }

    var keyNames: [String] { self.schema.primaryKey.map { self.columns[$0].name } }

    private func checkKey(isRequired: Bool, _ connection: PostgresConnection) throws(PostgresError) {
        let key = self.keyNames
        guard !key.isEmpty || isRequired else { return }
        let unique = try connection.keys(of: self.relation.oid, where: PostgresRelation.uniqueIndex)
        guard !unique.contains(where: { Set($0) == Set(key) }) else { return }
        let list = key.isEmpty ? "…" : Quoted.names(key)
        throw PostgresError(
            key.isEmpty
                ? "changes need a table with a primary key" : "the table has no unique index on the key (\(list))",
            help:
                "run ALTER TABLE \(self.relation) ADD \(self.relation.primaryKey.isEmpty ? "PRIMARY KEY" : "UNIQUE") (\(list))"
        )
    }

    /// Throws an error that names the GRANT statement unless the role may write the columns.
    func checkPrivileges(mayDelete: Bool, _ connection: PostgresConnection) throws(PostgresError) {
        let isKeyed: Bool = self.schema.isUpserted
        let privileges = isKeyed ? ["SELECT", "INSERT", "UPDATE"] + (mayDelete ? ["DELETE"] : []) : ["INSERT"]
        try connection.require(privileges, on: self.relation, columns: self.columns.map(\.name))
        let role = Quoted.name(connection.user)
        if isKeyed, try connection.value("SELECT has_database_privilege(current_database(), 'TEMPORARY')") != "t" {
            let help = "run GRANT TEMPORARY ON DATABASE \(Quoted.name(connection.database)) TO \(role)"
            throw PostgresError("upserts need a temporary table", help: help)
        }
        for column in self.relation.columns where !column.isGenerated && !self.columns.contains(column) {
            guard isKeyed || column.isNullable || column.hasDefault || self.relation.kind != "r" else {
                let triggers =
                    "SELECT 1 FROM pg_catalog.pg_trigger WHERE tgrelid = \(self.relation.oid) AND NOT tgisinternal"
                guard try connection.value(triggers) == nil else { continue }
                let name = Quoted.name(column.name)
                let help = "write it too, or run ALTER TABLE \(self.relation) ALTER \(name) SET DEFAULT …"
                throw PostgresError("the column \(name) is NOT NULL and has no default", help: help)
            }
            let query = """
                SELECT name FROM pg_catalog.pg_attribute, pg_get_serial_sequence(attrelid::regclass::text, attname) name
                WHERE attrelid = \(self.relation.oid) AND attname = \(Quoted.literal(column.name)) AND attidentity = ''
                  AND NOT has_sequence_privilege(name, 'USAGE, UPDATE')
                """
            guard column.hasDefault, let sequence = try connection.value(query) else { continue }
            throw PostgresError(
                "permission is denied to the role \(role)",
                help: "run GRANT USAGE ON SEQUENCE \(sequence) TO \(role)"
            )
        }
    }

    private static func definition(of schema: RowSchema) -> String {
        let key = Quoted.names(schema.primaryKey.map { schema.fields[$0].name })
        return schema.fields.map { "\(Quoted.name($0.name)) \(self.name(of: $0.type))" }.joined(separator: ", ")
            + (key.isEmpty ? "" : ", PRIMARY KEY (\(key))")
    }

    private static func name(of type: SQLType) -> String {
        switch type {
        case .list(let element): "\(self.name(of: element))[]"
        case .json, .structure, .map: "jsonb"
        case .double: "double precision"
        default: type.description.lowercased()
        }
    }
}

extension RowSchema {
    /// Whether rows are upserted instead of being inserted.
    var isUpserted: Bool { self.replacesRows && !self.primaryKey.isEmpty }
}

extension PostgresRelation {
    /// The condition on `pg_index` for an index that makes its columns a key of the whole table.
    static let uniqueIndex = "indisunique AND indisvalid AND indpred IS NULL"
}

extension PostgresType {
    /// Returns whether the server accepts the text of the given type for a column of this type.
    func isWritable(as type: SQLType) -> Bool {
        var source = type
        while case .list(let element) = source { source = element }
        guard type.isList == (self.dimensions > 0) else { return type == .text }
        return switch self.scalarType {
        case source, .text: true
        case _ where source == .text: true
        case .json: source.isNested || source.isNumeric || source == .boolean
        case .integer, .bigint: source.isInteger || source.isDecimal && source.scale == 0
        case .timestamp, .timestamptz: [.date, .timestamp, .timestamptz].contains(source)
        default: self.scalarType.isNumeric && source.isNumeric
        }
    }
}

/// A table that the sink creates for its own use.
struct HelperTable {
    /// The name in SQL syntax.
    let name: String
    private let definition: String
    private let privileges: [String]

    static func markers(beside table: PostgresRelation) -> HelperTable {
        HelperTable(
            name: "\(Quoted.name(table.schema)).weir_deliveries",
            definition: "id text PRIMARY KEY, fence bigint NOT NULL, checkpoint bigint",
            privileges: ["SELECT", "INSERT", "UPDATE", "DELETE"]
        )
    }

    static func deadLetters(of address: TableAddress) -> HelperTable? {
        address.call.text("dead-letter-table").map {
            HelperTable(
                name: $0,
                definition: "failed_at timestamptz, target text, record text, error text",
                privileges: ["INSERT"]
            )
        }
    }

    /// Refuses to create a table that would be published, because a subscriber stops at the rows of an unknown table.
    private static func checkSubscribers(
        of name: String,
        schema: String?,
        _ create: String,
        _ connection: PostgresConnection
    ) throws(PostgresError) {
        guard connection.serverVersion >= 150_000 else { return }
        let query = """
            SELECT pubname FROM pg_catalog.pg_publication WHERE puballtables OR oid IN (
              SELECT pnpubid FROM pg_catalog.pg_publication_namespace JOIN pg_catalog.pg_namespace n ON n.oid = pnnspid
              WHERE nspname = \(schema.map(Quoted.literal) ?? "current_schema()"))
            """
        let publications = try connection.rows(query, width: 1).map { $0[0] }
        guard !publications.isEmpty else { return }
        let problem =
            "the publication \(publications.joined(separator: " or ")) includes the new table \(name), which stops any "
            + "subscriber that lacks it"
        // The command of a subscription differs from those of the tools that only read changes. If the role cannot see
        // it, a session with the name of its slot is assumed to be a subscription.
        let names = publications.map { "strpos(query, \(Quoted.literal("\"\($0)\""))) > 0" }.joined(separator: " OR ")
        let subscription = """
            SELECT slot_name FROM pg_catalog.pg_replication_slots JOIN pg_catalog.pg_stat_activity ON pid = active_pid
            WHERE database = current_database() AND application_name !~ '^weir'
              AND CASE WHEN query ~ '^START_REPLICATION' THEN query ~ ' publication_names ' AND (\(names))
                ELSE application_name = slot_name END
            """
        guard let slot = try connection.value(subscription) else {
            return Outage.warn("\(problem); on each subscriber, run \(create)")
        }
        throw PostgresError("\(problem), such as \(slot)", help: "on each subscriber and then here, run \(create)")
    }

    /// Creates the table unless it exists, and checks the privileges on it.
    func prepare(_ connection: PostgresConnection) throws(PostgresError) {
        do { return try connection.require(self.privileges, on: connection.relation(named: self.name)) } catch {
            guard error.code == "42P01" else { throw error }
        }
        let parts = try connection.rows("SELECT unnest(pg_catalog.parse_ident(\(Quoted.literal(self.name))))", width: 1)
        let name = parts.map { Quoted.name($0[0]) }.joined(separator: ".")
        let create = "CREATE TABLE \(name) (\(self.definition))"
        try Self.checkSubscribers(of: name, schema: parts.dropLast().last?[0], create, connection)
        do { try connection.execute(create) } catch {
            // These codes mean that another job has just created the table.
            guard !["42P07", "23505", "42710"].contains(error.code) else { return }
            guard error.code == "42501" else { throw error }
            let grant = "GRANT \(self.privileges.joined(separator: ", ")) ON \(name) TO \(Quoted.name(connection.user))"
            throw PostgresError(
                "the sink needs the table \(name), and may not create it",
                help: "run \(create); \(grant)"
            )
        }
    }
}
