internal import Columns
internal import ConnectorKit
internal import WireFormat

/// What a reader needs to know about a table or a query, which the manager of a job sends to its workers.
struct TableDescription: Sendable {
    private(set) var schema: RowSchema

    /// The server's column for each field of the schema.
    let columns: [PostgresColumn]

    /// The text that follows FROM.
    let source: String

    /// The OID of the table, or 0 for a query.
    let oid: UInt32
    let rowCount: Double
    let isUTF8: Bool

    init(_ address: TableAddress, declared: RowSchema?, _ connection: PostgresConnection) throws(PostgresError) {
        try connection.execute("BEGIN READ ONLY")
        let available: [PostgresColumn]
        var relation: PostgresRelation?
        if let query = address.call.text("query") {
            // The server accepts only one complete statement here, so the text cannot close the parentheses below.
            let described = try connection.describe(query)
            available = zip(described, try connection.types(described.map(\.type))).map {
                PostgresColumn(name: $0.name, type: $1)
            }
            var names: Set<String> = []
            for column in available where !names.insert(column.name).inserted {
                throw PostgresError("two columns are named \(Quoted.name(column.name))", help: "rename one with AS")
            }
            self.source = try Self.subquery(query, connection)
        } else {
            let found = try connection.relation(named: address.name)
            (available, relation, self.source) = (found.columns, found, found.quoted)
        }
        guard !available.isEmpty else { throw PostgresError("it has no columns") }
        let fields = declared?.fields ?? available.map(\.field)
        let columns = try available.matching(fields) { $0.isReadable(as: $1) }
        let names = columns.map(\.name)
        if let relation { try connection.require(["SELECT"], on: relation, columns: names) }
        self.schema = declared ?? RowSchema(fields: fields)
        self.schema.fields = zip(columns, fields).map { $0.marking($1) }
        if self.schema.primaryKey.isEmpty { self.schema.primaryKey = columns.positions(of: relation?.primaryKey ?? []) }
        (self.columns, self.oid) = (columns, relation?.oid ?? 0)
        self.isUTF8 = try connection.value("SHOW server_encoding") == "UTF8"
        do {
            let plan =
                try connection.value("EXPLAIN (FORMAT json) SELECT \(Quoted.names(names)) FROM \(self.source)") ?? ""
            let estimate = plan.firstRange(of: "\"Plan Rows\": ").map {
                plan[$0.upperBound...].prefix(while: \.isNumber)
            }
            self.rowCount = estimate.flatMap { Double($0) } ?? 1
        } catch {
            guard error.code == "42501", let name = error.message.split(separator: " ").last else { throw error }
            throw PostgresError(error.message, help: "run GRANT SELECT ON \(name) TO \(Quoted.name(connection.user))")
        }
    }

    /// The maximum number of semicolons after a query, beyond which the server reports a syntax error.
    private static let semicolonLimit = 64

    /// Returns a single valid statement as a subquery, without its final semicolon and any comments after that.
    private static func subquery(_ query: String, _ connection: PostgresConnection) throws(PostgresError) -> String {
        var text = query[...]
        // The server's own parser decides which semicolons are inside strings and comments.
        for _ in 0..<Self.semicolonLimit {
            guard let last = text.lastIndex(of: ";") else { break }
            try connection.execute("SAVEPOINT parsing")
            do {
                _ = try connection.describe("SELECT FROM (\(text)\n) AS query")
                break
            } catch {
                guard error.code == "42601" else { throw error }
                try connection.execute("ROLLBACK TO parsing")
                text = text[..<last]
            }
        }
        return "(\(text)\n) AS query"
    }

    /// Selects the types from which the records of FluentAI receive unchanged values.
    mutating func adaptToRecords(decimals: String?) {
        for (index, column) in self.columns.enumerated() {
            var scalar = column.type.scalarType
            if scalar == .bytea || scalar.isDecimal && decimals == "text" { scalar = .text }
            if scalar.isDecimal, decimals == "rounded", column.type.isWideNumeric || column.type.dimensions > 0 {
                scalar = .double
            }
            self.schema.fields[index] = Field(column.name, column.type.sqlType(of: scalar))
        }
    }

    var encoded: [UInt8] {
        var writer = MessageWriter()
        writer.write(self.source)
        writer.write(self.oid)
        writer.write(self.rowCount)
        writer.write(self.isUTF8)
        for column in self.columns {
            writer.write(column.name)
            writer.write(column.type.name)
            writer.write(column.type.base.oid)
            writer.write(column.type.base.modifier)
            writer.write(UInt8(column.type.dimensions))
        }
        return writer.bytes
    }

    init(_ encoded: [UInt8], schema: RowSchema) throws(MessageError) {
        var reader = MessageReader(encoded)
        self.schema = schema
        self.source = try reader.readText()
        self.oid = try reader.read(UInt32.self)
        self.rowCount = try reader.readDouble()
        self.isUTF8 = try reader.readFlag()
        self.columns = try schema.fields.map { _ throws(MessageError) in
            let (name, typeName) = (try reader.readText(), try reader.readText())
            let base = PostgresType.Reference(oid: try reader.read(UInt32.self), modifier: try reader.read(Int32.self))
            let dimensions = Int(try reader.read(UInt8.self))
            return PostgresColumn(
                name: name,
                type: PostgresType(name: typeName, declared: base, base: base, dimensions: dimensions)
            )
        }
    }
}

extension [PostgresColumn] {
    /// Returns the position of the column with a name, or else of the only one that differs in case or in `-` for `_`.
    func position(named name: String) throws(PostgresError) -> Int {
        if let exact = self.firstIndex(where: { $0.name == name }) { return exact }
        let folded = name.lowercased().replacing("-", with: "_")
        let similar = self.indices.filter { self[$0].name.lowercased() == folded }
        guard similar.count != 1 else { return similar[0] }
        throw PostgresError(
            "there is no column \(Quoted.name(name))",
            help: "the columns are \(Quoted.names(self.map(\.name)))"
        )
    }

    /// Returns the positions of the named columns, or none unless all of them are present.
    func positions(of names: [String]) -> [Int] {
        let positions = names.compactMap { name in self.firstIndex { $0.name == name } }
        return positions.count == names.count ? positions : []
    }

    /// Returns the column of each declared field, and checks their types.
    func matching(_ fields: [Field], fits: (PostgresType, SQLType) -> Bool) throws(PostgresError) -> [PostgresColumn] {
        try fields.map { field throws(PostgresError) in
            let column = self[try self.position(named: field.name)]
            guard !fits(column.type, field.type) else { return column }
            throw PostgresError(
                "the column \(Quoted.name(column.name)) has the type \(column.type.name), but is declared as \(field.type)",
                help: "declare it as \(column.type.sqlType)"
            )
        }
    }
}
