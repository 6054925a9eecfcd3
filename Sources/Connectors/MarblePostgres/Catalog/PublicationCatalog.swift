/// Reads the tables of a publication. It avoids `pg_publication_tables`, which waits for a lock on each table.
struct PublicationCatalog {
    let publication: String
    let connection: PostgresConnection

    private var hasLists: Bool { connection.version >= 150_000 }

    func tables() async throws -> [PublishedTable] {
        let generated = connection.version >= 180_000 ? "pubgencols::text" : "''"
        return try await tables(
            of:
                "SELECT oid, xmin, puballtables, pubviaroot, \(generated) FROM pg_publication WHERE pubname = \(publication.literal)"
        )
    }

    /// The tables that a new publication could have.
    func candidates() async throws -> [PublishedTable] {
        try await tables(of: "SELECT 0::oid, 0, true, true, ''")
    }

    /// The text of a row filter. It waits for a lock on the table.
    static func filter(of table: PublishedTable, on connection: PostgresConnection) async throws
        -> String?
    {
        guard let entry = table.filterEntry else { return nil }
        return try await connection.run(
            "SELECT pg_get_expr(prqual, prrelid) FROM pg_publication_rel WHERE oid = \(entry)"
        ).joined().first
    }

    /// Those of some ordinary tables that exist, and haven't been rewritten since their records were made.
    func intact(_ records: [TableRecord]) async throws -> [TableRecord] {
        guard !records.isEmpty else { return [] }
        let files = try await connection.run(
            "SELECT concat(oid, ' ', relfilenode) FROM pg_class WHERE oid = ANY (\(records.map(\.oid).oidArray))"
        )
        return records.filter { record in files.contains { record.shape?.storage == Digest($0) } }
    }

    /// Defines `members`: the topmost listed tables with `publish_via_partition_root`, and otherwise their leaves.
    private var members: String {
        """
        listed AS (
          SELECT c.oid FROM p, pg_class c WHERE c.relkind IN ('r', 'p') AND c.relpersistence = 'p' AND c.oid >= 16384
            AND (p.puballtables OR c.oid IN (SELECT prrelid FROM pg_publication_rel, p WHERE prpubid = p.oid)
              OR c.relnamespace IN (SELECT pnnspid FROM schemas))),
        below (oid) AS (
          SELECT inhrelid FROM pg_inherits JOIN pg_partitioned_table ON partrelid = inhparent WHERE inhparent IN (TABLE listed)
          UNION SELECT inhrelid FROM pg_inherits JOIN below ON inhparent = below.oid),
        members AS MATERIALIZED (
          SELECT c.oid FROM p, (TABLE listed UNION TABLE below) AS m JOIN pg_class c USING (oid)
          WHERE CASE WHEN p.pubviaroot THEN c.oid NOT IN (TABLE below) ELSE c.relkind = 'r' AND c.relpersistence = 'p' END)
        """
    }

