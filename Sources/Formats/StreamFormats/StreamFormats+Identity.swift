package import Columns
package import ConnectorKit
internal import CoreTypes
package import SQLBinder
internal import TableFormats
internal import TableKit

/// The options of a table that decide which rows it has, without those that only decide how they are reached.
package struct TableIdentity: Hashable, Sendable {
    let connector: String
    let paths: [String]
    let format: String?
    let options: [String: TableOption]
    let messages: MessageSettings
    let follows: Bool

    /// Whether a column's name selects its values, so that its position does not matter.
    package let matchesNames: Bool

    /// The connector and the names of the files or topics, however they are decoded.
    package var origin: [String] { [self.connector] + self.paths }
}

extension StreamFormats {
    /// The options for addresses and timeouts, and the endings of those for credentials.
    private static let accessOptions: Set = [
        "brokers", "group", "registry", "url", "timeout", "oauth2_server_uri",
    ]
    private static let credentialEndings = ["user", "password", "token", "secret", "credential"]

    /// The properties of a Kafka client that change which messages it reads.
    private static let readingProperties: Set = ["properties.isolation.level", "properties.auto.offset.reset"]

    package func identity(of reference: TableReference) throws(QueryError) -> TableIdentity {
        let options = try self.options(of: reference)
        func isKept(_ name: String) -> Bool {
            let isProperty =
                options.hasMessages && name.hasPrefix("properties") && !Self.readingProperties.contains(name)
            let key = name.replacing("-", with: "_")
            return !isProperty && !Self.accessOptions.contains(key)
                && !Self.credentialEndings.contains(where: key.hasSuffix)
        }
        let format = options.format ?? Self.format(ofPath: options.follows ? options.paths.first : nil)
        return TableIdentity(
            connector: options.connector.declarations.first?.name ?? options.connector.name,
            paths: options.paths,
            format: options.isUnbounded ? format : options.format,
            options: options.rest.filter { isKept($0.key) },
            messages: options.messages.keepingFormatOptions(where: isKept),
            follows: options.follows,
            matchesNames: options.traits.hasTypedRows
                || options.isUnbounded
                    && (format == "json" || options.hasAddedFormat || FormatCatalog.isFollowedInBatches(format))
        )
    }

    package func resource(of reference: TableReference) throws(QueryError) -> ConnectorTraits.Resource {
        try self.options(of: reference).connector.traits.resource
    }

    /// Returns the name of the log whose transactions change a table, or nil if its source has no transactions.
    package func transactionLog(of reference: TableReference) throws(QueryError) -> String? {
        let connector = try self.options(of: reference).connector
        let traits = connector.traits
        return traits.hasTypedRows && traits.isUnbounded && traits.hasUpserts ? connector.declarations.first?.name : nil
    }

    /// Returns a text that is the same for tables which are reached through the same connection.
    package func connection(of reference: TableReference) throws(QueryError) -> String {
        let options = try self.options(of: reference).rest.filter { $0.key != "timeout" }
        return options.map { "\($0.key)=\($0.value.text ?? "")" }.sorted().joined(separator: " ")
    }

    /// Throws unless a new stream could read the changes of a table's columns; it creates nothing.
    package func checkChanges(of reference: TableReference) throws(QueryError) {
        guard let schema = try self.schema(of: reference, isWritten: false),
            let connector = self.formats.connector(of: reference).typed
        else { return }
        let call = try self.options(of: reference).checkedCall(as: .streamSource)
        do throws(ConnectorError) {
            let source = try connector.makeSource(call, reading: Array(schema.fields.indices), of: schema)
            guard let changes = source?.capabilities.transactions else { return }
            _ = try changes.discoverSplits(of: [changes], known: [[]], owner: nil)
        } catch {
            throw QueryError(error)
        }
    }

    /// Returns whether one reader of a transaction log can follow some tables in addition to others.
    package func canShareLog(_ added: [TableReference], with present: [TableReference]) throws -> Bool {
        func changes(of reference: TableReference) throws -> (any TransactionalSource)? {
            let call = try self.options(of: reference).checkedCall(as: .streamSource)
            return try self.formats.connector(of: reference).typed?.makeSource(call)?.capabilities.transactions
        }
        let others = try present.compactMap(changes)
        return try added.compactMap(changes).allSatisfy { try $0.canShareLog(with: others) }
    }

    /// Returns the reference by which a batch query reads the present rows of followed files, or nil for other tables.
    package func presentFiles(of reference: TableReference) throws(QueryError) -> TableReference? {
        let options = try self.options(of: reference)
        guard options.follows, !options.isDebezium else { return nil }
        var plain = try self.batchReference(reference)
        let format = options.format ?? Self.format(ofPath: options.paths.first)
        plain.format = format
        plain.options["hive_partitioning"] = plain.options.removeValue(forKey: "folders")
        if format != "json", !FormatCatalog.isFollowedInBatches(format), plain.options["header"] == nil {
            plain.options["header"] = TableOption(.text("true"))
        }
        return plain
    }
}
