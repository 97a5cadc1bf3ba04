package import Columns
package import ConnectorKit
import CoreTypes
import QueryPlan
package import TableKit

/// The counterpart of `postgres-changes` for a ``Database``, which only SQL can read.
package struct DatabaseConnector: TableConnector {
    package let declarations = [
        ConnectorDeclaration(
            "model-changes",
            as: [.streamSource],
            arguments: ArgumentsDeclaration("a table", count: 1...1),
            options: [OptionDeclaration("password", .text("a password"))],
            givesTime: true
        ).with(
            ConnectorTraits(.other) { traits in
                traits.argumentOption = "table_name"
                (traits.hasTypedRows, traits.isUnbounded, traits.hasUpserts) = (true, true, true)
            }
        )
    ]

    private let server: ModelServer<Database>

    package init(_ server: ModelServer<Database>) { self.server = server }

    package func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> (any Source)? {
        guard try self.accepts(call, as: .streamSource) else { return nil }
        return self.source(call)
    }

    package func makeSource(
        _ call: ConnectorSettings,
        reading fields: [Int],
        of schema: RowSchema
    ) throws(ConnectorError) -> (any Source)? {
        guard try self.accepts(call, as: .streamSource) else { return nil }
        return self.source(call, fields: schema.selecting(fields).fields)
    }

    package func nativeFormat(_ call: ConnectorSettings) -> (any MessageFormat)? { DatabaseFormat() }

    package func schema(
        of call: ConnectorSettings,
        declared: RowSchema?,
        isWritten: Bool
    ) throws(QueryError) -> RowSchema {
        guard !isWritten else { throw DatabaseFormat.readOnly }
        do throws(ConnectorError) {
            _ = try self.accepts(call, as: .streamSource)
            let source = self.source(call)
            let database = try source.client.readWaiting()
            guard let declared else { return RowSchema(fields: try database.fields(of: source.table), primaryKey: [0]) }
            guard let key = try database.positions(of: declared.fields, in: source.table).firstIndex(of: 0),
                declared.primaryKey.allSatisfy({ $0 == key || CellErrors.describes(declared.fields[$0]) })
            else { throw Database.failure("the changes of \(source.table) identify a row by its first column") }
            return declared.primaryKey.isEmpty ? RowSchema(fields: declared.fields, primaryKey: [key]) : declared
        } catch {
            throw ConnectorCaller.current?.isCancelled() == true ? QueryError.cancelled : QueryError(error)
        }
    }

    /// Opens the current rows, which the description contains so that all workers read the same snapshot.
    package func open(
        _ call: ConnectorSettings,
        as schema: RowSchema
    ) throws(QueryError) -> (table: any Table, description: [UInt8]) {
        let source = self.source(call)
        let description: [UInt8]
        do throws(ConnectorError) {
            let database = try source.client.readWaiting()
            let positions = try database.positions(of: schema.fields, in: source.table)
            description = DatabaseFormat.encode(
                database.rows(of: source.table).map { row in positions.map { row[$0] } }
            )
        } catch {
            throw QueryError(error)
        }
        return (try self.reopen(call, as: schema, from: description), description)
    }

    package func reopen(
        _ call: ConnectorSettings,
        as schema: RowSchema,
        from description: [UInt8]
    ) throws(QueryError) -> any Table {
        let rows = DatabaseFormat.decode([[Database.Value]].self, from: description)
        return MemoryTable(self.source(call).table, schema.fields, [DatabaseFormat.batch(of: rows, schema.fields)])
    }

    private func source(_ call: ConnectorSettings, fields: [Field]? = nil) -> DatabaseSource {
        let client = DatabaseClient(server: self.server, password: call.text("password"))
        return DatabaseSource(client, table: call.texts.first ?? "", fields: fields)
    }
}