    private func tables(of definition: String) async throws -> [PublishedTable] {
        let isPublished =
            "coalesce(a.attnum = ANY (t.numbers), a.attgenerated::text IN ('', p.generated))"
        let schemas = hasLists ? "ARRAY(SELECT oid FROM schemas WHERE pnnspid = n.oid)" : "''"
        let schemaRows =
            hasLists
            ? "SELECT s.oid, pnnspid FROM pg_publication_namespace s, p WHERE pnpubid = p.oid"
            : "SELECT 0::oid, 0::oid WHERE false"
        let restrictions = hasLists ? "prattrs::int2[], prqual IS NOT NULL" : "NULL::int2[], false"
        return try await connection.rows(
            of: """
                WITH RECURSIVE p (oid, xmin, puballtables, pubviaroot, generated) AS (\(definition)),
                schemas (oid, pnnspid) AS (\(schemaRows)), \(members)
                SELECT c.oid::int8, n.nspname AS schema, c.relname AS name, c.relkind = 'p' AS "isPartitioned",
                  c.relispartition AS "isPartition", row_security_active(c.oid) AS "hasRowSecurity",
                  c.relreplident = 'f' AS "hasFullIdentity", CASE WHEN t.has_filter THEN t.entry::int8 END AS "filterEntry",
                  t.numbers IS NOT NULL AS "hasColumnList", pg_get_userbyid(c.relowner) AS owner, leaves.tree,
                  concat((SELECT min(xmin::text) FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid
                    AND refclassid = 'pg_namespace'::regclass AND refobjid IN (SELECT pnnspid FROM schemas))) AS placement,
                  has_schema_privilege(n.oid, 'USAGE') AND own.readable IS NOT FALSE AS "isReadable",
                  c.relnatts AS "lastNumber", ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = ANY (own.types) ORDER BY oid) AS labels,
                  concat(p.xmin,  \(schemas), ARRAY(SELECT oid FROM pg_publication_rel WHERE prpubid = p.oid
                    AND prrelid = ANY (c.oid || ARRAY(SELECT relid::oid FROM pg_partition_ancestors(c.oid))) ORDER BY 1)) AS membership,
                  coalesce(own.columns, '[]') AS columns, coalesce(leaves.storage, '[]') AS storage,
                  ARRAY(SELECT attname FROM pg_attribute a WHERE attrelid = c.oid AND attgenerated <> '' AND NOT (\(isPublished))
                    ORDER BY attnum) AS generated,
                  coalesce((SELECT (indkey::int2[])[0:indnkeyatts - 1] FROM pg_index WHERE indrelid = c.oid AND indimmediate AND indisvalid
                    AND CASE c.relreplident WHEN 'i' THEN indisreplident ELSE indisprimary END), '{}') AS "keyNumbers"
                FROM p CROSS JOIN members JOIN pg_class c ON c.oid = members.oid JOIN pg_namespace n ON n.oid = c.relnamespace
                LEFT JOIN LATERAL (
                  SELECT oid, \(restrictions) FROM pg_publication_rel WHERE prpubid = p.oid AND prrelid = c.oid
                    AND n.oid NOT IN (SELECT pnnspid FROM schemas)) AS t (entry, numbers, has_filter) ON true,
                LATERAL (
                  WITH RECURSIVE tree (oid, began_empty, attachment, levels) AS (
                    SELECT c.oid, true, '', '[]'::jsonb UNION ALL
                    SELECT i.inhrelid, began_empty AND i.xmin = y.xmin AND k.relfilenode IN (0, k.oid) AND EXISTS (
                      SELECT FROM pg_attribute WHERE attrelid = k.oid AND attnum > 0 AND xmin = y.xmin AND cmin = y.cmin),
                      concat(attachment, ' ', i.xmin), levels || coalesce((
                        SELECT jsonb_build_object('column', attname, 'type', atttypid::int8, 'clause', pg_get_expr(k.relpartbound, 0))
                        FROM pg_partitioned_table JOIN pg_attribute ON attrelid = partrelid AND attnum = partattrs[0]
                        JOIN pg_opclass o ON o.oid = partclass[0] LEFT JOIN pg_collation l ON l.oid = partcollation[0]
                        WHERE partrelid = i.inhparent AND partnatts = 1 AND opcdefault AND collisdeterministic IS NOT FALSE), '[]')
                    FROM tree JOIN pg_inherits i ON i.inhparent = tree.oid
                    JOIN pg_class k ON k.oid = i.inhrelid JOIN pg_type y ON y.oid = k.reltype WHERE c.relkind = 'p')
                  SELECT array_agg(oid) AS oids, ARRAY(SELECT oid::int8 FROM tree ORDER BY 1) AS tree,
                    json_agg(json_build_object('oid', oid::int8, 'file', k.relfilenode::int8, 'beganEmpty', began_empty,
                      'attachment', attachment, 'levels', levels, 'name', oid::regclass, 'isLogged', k.relkind = 'r' AND k.relpersistence = 'p',
                      'hasIdentity', k.relreplident = 'f' OR EXISTS (SELECT FROM pg_index WHERE indrelid = k.oid AND indimmediate
                        AND indisvalid AND CASE k.relreplident WHEN 'i' THEN indisreplident WHEN 'd' THEN indisprimary END),
                      'hasSameIdentity', k.relreplident IN ('f', c.relreplident)) ORDER BY oid) AS storage
                  FROM tree JOIN pg_class k USING (oid) WHERE k.relkind <> 'p') AS leaves,
                LATERAL (
                  SELECT bool_and(has_column_privilege(c.oid, a.attnum, 'SELECT')) AS readable, array_agg(base.oid) AS types,
                    json_agg(json_build_object('version', a.xmin::text, 'attributes', ARRAY(SELECT attnum FROM pg_attribute
                      WHERE attrelid = (SELECT typrelid FROM pg_type WHERE oid = base.oid) AND NOT attisdropped ORDER BY 1)::text,
                    'labels', ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = base.oid ORDER BY oid),
                    'number', a.attnum, 'name', a.attname, 'type', a.atttypid::int8, 'modifier', a.atttypmod, 'baseType', base.oid::int8,
                    'baseModifier', base.modifier, 'dimensions', CASE base.arrays WHEN 0 THEN 0 ELSE greatest(base.arrays, a.attndims) END,
                    'backfill', (SELECT min(array_to_string(attmissingval, '')) FROM pg_attribute
                      WHERE attrelid = ANY (leaves.oids) AND attname = a.attname AND atthasmissing AND base.arrays = 0),
                    'isBackfilled', EXISTS (SELECT FROM pg_attribute WHERE attrelid = ANY (leaves.oids) AND attname = a.attname AND atthasmissing)
                    ) ORDER BY a.attnum) AS columns
                  FROM pg_attribute a, LATERAL (
                    WITH RECURSIVE chain (oid, modifier, arrays, depth) AS (
                      SELECT a.atttypid, a.atttypmod, 0, 0 UNION ALL
                      SELECT CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END, CASE typtype WHEN 'd' THEN typtypmod ELSE modifier END,
                        arrays + (typtype <> 'd')::int, depth + 1
                      FROM chain, LATERAL (SELECT * FROM pg_type WHERE oid = chain.oid LIMIT 1) AS y
                      WHERE typtype = 'd' OR typinput = 'array_in'::regproc AND typdelim = ',')
                    SELECT * FROM chain ORDER BY depth DESC LIMIT 1) AS base
                  WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND \(isPublished)) AS own
                ORDER BY c.oid
                """)
    }
}
