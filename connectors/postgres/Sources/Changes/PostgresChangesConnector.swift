package import Columns
package import ConnectorKit
internal import CoreTypes
package import TableKit

/// The connector that reads a consistent snapshot of PostgreSQL tables, followed by their changes.
package struct PostgresChangesConnector: TableConnector {
    /// The length of a slot's name that leaves space for the prefix of its publication.
    private static let slotLengthLimit = 58

    private static let slotRule = SettingRule.meaningful("the name of a replication slot") { name in
        if name.hasPrefix(TableBookmark.Slot.temporaryPrefix) {
            return "must not start with \(TableBookmark.Slot.temporaryPrefix)"
        }
        let isValid = name.allSatisfy { $0.isASCII && ($0.isLowercase || $0.isNumber || $0 == "_") }
        return isValid && (1...Self.slotLengthLimit).contains(name.count)
            ? nil : "must consist of 1 to \(Self.slotLengthLimit) lower-case letters, digits and underscores"
    }

    package let declarations = [
        ConnectorDeclaration(
            "postgres-changes",
            as: [.streamSource],
            arguments: ArgumentsDeclaration("a table", count: 1...1),
            options: PostgresServer.options + [
                Outage.option, OptionDeclaration("slot", Self.slotRule),
                OptionDeclaration("publication", .text("the name of a publication")),
                OptionDeclaration("unsent-changes", .word(["snapshot", "ignore"])), ValueLosses.option,
            ],
            needs: [PostgresServer.urlNeed],
            givesTime: true
        ).with(
            ConnectorTraits(sqlNames: ["postgres-cdc"]) { traits in
                traits.argumentOption = "table_name"
                traits.aliases = ["slot_name": "slot", "publication_name": "publication", "username": "user"]
                (traits.hasTypedRows, traits.isUnbounded, traits.hasUpserts) = (true, true, true)
                traits.serverSettings = ["url", "postgres.url"]
            }
        )
    ]

    private let context: ConnectorContext

    package init(_ context: ConnectorContext) { self.context = context }

    package func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> (any Source)? {
        try self.source(call, schema: nil)
    }

    package func makeSource(
        _ call: ConnectorSettings,
        reading fields: [Int],
        of schema: RowSchema
    ) throws(ConnectorError) -> (any Source)? {
        try self.source(call, schema: schema.selecting(fields).withoutErrors)
    }

    package func nativeFormat(_ call: ConnectorSettings) -> (any MessageFormat)? { ChangeFormat() }

    package func schema(
        of call: ConnectorSettings,
        declared: RowSchema?,
        isWritten: Bool
    ) throws(QueryError) -> RowSchema {
        let source: ChangeSource?
        do { source = try self.source(call, schema: nil, needsSlot: false) } catch { throw QueryError(error) }
        guard let source, !isWritten else {
            throw QueryError(
                "unsupported",
                "cannot write to the changes of a table",
                help: "use connector = 'postgres'"
            )
        }
        do {
            let schema = try Outage(source.server, call).connected { connection throws(PostgresError) in
                _ = try connection.requireReplication(on: source.server)
                return try CapturedTable(named: source.table, connection).schema(declared: declared?.withoutErrors)
            }
            return declared.flatMap { $0.fields.contains(where: CellErrors.describes) ? $0 : nil } ?? schema
        } catch {
            throw error.queryError("read \(source.summary)")
        }
    }

    /// Opens the table's current rows.
    package func open(
        _ call: ConnectorSettings,
        as schema: RowSchema
    ) throws(QueryError) -> (table: any Table, description: [UInt8]) {
        let (tables, options) = (
            PostgresConnector(self.context), call.options.filter { $0.key != "slot" && $0.key != "publication" }
        )
        let name = tables.declarations[0].name
        return try tables.open(ConnectorSettings(name: name, arguments: call.arguments, options: options), as: schema)
    }

    private func source(
        _ call: ConnectorSettings,
        schema: RowSchema?,
        needsSlot: Bool = true
    ) throws(ConnectorError) -> ChangeSource? {
        guard try self.accepts(call, as: .streamSource) else { return nil }
        if needsSlot, let refusal = self.context.writeRefusal {
            throw call.error("it needs a replication slot, but \(refusal)")
        }
        guard call.texts.count == 1 else { throw call.error("it reads one table; combine several with union") }
        do {
            return ChangeSource(
                call,
                server: try PostgresServer(call, self.context, needsPrimary: true),
                schema: schema
            )
        } catch {
            throw error.connectorError("read the changes of \(call.texts[0])")
        }
    }
}

extension RowSchema {
    /// The schema without the last columns of a capture, which the table in the database does not have.
    fileprivate var withoutErrors: RowSchema {
        var schema = self
        schema.fields.removeAll(where: CellErrors.describes)
        schema.primaryKey.removeAll { $0 >= self.fields.count { !CellErrors.describes($0) } }
        return schema
    }
}
