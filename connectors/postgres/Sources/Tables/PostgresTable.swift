internal import Columns
internal import ConnectorKit

/// A table or a query as the input of a batch job.
///
/// A split is a range of pages. Its resource ends with the name of the snapshot that all splits of the job read.
final class PostgresTable: Table {
    static let snapshotPrefix = ", snapshot "
    private static let defaultConnections: Int64 = 8

    /// The size below which a split is not worth a connection of its own.
    private static let splitBytesMinimum: Int64 = 4 << 20

    let address: TableAddress
    let description: TableDescription
    let losses: ValueLosses

    init(_ address: TableAddress, _ description: TableDescription, isForRecords: Bool = false) {
        self.losses = ValueLosses(
            of: address.description,
            isForRecords: isForRecords,
            acceptsJSON: address.call.text("json") != nil
        )
        self.address = address
        self.description = description
    }

    var isDatabase: Bool { true }
    var summary: String { self.address.description }
    var fields: [Field] { self.description.schema.fields }
    var statistics: TableStatistics { TableStatistics(rowCount: self.description.rowCount) }

    func makeReader(for request: ScanRequest) -> any TableReader { PostgresReader(self, request) }

    /// Returns the statement that reads the requested rows from a range of pages.
    func select(_ request: ScanRequest, from start: Int64 = 0, to end: Int64? = nil) -> String {
        let columns = self.description.columns
        var conditions = request.bounds.flatMap {
            columns[$0.field].conditions(for: $0, as: self.fields[$0.field].type, isUTF8: self.description.isUTF8)
        }
        if start > 0 { conditions.append("ctid >= '(\(start),0)'") }
        if let end { conditions.append("ctid < '(\(end),0)'") }
        let filter = conditions.isEmpty ? "" : " WHERE " + conditions.joined(separator: " AND ")
        let limit = request.limit.map { request.bounds.isEmpty ? " LIMIT \($0)" : "" } ?? ""
        return
            "SELECT \(Quoted.names(request.columns.map { columns[$0].name })) FROM \(self.description.source)\(filter)\(limit)"
    }

    func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        let estimate = Int64(min(self.description.rowCount, 1e12)) * Int64(16 * self.fields.count)
        // Only a batch job has an end at which an exported snapshot, which holds back VACUUM, is released.
        guard let resources = JobResources.current else {
            return [TableSplit(resource: self.summary, start: 0, end: nil, weightBytes: estimate)]
        }
        do throws(PostgresError) {
            let snapshot: Snapshot
            if let shared = resources.objects[self.address.server] as? Snapshot {
                snapshot = shared
            } else {
                snapshot = try self.address.outage.connected(Snapshot.init)
                resources.objects[self.address.server] = snapshot
            }
            // The snapshot must keep no lock: ALTER TABLE would wait for it, and the readers for ALTER TABLE.
            try snapshot.connection.execute("SAVEPOINT planning")
            let size = try self.divisibleSize(request, snapshot.connection)
            try snapshot.connection.execute("ROLLBACK TO planning")
            let (pages, bytes) = size ?? (1, estimate)
            let limit = self.address.call.integer("connections") ?? Self.defaultConnections
            let count = max(min(limit, bytes / Self.splitBytesMinimum, pages), 1)
            let resource = self.summary + Self.snapshotPrefix + snapshot.name
            return (0..<count).map { index in
                let end: Int64? = index + 1 < count ? pages * (index + 1) / count : nil
                return TableSplit(
                    resource: resource,
                    start: pages * index / count,
                    end: end,
                    weightBytes: bytes / count
                )
            }
        } catch {
            throw error.queryError("read \(self.summary)")
        }
    }

    /// Returns the pages of the largest partition and the total size, or nil if one statement should read all rows.
    private func divisibleSize(
        _ request: ScanRequest,
        _ connection: PostgresConnection
    ) throws(PostgresError) -> (pages: Int64, bytes: Int64)? {
        guard self.description.oid != 0, request.limit == nil else { return nil }
        // Reading ctid requires the privilege on the whole table.
        let query = """
            WITH RECURSIVE tree (id) AS (
              SELECT \(self.description.oid)::oid UNION SELECT inhrelid FROM pg_catalog.pg_inherits JOIN tree ON inhparent = id)
            SELECT max(size) / current_setting('block_size')::int, sum(size)
            FROM tree JOIN pg_catalog.pg_class c ON c.oid = id LEFT JOIN pg_catalog.pg_am a ON a.oid = relam,
              pg_catalog.pg_relation_size(id) size
            HAVING bool_and(relkind = 'p' OR amname IS NOT DISTINCT FROM 'heap')
              AND has_table_privilege(\(self.description.oid)::oid, 'SELECT')
            """
        guard let row = try connection.rows(query, width: 2).first, let pages = UInt32(row[0]),
            let bytes = Int64(row[1])
        else { return nil }
        if self.select(request) != self.select(ScanRequest(columns: request.columns)) {
            // Each split would repeat an index scan in full.
            let plan = try connection.value("EXPLAIN (FORMAT json) \(self.select(request))")
            guard plan?.contains("\"Seq Scan\"") == true else { return nil }
        }
        return (Int64(pages), bytes)
    }
}

/// An exported snapshot, which other sessions can use until this object is released.
private final class Snapshot {
    let connection: PostgresConnection
    let name: String

    init(_ connection: PostgresConnection) throws(PostgresError) {
        self.connection = connection
        self.name = try connection.value("\(PostgresReader.begin); SELECT pg_catalog.pg_export_snapshot()") ?? ""
    }
}
