package import Columns
package import ConnectorKit
internal import CoreTypes
package import ObjectStorage
internal import Parquet
internal import Platform
internal import RecordCodecs
internal import Synchronization
internal import TableFormats
package import TableKit
internal import WireFormat

/// The connector of `iceberg-table`, which reads Apache Iceberg tables and appends to them.
package final class IcebergConnector: TableConnector {
    private static let traits = ConnectorTraits(sqlNames: ["iceberg"]) {
        ($0.hasTypedRows, $0.argumentOption, $0.hasWriterMarkers) = (true, "table_name", true)
        $0.serverSettings = ["catalog", "warehouse", "iceberg.catalog", "iceberg.warehouse"]
        $0.aliases = [
            "table-name": "table_name", "uri": "catalog", "snapshot_from_id": "snapshot",
            "snapshot_from_timestamp": "as_of",
        ]
    }

    private static let readOptions =
        OptionDeclaration.typedValues + [
            OptionDeclaration("allow-moved-paths", .boolean),
            OptionDeclaration(
                "as-of",
                .either([.text("a timestamp"), .integer(0...Int64.max, noun: "milliseconds since 1970")])
            ),
            OptionDeclaration(
                "snapshot",
                .either([.text("a tag or a branch"), .integer(0...Int64.max, noun: "a snapshot ID")])
            ),
        ]

    private static let writeOptions = [
        OptionDeclaration("columns", OutputColumn.rule), OptionDeclaration("commit-interval", .duration),
        OptionDeclaration("exactly-once", .boolean),
        OptionDeclaration("location", .text("the location of a new table")),
        OptionDeclaration("partition-by", .texts("a column or a transform such as \"day(time)\"")),
        OptionDeclaration(
            "properties",
            .map(example: "{\"write.parquet.compression-codec\" \"snappy\"}") { _, _ in nil }
        ),
    ]

    private let warned = IssuedWarnings()
    package let declarations = [
        IcebergConnector.declaration(as: [.batchSource, .streamSource], IcebergConnector.readOptions),
        IcebergConnector.declaration(as: [.batchSink, .streamSink], IcebergConnector.writeOptions),
    ]

    package let hasDefaults = false
    package let snapshotOptions = ["as_of", "snapshot"]
    private let defaults: [String: String]
    private let stores: any ObjectStores
    private let board = RetryBoard.current
    private let sessions = Mutex<[[String: String]: CatalogSession]>([:])

    package init(_ context: ConnectorContext, stores: any ObjectStores) {
        (self.defaults, self.stores) = (context.defaults, stores)
    }

    private static func declaration(as roles: [ConnectorRole], _ options: [OptionDeclaration]) -> ConnectorDeclaration {
        ConnectorDeclaration(
            "iceberg-table",
            as: roles,
            arguments: ArgumentsDeclaration("the name or the path of a table", count: 1...1),
            options: CatalogSession.textOptions.sorted(by: <).map { OptionDeclaration($0, .text($1)) } + options
        ).with(self.traits)
    }

    private func warnOfIgnoredOptions(in call: ConnectorSettings, hasCatalog: Bool) {
        func property(_ name: String) -> String? {
            guard case .map(let entries) = call.options["properties"] else { return nil }
            return entries[name]?.plainText?.lowercased()
        }
        var warnings = (CatalogSession.textOptions.keys.sorted() + ["location"]).filter {
            !hasCatalog && call.options[$0] != nil
        }.map { "the option \($0) has no effect, because the table has no catalog" }
        if property("write.format.default") ?? "parquet" != "parquet" {
            warnings.append("the property write.format.default has no effect on Weir, which always writes Parquet")
        }
        // The table is resolved several times for each statement.
        for warning in warnings where self.warned.insert("\(call.texts) \(warning)") {
            let log: @Sendable (String) -> Void = { ProcessOutput.writeErrors(Array("warning: \($0)\n".utf8)) }
            (ConnectorCaller.current?.warn ?? log)(warning)
        }
    }

    private func address(_ call: ConnectorSettings, as role: ConnectorRole) throws(QueryError) -> TableAddress {
        do { _ = try self.accepts(call, as: role) } catch { throw QueryError(error) }
        let name = call.texts.first ?? ""
        let summary = "Iceberg table \(ObjectURL(name)?.description ?? name)"
        if call.text("catalog") == nil, name.contains("/") || FolderCatalog.isFile(name) {
            let path = ObjectURL(name) == nil ? LocalPath.resolved(name, home: ProcessEnvironment.value("HOME")) : name
            let catalog = FolderCatalog(
                path: path.withoutFinalSlash,
                files: TableFiles(stores: self.stores),
                allowsMove: call.boolean("allow-moved-paths") == true
            )
            self.warnOfIgnoredOptions(in: call, hasCatalog: false)
            return TableAddress(call: call, catalog: catalog, description: summary)
        }
        self.warnOfIgnoredOptions(in: call, hasCatalog: true)
        var settings: [String: String] = [:]
        for option in CatalogSession.textOptions.keys {
            settings[option] = call.text(option) ?? self.defaults["iceberg." + option]
        }
        guard settings["catalog"].flatMap({ ObjectURL($0) })?.isWeb == true else {
            let help = "set the option catalog or -D iceberg.catalog, or write a folder as './\(name)'"
            throw QueryError("missing-option", "the \(summary) needs the HTTP or HTTPS URL of a catalog", help: help)
        }
        var levels = name.split(separator: ".").map(String.init)
        guard let last = levels.popLast(), !levels.isEmpty else {
            throw QueryError(
                "option-value",
                "the \(summary) has no namespace",
                help: "write a name such as 'shop.events'"
            )
        }
        let session = self.sessions.withLock { [settings] sessions in
            let session = sessions[settings] ?? CatalogSession(settings, self.stores, board: self.board)
            sessions[settings] = session
            return session
        }
        return TableAddress(
            call: call,
            catalog: RESTCatalog(session: session, namespace: levels, name: last, location: call.text("location")),
            description: summary
        )
    }

    package func schema(
        of call: ConnectorSettings,
        declared: RowSchema?,
        isWritten: Bool
    ) throws(QueryError) -> RowSchema {
        let address = try self.address(call, as: isWritten ? .streamSink : .batchSource)
        return try explaining("cannot \(isWritten ? "write to" : "read") the \(address)") { () throws(QueryError) in
            guard isWritten else {
                let columns = try address.version(in: address.catalog.table().metadata).schema.columns
                guard var schema = declared else { return RowSchema(fields: columns.map(\.field)) }
                for (index, source) in try ScannedTable.sources(of: schema.fields, in: columns).enumerated() {
                    let stored = columns[source].field
                    if stored.type == schema.fields[index].type { schema.fields[index].narrow = stored.narrow }
                }
                return schema
            }
            let table = try address.catalog.load()
            guard
                let fields = declared?.fields ?? TypedRecords.columns(of: call)
                    ?? table?.metadata.schema.columns.map(\.field)
            else {
                throw QueryError(
                    "unknown-table",
                    "it does not exist",
                    help: "to create it, declare its columns in CREATE TABLE or with :columns"
                )
            }
            _ = try SinkTarget(address, fields: fields).check(table)
            return declared ?? RowSchema(fields: fields)
        }
    }

    package func open(
        _ call: ConnectorSettings,
        as schema: RowSchema
    ) throws(QueryError) -> (table: any Table, description: [UInt8]) {
        let address = try self.address(call, as: .batchSource)
        return try explaining("cannot read the \(address)") {
            () throws(QueryError) -> (table: any Table, description: [UInt8]) in
            let table = try address.catalog.table()
            let description = try ScanDescription(table, address.version(in: table.metadata))
            return (
                try ScannedTable(description, summary: address.description, fields: schema.fields),
                try description.encoded()
            )
        }
    }

    package func reopen(
        _ call: ConnectorSettings,
        as schema: RowSchema,
        from description: [UInt8]
    ) throws(QueryError) -> any Table {
        let address = try self.address(call, as: .batchSource)
        return try ScannedTable(
            ScanDescription(description, of: address.catalog, stores: self.stores),
            summary: address.description,
            fields: schema.fields
        )
    }

    package func makeSink(_ call: ConnectorSettings, writing schema: RowSchema) throws(QueryError) -> any RowSink {
        IcebergBatchSink(target: SinkTarget(try self.address(call, as: .batchSink), fields: schema.fields))
    }

    package func makeStreamSink(
        _ call: ConnectorSettings,
        writing schema: RowSchema
    ) throws(QueryError) -> any RowStreamSink {
        IcebergStreamSink(SinkTarget(try self.address(call, as: .streamSink), fields: schema.fields))
    }
}

