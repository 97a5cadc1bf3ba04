internal import Columns

/// A column of a table or of a query's result.
struct PostgresColumn: Hashable, Sendable {
    let name: String
    var type: PostgresType
    var isNullable = true

    /// Whether the server computes the column from other columns.
    var isGenerated = false

    /// Whether the column has a default value or is an identity column.
    var hasDefault = false

    /// Whether the column is `GENERATED ALWAYS AS IDENTITY`.
    var isAlwaysIdentity = false

    /// Whether its collation treats different strings as equal.
    var isNondeterministic = false

    var field: Field {
        var field = Field(self.name, self.type.sqlType)
        field.narrow = self.type.isWideNumeric ? [.float] : self.type.builtin == .uuid ? [.uuid] : []
        // A `real` equals the same float from a file, but is written as a double, like the files of earlier releases.
        if self.type.builtin == .real { field.narrow = [.float] }
        if self.type.dimensions == 0, self.type.builtin == .character { field.narrow = [.padded] }
        if self.type.dimensions == 0, self.type.builtin == .jsonb { field.narrow = [.jsonb] }
        return self.marking(field)
    }

    /// Marks a field of text that holds this column, if the column's values have other rules than their text.
    func marking(_ field: Field) -> Field {
        let isOtherType = self.type.builtin == nil && !["name", "\"char\""].contains(self.type.name)
        guard self.isNondeterministic || isOtherType, field.type.leaves == [.text] else { return field }
        var field = field
        field.narrow = [self.type.labels == nil ? .opaque : .label]
        field.textRules =
            self.type.labels.map(TextRules.labels)
            ?? (self.type.isCaseless ? .caseless : self.type.hasCanonicalText ? .canonical : .unknown)
        return field
    }

    /// The field of a written column outside the key, whose range the server checks so that a row can be skipped.
    var writtenField: Field {
        var field = Field(self.name, self.type.sqlType == .integer ? .bigint : self.type.sqlType)
        if self.type.builtin == .numeric { field.narrow = [.float] }
        return field
    }
}

/// The catalogue's description of a table or a view.
struct PostgresRelation: Hashable, Sendable, CustomStringConvertible {
    let oid: UInt32
    let schema: String
    let name: String

    /// The qualified name for messages, which is quoted only where necessary.
    let description: String

    /// The value of `pg_class.relkind`: `r` for a table, `p` for a partitioned table, `v` for a view, and so on.
    let kind: String

    /// The value of `pg_class.relreplident`: `d` (the primary key), `f` (full), `i` (an index) or `n` (nothing).
    let replicaIdentity: String
    let columns: [PostgresColumn]

    /// The names of the columns of the primary key, if there is one.
    let primaryKey: [String]

    /// The qualified name for statements.
    var quoted: String { "\(Quoted.name(self.schema)).\(Quoted.name(self.name))" }
}

/// Queries of the system catalogues.
extension PostgresConnection {
    /// Runs a query, and returns its rows with empty strings for NULL.
    ///
    /// - Throws: An error unless the result has `width` columns.
    func rows(_ query: String, width: Int) throws(PostgresError) -> [[String]] {
        let rows = try self.execute(query)
        guard rows.allSatisfy({ $0.count == width }) else {
            throw PostgresError("the server sent an unexpected result")
        }
        return rows.map { $0.map { $0 ?? "" } }
    }

    /// Returns the first value of a query's result, or nil if there is none.
    func value(_ query: String) throws(PostgresError) -> String? { try self.execute(query).first?.first ?? nil }

    /// Looks up a table by a name in SQL syntax, such as `orders` or `shop."Order Lines"`.
    ///
    /// - Throws: An error with the code 42P01 if there is no such table.
    func relation(named name: String) throws(PostgresError) -> PostgresRelation {
        let query = """
            SELECT c.oid, nspname, relname, pg_catalog.format('%I.%I', nspname, relname), relkind, relreplident
            FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
            WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND
            """
        let literal = Quoted.literal(name)
        let found: [[String]]
        do { found = try self.rows("\(query) c.oid = pg_catalog.to_regclass(\(literal))", width: 6) } catch {
            var error = error
            if error.code == "42501" {
                error.help = "run GRANT USAGE ON SCHEMA \(name.prefix { $0 != "." }) TO \(Quoted.name(self.user))"
            } else if error.code.hasPrefix("42") {
                error.help = "write the name as in SQL, for example public.\"Order Lines\""
            }
            throw error
        }
        guard let row = found.first, let oid = UInt32(row[0]) else {
            let condition = "lower(\(literal)) IN (lower(relname), lower(nspname || '.' || relname)) ORDER BY 4 LIMIT 1"
            let similar = try self.rows("\(query) \(condition)", width: 6).first
            let help = similar.map { "did you mean \($0[3])?" } ?? ""
            throw PostgresError("the table does not exist", help: help, code: "42P01")
        }
        return PostgresRelation(
            oid: oid,
            schema: row[1],
            name: row[2],
            description: row[3],
            kind: row[4],
            replicaIdentity: row[5],
            columns: try self.columns(of: oid),
            primaryKey: try self.keys(of: oid, where: "indisprimary").first ?? []
        )
    }

