internal import Columns
internal import ConnectorKit
internal import Synchronization

/// The destination that the batch sink and the stream sink have in common.
final class SinkTarget: Sendable {
    let address: TableAddress

    /// The schema of the written rows, or nil if the job writes the records of FluentAI.
    let schema: RowSchema?
    private let replacesRows: Bool
    private let checked = Mutex<TargetTable?>(nil)

    /// Creates a target, whose rows replace others if the job or the options of the sink ask for that.
    init(_ address: TableAddress, schema: RowSchema?, replacesRows: Bool) {
        var schema: RowSchema? = schema
        self.replacesRows = replacesRows || address.call.texts("key") != nil || address.call.boolean("changes") == true
        schema?.replacesRows = self.replacesRows
        self.address = address
        self.schema = schema
    }

    func error(_ error: PostgresError) -> ConnectorError { error.connectorError("write to \(self.address)") }

    /// Checks the table and the role's privileges, and creates the tables for markers and dead letters.
    func prepare(isStream: Bool) throws(ConnectorError) {
        let mayDelete = self.schema == nil ? self.address.call.boolean("changes") == true : isStream
        do {
            let table = try self.address.outage.connected { connection throws(PostgresError) in
                let table = try TargetTable(
                    self.address,
                    declared: self.schema,
                    replacesRows: self.replacesRows,
                    connection
                )
                try table.checkPrivileges(mayDelete: mayDelete, connection)
                try HelperTable.markers(beside: table.relation).prepare(connection)
                try HelperTable.deadLetters(of: self.address)?.prepare(connection)
                return table
            }
            self.checked.withLock { $0 = table }
        } catch {
            throw self.error(error)
        }
    }

    /// Returns the table as ``prepare(isStream:)`` has found it.
    func table() throws(PostgresError) -> TargetTable {
        if let table = self.checked.withLock({ $0 }) { return table }
        return try self.currentTable()
    }

    private func currentTable() throws(PostgresError) -> TargetTable {
        try self.address.outage.connected { connection throws(PostgresError) in
            try TargetTable(self.address, declared: self.schema, replacesRows: self.replacesRows, connection)
        }
    }

    func makeRowEncoder() -> RowLineEncoder {
        RowLineEncoder(
            self.schema ?? RowSchema(fields: []),
            summary: "\(self.address)",
            skipsErrors: self.address.skipsErrors
        )
    }

    func makeRecordEncoder() throws(ConnectorError) -> RecordLineEncoder {
        do {
            let encoder = RecordLineEncoder(
                try self.table(),
                self.address.call,
                summary: "\(self.address)",
                skipsErrors: self.address.skipsErrors
            )
            encoder.currentTable = { () throws(PostgresError) in try self.currentTable() }
            return encoder
        } catch {
            throw self.error(error)
        }
    }
}
