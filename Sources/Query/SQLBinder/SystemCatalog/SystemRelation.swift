internal import Columns
internal import Expressions

/// The declaration of a table of `pg_catalog` or `information_schema`.
struct SystemRelation: Sendable {
    /// The column types by letter; an upper-case letter stands for an array.
    private static let types: [String: PostgresType] = [
        "o": .oid, "n": .name, "t": .text, "c": .char, "b": .bool, "s": .int2, "i": .int4, "l": .int8, "f": .float4,
        "d": .float8, "z": .timestamptz, "y": .bytea, "p": .regproc, "v": .oidvector,
    ]

    /// The lowest OID of PostgreSQL's system views.
    private static let firstViewOID = 12_000

    static let schemas = ["pg_catalog", "information_schema"]

    static let all: [SystemRelation] =
        Self.catalogDeclarations.split(separator: "\n").map { Self($0, in: "pg_catalog", defaultType: .oid) }
        + Self.informationDeclarations.split(separator: "\n").map {
            Self($0, in: "information_schema", defaultType: .name)
        }

    static let byName = Dictionary(uniqueKeysWithValues: Self.all.map { ($0.listed.name, $0) })
    static let keywords = Self(Self.keywordsDeclaration[...], in: "pg_catalog", defaultType: .text)

    private(set) var listed: ListedRelation

    /// The value of each column for which ``SystemRows`` has no function.
    private(set) var constants: [Scalar] = []

    private init(_ declaration: Substring, in schema: String, defaultType: PostgresType) {
        let words = declaration.split(separator: " ")
        let oid = Int(words[1]) ?? 0
        let kind: ListedRelation.Kind = oid < Self.firstViewOID ? .table : .view
        self.listed = ListedRelation(oid: oid, schema: schema, name: String(words[0]), kind: kind, fields: [])
        for word in words.dropFirst(2) {
            let sides = word.split(separator: "=")
            let parts = sides[0].split(separator: ":").map(String.init)
            let letter = parts.count > 1 ? parts[1] : ""
            let type = Self.types[letter] ?? Self.types[letter.lowercased()]?.array ?? defaultType
            self.listed.fields.append(Field(parts[0], type.sqlType ?? .text))
            self.listed.systemTypes.append(type)
            self.constants.append(Self.constant(sides.count > 1 ? String(sides[1]) : nil, type))
        }
    }

    private static func constant(_ text: String?, _ type: PostgresType) -> Scalar {
        if type == .bool { return .boolean(text == "t") }
        guard let text else { return type == .char ? .text("") : type == .oid || type == .regproc ? .int64(0) : .null }
        guard let number = Int(text) else { return .text(text) }
        return type == .float4 ? .double(Double(number)) : .integer(number)
    }
}

/// The rows of a system table, as a function for each column that varies.
struct SystemRows: Sendable {
    let count: Int
    var columns: [String: @Sendable (Int) -> Scalar] = [:]

    init(count: Int) {
        self.count = count
    }

    /// Creates rows from functions whose keys list the names of their columns.
    init<Row: Sendable>(_ rows: [Row], _ columns: KeyValuePairs<String, @Sendable (Row) -> Scalar>) {
        self.count = rows.count
        for (names, value) in columns {
            for name in names.split(separator: " ") { self.columns[String(name)] = { value(rows[$0]) } }
        }
    }
}

/// A system table, which computes only the cells that a query reads.
final class SystemTable: Table {
    private let relation: SystemRelation
    private let rows: SystemRows

    init(_ relation: SystemRelation, _ rows: SystemRows) {
        (self.relation, self.rows) = (relation, rows)
    }

    var isSystemTable: Bool { true }
    var summary: String { self.relation.listed.name }
    var fields: [Field] { self.relation.listed.fields }

    var statistics: TableStatistics {
        TableStatistics(
            rowCount: Double(self.rows.count),
            columns: self.fields.map { _ in ColumnStatistics(range: nil) }
        )
    }

    func splits(for request: ScanRequest) -> [TableSplit] {
        [TableSplit(resource: self.summary, start: 0, end: Int64(self.rows.count), weightBytes: Int64(self.rows.count))]
    }

    func makeReader(for request: ScanRequest) -> any TableReader { Reader(self, columns: request.columns) }

    private final class Reader: TableReader {
        private let table: SystemTable
        private let columns: [Int]
        private var current = 0..<0
        var consumedBytes: Int64 { Int64(self.current.upperBound) }
        var rejectedCount: Int64 { 0 }

        init(_ table: SystemTable, columns: [Int]) {
            (self.table, self.columns) = (table, columns)
        }

        func open(_ split: TableSplit) { self.current = 0..<0 }

        func advance() -> Int {
            let start = self.current.upperBound
            self.current = start..<min(start + ColumnBatch.rowLimit, self.table.rows.count)
            return self.current.count
        }

        func column(_ position: Int, rows: Selection?) -> Column {
            let (index, count) = (self.columns[position], rows?.count ?? self.current.count)
            let field = self.table.fields[index]
            guard let value = self.table.rows.columns[field.name] else {
                return Column(field.type.storage, repeating: self.table.relation.constants[index], count: count)
            }
            let scalars = (0..<count).map { row in
                value(self.current.lowerBound + (rows.map { Int($0.rows[row]) } ?? row))
            }
            return Column(field.type.storage, scalars)
        }

        func location(ofRow row: Int) -> String? { nil }
    }
}

extension Scalar {
    static func integer(_ value: (some BinaryInteger)?) -> Scalar { value.map { .int64(Int64($0)) } ?? .null }
    static func optionalText(_ value: String?) -> Scalar { value.map(Scalar.text) ?? .null }

    static func list(_ items: [Scalar], _ type: SQLType) -> Scalar {
        guard !items.isEmpty else { return .bytes([]) }
        return Expression.nested("list_value", items.map { .literal($0, type) }, .list(type)).literalValue ?? .null
    }

    /// The value of an integer, or -1 for NULL.
    var asInteger: Int { if case .int64(let value) = self { Int(value) } else { -1 } }

    /// The value of text, which is empty for NULL.
    var asText: String { if case .bytes(let bytes) = self { String(decoding: bytes, as: UTF8.self) } else { "" } }
}