    /// Returns the key columns of each of a table's indexes that satisfies a condition on `pg_index`.
    func keys(of table: UInt32, where condition: String) throws(PostgresError) -> [[String]] {
        let query = """
            SELECT place, attname FROM pg_catalog.pg_index, unnest(indkey) WITH ORDINALITY k (number, place),
              pg_catalog.pg_attribute
            WHERE indrelid = \(table) AND attrelid = indrelid AND attnum = number AND place <= indnkeyatts
              AND indexprs IS NULL AND \(condition) ORDER BY indexrelid, place
            """
        return try self.rows(query, width: 2).reduce(into: []) { keys, row in
            keys.append((row[0] == "1" ? [] : keys.popLast() ?? []) + [row[1]])
        }
    }

    private func columns(of table: UInt32) throws(PostgresError) -> [PostgresColumn] {
        let query = """
            SELECT attname, atttypid, atttypmod, attndims, attnotnull, attgenerated,
              atthasdef OR attidentity <> '' OR typdefault IS NOT NULL, attidentity,
              (SELECT collisdeterministic FROM pg_catalog.pg_collation WHERE oid = attcollation)
            FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_type t ON t.oid = atttypid
            WHERE attrelid = \(table) AND attnum > 0 AND NOT attisdropped ORDER BY attnum
            """
        let rows = try self.rows(query, width: 9)
        let types = try self.types(rows.map { .init(oid: UInt32($0[1]) ?? 0, modifier: Int32($0[2]) ?? -1) })
        return zip(rows, types).map { row, type in
            var type = type
            if type.dimensions == 1 { type.dimensions = min(max(1, Int(row[3]) ?? 1), PostgresType.dimensionLimit) }
            return PostgresColumn(
                name: row[0],
                type: type,
                isNullable: row[4] != "t",
                isGenerated: !row[5].isEmpty,
                hasDefault: row[6] == "t",
                isAlwaysIdentity: row[7] == "a",
                isNondeterministic: row[8] == "f"
            )
        }
    }

    /// Resolves domains and arrays to their base types.
    func types(_ references: [PostgresType.Reference]) throws(PostgresError) -> [PostgresType] {
        guard !references.isEmpty else { return [] }
        let values = references.enumerated().map { "(\($0), \($1.oid)::oid, \($1.modifier))" }.joined(separator: ", ")
        let query = """
            WITH RECURSIVE steps (place, name, type, modifier, dimensions, depth) AS (
              SELECT p, pg_catalog.format_type(t, m), t, m, 0, 0 FROM (VALUES \(values)) v (p, t, m)
              UNION ALL
              SELECT place, name, CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END, greatest(modifier, typtypmod),
                dimensions + (typtype <> 'd')::int, depth + 1
              FROM steps JOIN pg_catalog.pg_type t ON t.oid = type
              WHERE typtype = 'd' OR typinput = 'pg_catalog.array_in'::regproc AND typdelim = ',' AND dimensions = 0)
            SELECT DISTINCT ON (place) name, type, modifier, dimensions, typtype, typname
            FROM steps LEFT JOIN pg_catalog.pg_type t ON t.oid = type ORDER BY place, depth DESC
            """
        return try zip(references, try self.rows(query, width: 6)).map { reference, row throws(PostgresError) in
            let base = PostgresType.Reference(oid: UInt32(row[1]) ?? 0, modifier: Int32(row[2]) ?? -1)
            return PostgresType(
                name: row[0],
                declared: reference,
                base: base,
                dimensions: row[3] == "0" ? 0 : 1,
                baseName: row[5],
                labels: row[4] == "e" ? try self.labels(ofEnum: base.oid) : nil
            )
        }
    }

    private func labels(ofEnum type: UInt32) throws(PostgresError) -> [String] {
        let query: String = "SELECT enumlabel FROM pg_catalog.pg_enum WHERE enumtypid = \(type) ORDER BY enumsortorder"
        return try self.rows(query, width: 1).map { $0[0] }
    }

    /// Throws an error that names the GRANT statement unless the role has the privileges on a table.
    ///
    /// If `columns` is not empty, privileges on these columns are sufficient.
    func require(_ privileges: [String], on table: PostgresRelation, columns: [String] = []) throws(PostgresError) {
        guard !privileges.isEmpty else { return }
        let tests = privileges.map { privilege in
            columns.isEmpty || ["DELETE", "TRUNCATE"].contains(privilege)
                ? "has_table_privilege(\(table.oid)::oid, '\(privilege)')"
                : columns.map { "has_column_privilege(\(table.oid)::oid, \(Quoted.literal($0)), '\(privilege)')" }
                    .joined(separator: " AND ")
        }
        let granted = try self.execute("SELECT \(tests.joined(separator: ", "))").first ?? []
        let missing = zip(privileges, granted).filter { $1 != "t" }.map(\.0).joined(separator: ", ")
        guard !missing.isEmpty else { return }
        let role = Quoted.name(self.user)
        throw PostgresError(
            "permission is denied to the role \(role)",
            help: "run GRANT \(missing) ON \(table) TO \(role)",
            code: "42501"
        )
    }
}
