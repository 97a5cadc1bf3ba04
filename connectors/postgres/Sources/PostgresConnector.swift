package import Columns
package import ConnectorKit
internal import CoreTypes
package import TableKit

/// The connector of `postgres-table`, which reads tables and queries, and writes tables.
package struct PostgresConnector: TableConnector {
    private static let traits = ConnectorTraits(sqlNames: ["postgres", "postgresql"]) {
        $0.argumentOption = "table_name"
        $0.aliases = ["table-name": "table_name", "username": "user"]
        ($0.hasTypedRows, $0.hasUpserts, $0.hasWriterMarkers) = (true, true, true)
        $0.serverSettings = ["url", "postgres.url"]
    }

    package let declarations = [
        Self.declaration(
            as: [.batchSource, .streamSource],
            count: 0...1,
            OptionDeclaration.typedValues + OptionDeclaration.binaryValues.filter { $0.name != "bytes" } + [
                OptionDeclaration("query", .text("a SELECT statement")),
                OptionDeclaration("connections", .integer(1...256)), ValueLosses.option,
            ]
        ),
        Self.declaration(
            as: [.batchSink, .streamSink],
            count: 1...1,
            [
                OptionDeclaration("changes", .boolean), OptionDeclaration("columns", .texts("the name of a column")),
                OptionDeclaration("exactly-once", .boolean), OptionDeclaration("key", .texts("the name of a column")),
                OptionDeclaration("on-error", .word(["fail", "skip"])),
                OptionDeclaration("dead-letter-table", .text("the name of a table")),
                OptionDeclaration("times", .word(["millis", "micros", "text"])),
            ]
        ),
    ]

    private let context: ConnectorContext

    package init(_ context: ConnectorContext) { self.context = context }

    package var isDatabase: Bool { true }

    private static func declaration(
        as roles: [ConnectorRole],
        count: ClosedRange<Int>,
        _ options: [OptionDeclaration]
    ) -> ConnectorDeclaration {
        ConnectorDeclaration(
            "postgres-table",
            as: roles,
            arguments: ArgumentsDeclaration("the name of a table", count: count),
            options: PostgresServer.options + [Outage.option] + options,
            needs: [PostgresServer.urlNeed]
        ).with(self.traits)
    }

    private func address(_ call: ConnectorSettings, as role: ConnectorRole) throws(QueryError) -> TableAddress {
        do { _ = try self.accepts(call, as: role) } catch { throw QueryError(error) }
        if role == .batchSink || role == .streamSink, let refusal = self.context.writeRefusal {
            throw QueryError(call.error(refusal))
        }
        do { return try TableAddress(call, self.context, isWritten: role != .batchSource) } catch {
            throw error.queryError("use the PostgreSQL table")
        }
    }

    package func schema(
        of call: ConnectorSettings,
        declared: RowSchema?,
        isWritten: Bool
    ) throws(QueryError) -> RowSchema {
        let address = try self.address(call, as: isWritten ? .batchSink : .batchSource)
        do {
            return try address.outage.connected { connection throws(PostgresError) in
                guard isWritten else { return try TableDescription(address, declared: declared, connection).schema }
                return try TargetTable(address, declared: declared, connection).schema
            }
        } catch {
            throw error.queryError("\(isWritten ? "write to" : "read") \(address)")
        }
    }

    package func open(
        _ call: ConnectorSettings,
        as schema: RowSchema
    ) throws(QueryError) -> (table: any Table, description: [UInt8]) {
        let address = try self.address(call, as: .batchSource)
        do {
            let description = try address.outage.connected { connection throws(PostgresError) in
                try TableDescription(address, declared: schema, connection)
            }
            return (PostgresTable(address, description), description.encoded)
        } catch {
            throw error.queryError("read \(address)")
        }
    }

    package func openForRecords(_ call: ConnectorSettings) throws(QueryError) -> any Table {
        let address = try self.address(call, as: .batchSource)
        do {
            var description = try address.outage.connected { connection throws(PostgresError) in
                try TableDescription(address, declared: nil, connection)
            }
            description.adaptToRecords(decimals: call.text("decimals"))
            return PostgresTable(address, description, isForRecords: true)
        } catch {
            throw error.queryError("read \(address)")
        }
    }

    package func reopen(
        _ call: ConnectorSettings,
        as schema: RowSchema,
        from description: [UInt8]
    ) throws(QueryError) -> any Table {
        guard let description = try? TableDescription(description, schema: schema) else {
            throw QueryError(
                "different-plan",
                "the description of a table is invalid",
                help: "use the same version of Weir on all nodes"
            )
        }
        return PostgresTable(try self.address(call, as: .batchSource), description)
    }

    package func makeSink(_ call: ConnectorSettings, writing schema: RowSchema) throws(QueryError) -> any RowSink {
        let address: TableAddress = try self.address(call, as: .batchSink)
        return PostgresBatchSink(SinkTarget(address, schema: schema, replacesRows: schema.replacesRows))
    }

    package func makeStreamSink(
        _ call: ConnectorSettings,
        writing schema: RowSchema
    ) throws(QueryError) -> any RowStreamSink {
        let address: TableAddress = try self.address(call, as: .streamSink)
        return PostgresStreamSink(SinkTarget(address, schema: schema, replacesRows: schema.replacesRows))
    }

    /// Creates the sink for the records of FluentAI, which unlike typed rows can omit columns.
    package func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any Sink)? {
        PostgresBatchSink(try self.recordTarget(call, replacesRows: false))
    }

    package func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any StreamSink)? {
        // As in a topic or a map, a stream's later record for a key is an update of the earlier one.
        let target = try self.recordTarget(call, replacesRows: true)
        return TranscodingSink(PostgresStreamSink(target), taking: .lines) { () throws(ConnectorError) in
            try target.makeRecordEncoder().encode
        }
    }

    private func recordTarget(_ call: ConnectorSettings, replacesRows: Bool) throws(ConnectorError) -> SinkTarget {
        _ = try self.accepts(call, as: .batchSink)
        if let refusal = self.context.writeRefusal { throw call.error(refusal) }
        do {
            let address = try TableAddress(call, self.context, isWritten: true)
            return SinkTarget(address, schema: nil, replacesRows: replacesRows)
        } catch {
            throw call.error("\(error)")
        }
    }
}

/// A table or a query on a server, with the options of its call.
struct TableAddress: Sendable, CustomStringConvertible, CustomReflectable {
    let call: ConnectorSettings
    let server: PostgresServer
    let outage: Outage

    init(_ call: ConnectorSettings, _ context: ConnectorContext, isWritten: Bool) throws(PostgresError) {
        guard call.texts.isEmpty != (call.text("query") == nil) else {
            throw PostgresError("it needs either the name of a table (table_name in SQL) or the option query")
        }
        self.call = call
        self.server = try PostgresServer(call, context, needsPrimary: isWritten)
        self.outage = Outage(self.server, call)
    }

    var name: String { self.call.texts.first ?? "" }

    /// Whether a row that cannot be written is skipped, instead of failing the job.
    var skipsErrors: Bool { self.call.text("on-error") == "skip" || self.call.text("dead-letter-table") != nil }

    var description: String { "PostgreSQL \(self.name.isEmpty ? "query" : "table \(self.name)") at \(self.server)" }
    var customMirror: Mirror { Mirror(self, children: []) }
}
