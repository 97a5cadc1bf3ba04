internal import ConnectorKit

/// A second row of `weir_deliveries`, by which a stream notices that its table was truncated or replaced.
///
/// The row's `fence` is the table's OID, and its `checkpoint` is the sum of the numbers of the table's files, which
/// change with `TRUNCATE`. A negative `checkpoint` records a loss until the row is deleted.
struct TableWitness {
    private enum Loss: Int64 {
        case truncated = -1
        case replaced = -2
    }

    /// The ID of the row as a string constant.
    let id: String
    private var hasReported = false

    init(beside id: String) { self.id = Quoted.literal(id + "/table") }

    /// Compares the table with the row, which it creates if the transaction `writes` to the table.
    mutating func check(
        _ address: TableAddress,
        in markers: String,
        writes: Bool,
        _ connection: PostgresConnection
    ) throws(PostgresError) {
        let table = "\(Quoted.literal(try connection.relation(named: address.name).quoted))::regclass::oid"
        let tree = """
            FROM pg_catalog.pg_class WHERE relkind = 'r'
              AND (oid = \(table) OR oid IN (SELECT relid FROM pg_catalog.pg_partition_tree(\(table))))
            """
        let query = """
            SELECT \(table), (SELECT coalesce(sum(relfilenode::bigint), 0) \(tree)),
              EXISTS (SELECT \(tree) AND pg_catalog.pg_relation_size(oid) > 0), fence, checkpoint
            FROM (SELECT) AS one LEFT JOIN \(markers) ON id = \(self.id)
            """
        let row = try connection.row(query, width: 5)
        let (oid, files, known) = (row[0], row[1], Int64(row[4]))
        var loss = known.flatMap(Loss.init)
        // VACUUM FULL and a new partition also change the files, but keep the rows. A view has no files.
        if loss == nil, let known, known > 0 {
            loss = row[3] != oid ? .replaced : row[4] != files && row[2] != "t" ? .truncated : nil
        }
        let state = loss.map { String($0.rawValue) } ?? files
        if writes || known != nil, (row[3], row[4]) != (oid, state) {
            try connection.execute(
                "INSERT INTO \(markers) VALUES (\(self.id), \(oid), \(state)) "
                    + "ON CONFLICT (id) DO UPDATE SET fence = excluded.fence, checkpoint = excluded.checkpoint"
            )
        }
        guard let loss, !exchange(&self.hasReported, with: true) else { return }
        ConnectorCaller.current?.reportLoss(
            "\(address) was \(loss == .truncated ? "truncated" : "replaced by another table") after the job had written "
                + "to it, and those rows are not written again; to accept that, run DELETE FROM \(markers) WHERE id = "
                + "\(self.id) and restart the job"
        )
    }
}
