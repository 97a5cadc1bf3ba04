internal import ConnectorKit

/// The markers of the runs that have written a table, which are rows of `weir_deliveries` with the run as their fence.
struct WriterRows: Sendable {
    let target: SinkTarget

    @Sendable func writer(of input: String) throws(ConnectorError) -> Int64? {
        try self.connected(input) { connection, table, markers, id throws(PostgresError) in
            guard let writer = try connection.value("SELECT fence FROM \(markers) WHERE id = \(id)") else { return nil }
            // A role that may only insert cannot see that the table has been emptied.
            guard try connection.value("SELECT has_any_column_privilege(\(table.oid), 'SELECT')") == "t" else {
                return Int64(writer)
            }
            return try connection.value("SELECT 1 FROM \(table.quoted) LIMIT 1") == nil ? nil : Int64(writer)
        }
    }

    @Sendable func record(_ input: String, writer: Int64) throws(ConnectorError) {
        try self.connected(input) { connection, _, markers, id throws(PostgresError) in
            _ = try connection.execute(
                "INSERT INTO \(markers) (id, fence) VALUES (\(id), \(writer)) ON CONFLICT (id) DO UPDATE SET fence = \(writer)"
            )
        }
    }

    /// Calls `body` with the table, the name of the marker table, and the ID of a marker as a string constant.
    private func connected<Value>(
        _ input: String,
        _ body: (PostgresConnection, PostgresRelation, _ markers: String, _ id: String) throws(PostgresError) -> Value
    ) throws(ConnectorError) -> Value {
        do throws(PostgresError) {
            let table: PostgresRelation = try self.target.table().relation
            let (markers, id) = (HelperTable.markers(beside: table).name, "weir-input-\(input)-\(table.name)")
            return try self.target.address.outage.connected { connection throws(PostgresError) in
                try body(connection, table, markers, Quoted.literal(id))
            }
        } catch {
            throw self.target.error(error)
        }
    }
}
