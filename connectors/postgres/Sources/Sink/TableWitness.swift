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
        let relation = try connection.relation(named: address.name)
        let bases = """
            SELECT DISTINCT refobjid FROM pg_catalog.pg_depend JOIN pg_catalog.pg_rewrite r ON r.oid = objid
            WHERE ev_class = \(relation.oid) AND refclassid = 'pg_catalog.pg_class'::regclass
            """
        // A view can be created again without any effect on the rows of its tables.
        let isView = relation.kind == "v"
        let tables = isView ? try connection.rows(bases, width: 1).compactMap { UInt32($0[0]) } : [relation.oid]
        // This waits for an uncommitted TRUNCATE, which the rows of this transaction would otherwise hide.
        if writes { try connection.execute("SELECT pg_catalog.pg_relation_size(unnest(ARRAY\(tables)::oid[]))") }
        let tree = "FROM pg_catalog.pg_class WHERE relkind = 'r' AND oid IN (\(CapturedTable.tree(of: tables)))"
        let query = """
            SELECT (SELECT coalesce(sum(relfilenode::bigint), 0) \(tree)), fence, checkpoint
            FROM (SELECT) AS one LEFT JOIN \(markers) ON id = \(self.id)
            """
        let row = try connection.row(query, width: 3)
        let (oid, files, known) = (String(isView ? 0 : relation.oid), row[0], Int64(row[2]))
        var loss = known.flatMap(Loss.init)
        // A foreign table has no files.
        if let known, known > 0, row[1] != oid {
            loss = .replaced
        } else if let known, known > 0, row[2] != files {
            // VACUUM FULL keeps the rows, and a new partition has the file with the number of its OID. A size needs a lock.
            let emptied = """
                SELECT bool_and(is_empty) OR bool_or(is_empty AND relfilenode <> oid)
                FROM (SELECT oid, relfilenode, pg_catalog.pg_relation_size(oid) = 0 AS is_empty \(tree)) t
                """
            if try connection.value(emptied) != "f" { loss = .truncated }
        }
        let state = loss.map { String($0.rawValue) } ?? files
        if writes || known != nil, (row[1], row[2]) != (oid, state) {
            try connection.execute(
                "INSERT INTO \(markers) VALUES (\(self.id), \(oid), \(state)) "
                    + "ON CONFLICT (id) DO UPDATE SET fence = excluded.fence, checkpoint = excluded.checkpoint"
            )
        }
        guard let loss, !exchange(&self.hasReported, with: true) else { return }
        let event =
            loss == .truncated
            ? "truncated or emptied, at least in part," : "replaced by another table, as by a restore,"
        ConnectorCaller.current?.reportLoss(
            "\(address) was \(event) after the job had written to it, and any rows that it lacks are not written again; "
                + "to accept that, run DELETE FROM \(markers) WHERE id = \(self.id) and restart the job"
        )
    }
}
