/// The comparison of the keys in a staging table, named `excluded`, with those of the written table, named `t`.
///
/// The server can consider keys equal that a job distinguishes, because it ignores their case or rounds them.
struct StagedKey {
    private let columns: [PostgresColumn]

    init(_ names: some Sequence<String>, among columns: [PostgresColumn]) {
        self.columns = names.compactMap { name in columns.first { $0.name == name } }
    }

    /// Returns the type of a column in the staging table, which does not round a key.
    func type(of column: PostgresColumn) -> String {
        self.columns.contains(column) ? Self.unroundedType(of: column) ?? column.type.name : column.type.name
    }

    private static func unroundedType(of column: PostgresColumn) -> String? {
        guard column.type.dimensions == 0, column.type.base.modifier >= 0 else { return nil }
        return switch column.type.builtin {
        case .numeric: "numeric"
        case .timestamp: "timestamp"
        case .timestamptz: "timestamptz"
        case .time: "time"
        default: nil
        }
    }

    /// The conditions under which two equal keys are spelt differently.
    private var spellings: [String] {
        self.columns.filter { $0.isNondeterministic || $0.type.isCaseless }.map { Quoted.name($0.name) }.map {
            "t.\($0)::text COLLATE \"C\" <> excluded.\($0)::text COLLATE \"C\""
        }
    }

    /// Returns the condition under which the server considers two keys equal.
    func matches(isSpeltAlike: Bool = false) -> String {
        let equalities: [String] = self.columns.map { column in
            let name: String = Quoted.name(column.name)
            return "t.\(name) = excluded.\(name)"
                + (self.type(of: column) == column.type.name ? "" : "::\(column.type.name)")
        }
        return (equalities + (isSpeltAlike ? self.spellings.map { "NOT \($0)" } : [])).joined(separator: " AND ")
    }

    /// Throws if a staged row would replace the row of another key.
    func checkCollisions(in stage: String, with table: String, _ connection: PostgresConnection) throws(PostgresError) {
        let rounded: [String] = self.columns.filter { Self.unroundedType(of: $0) != nil }.map { Quoted.name($0.name) }
        let differences: [String] = self.spellings + rounded.map { "t.\($0) <> excluded.\($0)" }
        guard !differences.isEmpty else { return }
        let names: [String] = self.columns.map { Quoted.name($0.name) }
        let rows: [String] = ["t", "excluded"].map { side in
            "ROW(\(names.map { "\(side).\($0)" }.joined(separator: ", ")))"
        }
        let query: String = """
            ANALYZE \(stage) (\(names.joined(separator: ", ")));
            SELECT \(rows[0]), \(rows[1]) FROM \(table) t JOIN \(stage) excluded ON \(self.matches())
            WHERE \(differences.joined(separator: " OR ")) LIMIT 1
            """
        guard let keys = try connection.rows(query, width: 2).first else { return }
        throw PostgresError(
            "the table treats the key \(keys[1]) as equal to \(keys[0]), so one row would replace the other",
            help: "change the type or the collation of its key, or apply lower or round to the key in the job",
            code: PostgresError.duplicateKey
        )
    }
}
