internal import Columns
internal import ConnectorKit
internal import Parquet
internal import RecordCodecs
internal import Synchronization
internal import TableKit

/// The table to which a sink appends rows with the given fields.
///
/// Isolation: any thread.
final class SinkTarget: Sendable {
    let address: TableAddress
    let fields: [Field]

    /// The properties that identify a stream's run, which each of its commits sets.
    let writerProperties = Mutex<[String: String]>([:])
    private let loaded = Mutex<LoadedTable?>(nil)

    init(_ address: TableAddress, fields: [Field]) { (self.address, self.fields) = (address, fields) }

    var action: String { "cannot write to the \(self.address)" }

    /// Converts the errors of `body` to those of a sink.
    func writing<Value>(_ body: () throws(QueryError) -> Value) throws(ConnectorError) -> Value {
        do { return try body() } catch { throw ConnectorError(error.prefixed(with: self.action)) }
    }

    /// Returns the table as this process first saw it.
    func table() throws(QueryError) -> LoadedTable {
        try self.loaded.withLock { loaded throws(QueryError) -> LoadedTable in
            let table = if let loaded { loaded } else { try self.address.catalog.table() }
            loaded = table
            return table
        }
    }

    /// Checks that the fields can be written, and returns the definition of the table if it must be created.
    func check(_ table: LoadedTable?) throws(QueryError) -> (TableSchema, PartitionSpec)? {
        try self.address.catalog.checkWritable(table)
        let terms = self.address.call.texts("partition-by")
        guard let metadata = table?.metadata else {
            let schema = try TableSchema(creating: self.fields)
            return (schema, try PartitionSpec(creating: terms ?? [], in: schema))
        }
        let spec = try RowConverter(self.fields, to: metadata).spec
        guard let terms else { return nil }
        let (wanted, actual) = (
            try PartitionSpec(creating: terms, in: metadata.schema).fields, spec.fields.filter { $0.transform != .void }
        )
        guard wanted.count == actual.count,
            wanted.allSatisfy({ field in
                actual.contains { $0.source.id == field.source.id && $0.transform == field.transform }
            })
        else {
            throw QueryError(
                "option-value",
                "it exists with another partitioning",
                help: "remove partition_by to use the table's partitioning"
            )
        }
        return nil
    }

    /// Creates the table if it does not exist.
    func prepare() throws(ConnectorError) {
        try self.writing { () throws(QueryError) in
            let table = try self.address.catalog.load()
            self.loaded.withLock { $0 = table }
            guard let (schema, spec) = try self.check(table) else { return }
            var properties: [String: String] = [:]
            if case .map(let entries) = self.address.call.options["properties"] {
                properties = entries.compactMapValues(\.plainText)
            }
            try self.address.catalog.create(schema, spec, properties: properties)
            _ = try self.check(self.table())
        }
    }
}

/// The conversion of a sink's rows to a table's schema, which refuses every value that could not be committed.
struct RowConverter {
    let metadata: TableMetadata
    let spec: PartitionSpec
    private var sources: [(field: Int, cast: ExactCast)?]

    init(_ fields: [Field], to metadata: TableMetadata) throws(QueryError) {
        let columns = metadata.schema.columns
        self.metadata = metadata
        self.spec = try metadata.spec(metadata.defaultSpecID, in: metadata.schema)
        self.sources = columns.map { _ in nil }
        for case .unknown(let name) in self.spec.fields.map(\.transform) {
            throw .unsupported("the partition transform '\(name.prefix(60))'")
        }
        for (index, field) in fields.enumerated() {
            let position = try columns.position(of: field.name)
            guard self.sources[position] == nil else {
                throw QueryError("duplicate-column", "the column '\(field.name)' is written twice")
            }
            self.sources[position] = (
                index, try ExactCast(from: field.type, to: columns[position].type, of: field.name)
            )
        }
        for (column, source) in zip(columns, self.sources) where column.isRequired && source == nil {
            throw QueryError("invalid-value", "the required column '\(column.name)' is not written")
        }
    }

    func convert(_ batch: ColumnBatch) throws(QueryError) -> ColumnBatch {
        let columns = try zip(self.metadata.schema.columns, self.sources).map {
            column,
            source throws(QueryError) -> Column in
            guard let source else { return Column(column.type.storage, repeating: .null, count: batch.count) }
            let values = try source.cast.apply(batch.columns[source.field])
            try Self.validate(values, as: column, name: column.name)
            return values
        }
        let rows = ColumnBatch(columns, count: batch.count)
        _ = try self.spec.keys(of: rows, in: self.metadata.schema)
        return rows
    }

    private static func hasConstraints(_ field: IdentifiedField) -> Bool {
        field.isRequired || field.narrow != .wide || field.fixedLength > 0
            || field.children.contains(where: self.hasConstraints)
    }

    private static func validate(_ column: Column, as field: IdentifiedField, name: String) throws(QueryError) {
        guard self.hasConstraints(field) else { return }
        var values = column
        if column.containsNull {
            guard !field.isRequired else {
                throw QueryError("invalid-value", "the required column '\(name)' cannot be NULL")
            }
            values = column.gathered(Selection((0..<column.count).filter { !column.isNull($0) }))
        }
        func require(_ type: String, _ isValid: (Int) -> Bool) throws(QueryError) {
            guard let row = (0..<values.count).first(where: { !isValid($0) }) else { return }
            let text = TextConversion.text(of: values[row], field.type).prefix(60)
            throw QueryError("invalid-value", "'\(text)' is not a valid \(type) for the column '\(name)'")
        }
        if field.narrow == .uuid { try require("uuid") { values.texts.bytes(at: $0).uuid != nil } }
        if field.narrow == .widenedFloat {
            try require("float") { Float(values.doubles[$0]).isFinite == values.doubles[$0].isFinite }
        }
        if field.fixedLength > 0 {
            try require("fixed[\(field.fixedLength)]") { values.texts[$0].count == field.fixedLength }
        }
        guard field.children.contains(where: self.hasConstraints) else { return }
        if let element = field.type.element { values = ListElements(of: values, element).values }
        for (child, part) in zip(field.children, field.type.isList ? [values] : values.members(field.type.children)) {
            try self.validate(part, as: child, name: "\(name).\(child.name)")
        }
    }
}
