extension PostgresConnection {
    /// Reads the fingerprint of a table and of the given columns, or of all columns if there is no list.
    ///
    /// The query takes no locks on the table, and finds nothing if the table has been dropped.
    func fingerprint(
        of table: UInt32,
        columns: [String]?,
        publication: String
    ) throws(PostgresError) -> CatalogFingerprint {
        let names = columns?.map { "lower(\(Quoted.literal($0)))" }.joined(separator: ", ")
        let isUsed = names.map { "lower(attname::text COLLATE \"default\") = ANY (ARRAY[\($0)]::text[])" } ?? "true"
        let query = """
            WITH RECURSIVE parts AS (
              SELECT c.oid, c.oid::regclass::text AS name, relfilenode, i.xmin::text::bigint AS link,
                i.xmin <> t.xmin OR reltuples > 0 AND pg_stat_get_analyze_count(c.oid) + pg_stat_get_autoanalyze_count(c.oid) = 0
                  AS attached
              FROM pg_class c JOIN pg_type t ON t.oid = reltype LEFT JOIN pg_inherits i ON inhrelid = c.oid AND c.oid <> \(table)
              WHERE c.oid = ANY (ARRAY(\(CapturedTable.tree(of: [table]))))),
            used AS (
              SELECT attnum, quote_ident(attname) AS name, xmin::text::bigint AS version, atttypid, atthasmissing
              FROM pg_attribute WHERE attrelid = \(table) AND attnum > 0 AND NOT attisdropped AND attgenerated = '' AND \(isUsed)),
            types (id) AS (
              SELECT atttypid FROM used UNION
              SELECT unnest(ARRAY[typbasetype, typelem] || ARRAY(SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid))
              FROM types JOIN pg_type t ON t.oid = id),
            published AS (
              SELECT p.oid, pubname::text AS name, p.xmin::text::bigint AS version, coalesce(r.oid, n.oid, 0)::bigint AS member,
                r.xmin <> p.xmin AS separate, \(self.publishesGeneratedColumns ? "pubgencols = 's'" : "false") AS has_generated
              FROM pg_publication p JOIN pg_class c ON c.oid = \(table)
                LEFT JOIN pg_publication_rel r ON prpubid = p.oid AND prrelid = c.oid
                LEFT JOIN pg_publication_namespace n ON pnpubid = p.oid AND pnnspid = relnamespace
              WHERE pubname = \(Quoted.literal(publication)))
            SELECT 'file', oid, name, relfilenode::bigint FROM parts
            UNION ALL SELECT 'partition', oid, name, link FROM parts WHERE link IS NOT NULL
            UNION ALL SELECT 'attached', oid, '', 0 FROM parts WHERE link IS NOT NULL AND attached
            UNION ALL SELECT 'column', attnum::oid, name, version FROM used
            UNION ALL SELECT 'filled', attnum::oid, '', 0 FROM used WHERE atthasmissing
            UNION ALL SELECT 'label', oid, format('%L of %s', enumlabel, enumtypid::regtype), abs(hashname(enumlabel)::bigint)
              FROM pg_enum WHERE enumtypid IN (TABLE types)
            UNION ALL SELECT 'publication', oid, name, version FROM published
            UNION ALL SELECT 'member', oid, name, member FROM published
            UNION ALL SELECT 'separate', oid, '', 0 FROM published WHERE separate
            UNION ALL SELECT 'generated', oid, '', 0 FROM published WHERE has_generated
            """
        // The high estimates for recursive queries would make the server compile this one.
        let rows = try self.rows("SET LOCAL jit = off; \(query)", width: 4)
        return CatalogFingerprint(
            Dictionary(rows.map { ($0.prefix(3).joined(separator: "/"), UInt64($0[3]) ?? 0) }) { $1 }
        )
    }
}