/// A table in its catalog, with the options of its call.
struct TableAddress: Sendable, CustomStringConvertible, CustomReflectable {
    let call: ConnectorSettings
    let catalog: any Catalog
    let description: String

    var customMirror: Mirror { Mirror(self, children: []) }

    /// Returns the version that the options select.
    func version(in metadata: TableMetadata) throws(QueryError) -> TableVersion {
        switch (self.call.options["snapshot"]?.plainText, self.call.options["as-of"]?.plainText) {
        case (nil, nil): return metadata.current
        case (let name?, nil): return try metadata.version(named: name)
        case (nil, let time?):
            if let milliseconds = Int(time) { return try metadata.version(atMilliseconds: milliseconds) }
            let parsed = try TextConversion.parse(Column(.bytes, [.text(time)]), as: .timestamptz, isLenient: false)
            return try metadata.version(atMilliseconds: (parsed[0].number ?? 0) / 1_000)
        default: throw QueryError("option-value", "the options snapshot and as_of cannot be combined")
        }
    }
}

extension SettingValue {
    var plainText: String? {
        switch self {
        case .string(let text): text
        case .integer(let number): String(number)
        case .boolean(let flag): String(flag)
        default: nil
        }
    }
}

/// The warnings that a connector has issued recently.
private final class IssuedWarnings: Sendable {
    private static let limit = 256

    private let keys = Mutex<Set<String>>([])

    /// Returns whether a warning is new.
    func insert(_ key: String) -> Bool {
        self.keys.withLock { keys in
            if keys.count >= Self.limit { keys = [] }
            return keys.insert(key).inserted
        }
    }
}
