internal import Columns
internal import Parquet
internal import RecordCodecs
internal import WireFormat

/// The content of a table's metadata file.
///
/// Source: the Apache Iceberg table specification, format versions 1 and 2.
struct TableMetadata: Sendable {
    let document: JSONValue
    let version: Int
    let uuid: String
    let location: String
    let properties: [String: String]
    let schema: TableSchema
    let currentSnapshotID: Int?
    let defaultSpecID: Int
    private let schemas: [JSONValue]
    private var aliases: [Int: [String]] = [:]

    init(_ document: JSONValue) throws(QueryError) {
        self.document = document
        self.version = try document.int("format-version")
        guard (1...2).contains(self.version) else {
            throw .unsupported("Iceberg's format version \(self.version)", help: "use version 1 or 2")
        }
        self.uuid = document["table-uuid"]?.stringValue ?? ""
        self.location = try document.string("location").withoutFinalSlash
        self.properties = document["properties"]?.properties ?? [:]
        guard self.properties["encryption.key-id"] == nil else { throw .unsupported("encrypted tables") }
        let current = try document.int(
            "current-snapshot-id",
            or: document["refs"]?["main"]?["snapshot-id"]?.integerValue ?? -1
        )
        self.currentSnapshotID = current == -1 ? nil : current
        self.defaultSpecID = try document.int("default-spec-id", or: 0)
        self.schemas = try document.list("schemas", or: document["schema"].map { [$0] })
        if let text = self.properties["schema.name-mapping.default"] {
            guard var pending = (try? JSONValue(parsing: Array(text.utf8)))?.arrayElements else {
                throw .damaged("the name mapping is invalid")
            }
            while let entry = pending.popLast() {
                self.aliases[try entry.int("field-id", or: -1)] = try entry.list("names").compactMap(\.stringValue)
                pending += try entry.list("fields", or: [])
            }
        }
        let id = try document.int(
            "current-schema-id",
            or: document["schema"].map { $0["schema-id"]?.integerValue ?? 0 }
        )
        self.schema = try TableSchema(Self.entry("schema", id, in: self.schemas), aliases: self.aliases)
    }

    private static func entry(_ kind: String, _ id: Int, in list: [JSONValue]) throws(QueryError) -> JSONValue {
        let key = kind + "-id"
        guard let entry = list.last(where: { $0[key]?.integerValue ?? 0 == id }) else {
            throw .damaged("it has no \(kind) \(id)")
        }
        return entry
    }

    func schema(_ id: Int) throws(QueryError) -> TableSchema {
        try TableSchema(Self.entry("schema", id, in: self.schemas), aliases: self.aliases)
    }

    /// Returns the columns of the newest schema that has a field.
    func lastColumns(with id: Int) -> [IdentifiedField]? {
        self.schemas.reversed().lazy.compactMap { try? TableSchema($0, aliases: self.aliases) }.first {
            $0.fieldIDs.contains(id)
        }?.columns
    }

    /// Returns a partition spec with the types of a schema.
    func spec(_ id: Int, in schema: TableSchema) throws(QueryError) -> PartitionSpec {
        let specs = try self.document.list(
            "partition-specs",
            or: self.document["partition-spec"].map { [JSONValue(["fields": $0])] }
        )
        return try PartitionSpec(Self.entry("spec", id, in: specs)) {
            (schema.columns.find($0) ?? self.lastColumns(with: $0)?.find($0))?.field
        }
    }

    func snapshot(_ id: Int) throws(QueryError) -> JSONValue {
        try Self.entry("snapshot", id, in: self.document.list("snapshots", or: []))
    }

    /// Returns the snapshot with an ID, a tag or a branch name, and the schema with which it is read.
    func version(named name: String) throws(QueryError) -> TableVersion {
        guard name != "main" else { return self.current }
        let reference = self.document["refs"]?[name]
        guard let id = reference?["snapshot-id"]?.integerValue ?? Int(name), let snapshot = try? self.snapshot(id)
        else {
            throw QueryError(
                "option-value",
                "it has no snapshot, tag or branch '\(name)'",
                help: "the snapshot may have expired"
            )
        }
        let schemaID = reference?["type"] == .string("branch") ? nil : snapshot["schema-id"]?.integerValue
        return TableVersion(snapshotID: id, schema: try self.schema(schemaID ?? self.schema.id))
    }

    /// Returns the snapshot that was current at a time, which after a rollback is not the newest one.
    func version(atMilliseconds time: Int) throws(QueryError) -> TableVersion {
        var id: Int?
        for entry in try self.document.list("snapshot-log", or: []) where try entry.int("timestamp-ms") <= time {
            id = try entry.int("snapshot-id")
        }
        guard let id else {
            throw QueryError("option-value", "it has no snapshot from that time", help: "use a later time")
        }
        return try self.version(named: String(id))
    }

    var current: TableVersion { TableVersion(snapshotID: self.currentSnapshotID, schema: self.schema) }

    /// Returns the folder of new `data` or `metadata` files.
    func folder(_ kind: String) -> String {
        self.properties["write.\(kind).path"]?.withoutFinalSlash ?? "\(self.location)/\(kind)"
    }

    func setting(_ name: String, or fallback: Int) -> Int {
        max(self.properties[name].flatMap { Int($0) } ?? fallback, 1)
    }
}

/// The state of a table that a scan reads.
struct TableVersion: Sendable {
    /// The ID of the snapshot, or nil if the table has never been written.
    let snapshotID: Int?
    let schema: TableSchema
}

extension String {
    var withoutFinalSlash: String { self.hasSuffix("/") ? String(self.dropLast()) : self }

    /// Returns a random UUID of version 4.
    static func randomUUID() -> String {
        String("xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx".map { $0 == "x" ? "0123456789abcdef".randomElement() ?? $0 : $0 })
    }
}
