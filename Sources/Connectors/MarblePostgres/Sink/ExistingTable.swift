/// What PostgreSQL's catalog has under the name of a sink's target. Its constraints and triggers include those of its partitions.
struct ExistingTable: Decodable {
    struct Column: Decodable {
        var name: String
        var typeName: String
        /// The type and its modifier without any domains.
        var type: UInt32
        var modifier: Int32
        /// That type without its modifier, in SQL.
        var baseName: String
        /// The same with its modifier.
        var modifiedName: String
        var isDomain: Bool
        /// The type of an array's elements; 0 for other types.
        var element: UInt32
        /// Whether it or its elements are enums.
        var isEnum: Bool
        /// In SQL; nil for the default.
        var collation: String?
        var isNullable: Bool
        var hasDefault: Bool
        var isGenerated: Bool
        /// Whether dropping it would drop a privilege, or an index or constraint that the sink didn't create.
        var hasDependents: Bool
        /// Whether it has a value other than null. Nil unless `findValues` has examined it.
        var hasValues: Bool?
    }

    struct Index: Decodable {
        var name: String
        /// Nil for an expression.
        var columns: [String?]
        var isPrimary: Bool
        /// Whether it is unique, or a hash index, which also takes values that are too long for a B-tree.
        var isSelective: Bool
    }

    struct ForeignKey: Decodable {
        var name: String
        /// Whether it belongs to the table, refers to it, or both.
        var isOutgoing: Bool
        var isIncoming: Bool
        /// Its `ON DELETE` action, as in `pg_constraint.confdeltype`.
        var action: String
        /// The columns whose updates it passes on.
        var cascading: [String]

        /// Whether it changes the rows that refer to a deleted row.
        var passesDeletes: Bool { ["c", "n", "d"].contains(action) }
        /// Whether it changes the rows that refer to a deleted or updated row.
        var hasAction: Bool { passesDeletes || !cascading.isEmpty }
    }

    var oid: UInt32
    /// Whether all its rows are in ordinary tables that survive a crash.
    var isDurable: Bool
    var isOwned: Bool
    var isPartitioned: Bool
    /// Whether tables other than partitions inherit from it.
    var isInherited: Bool
    var hasTriggers: Bool
    /// Whether an enabled trigger runs for inserts or updates.
    var hasWriteTriggers: Bool
    var hasConstraintTriggers: Bool
    var columns: [Column]
    /// The valid, complete B-trees and hash indexes.
    var indexes: [Index]
    /// The columns of all indexes that can reject a row, with nil for an expression or an exclusion constraint.
    var uniqueKeys: [[String?]]
    var foreignKeys: [ForeignKey]
    /// The file of each partition or child table, by its OID. Truncating or rewriting it creates another file.
    var partitionFiles: [String: UInt32]
    var fingerprint: String
    var isEmpty: Bool

    /// Whether a foreign key passes its deletes on to another table.
    var cascades: Bool {
        foreignKeys.contains { !$0.isOutgoing && $0.passesDeletes }
    }

    static func read(_ name: RelationName, from connection: PostgresConnection) async throws
        -> Self?
    {
        let found: [Self] = try await connection.rows(
            of: """
                SELECT c.oid::int8, relkind = 'p' AS "isPartitioned", relkind = 'r' AND cardinality(tree) > 1 AS "isInherited",
                  (SELECT bool_and(relkind IN ('r', 'p') AND relpersistence = 'p') FROM pg_class WHERE oid = ANY (tree)) AS "isDurable",
                  pg_has_role(relowner, 'USAGE') AS "isOwned", false AS "isEmpty", (\(fingerprint(of: name))) AS fingerprint,
                  EXISTS (SELECT FROM pg_trigger WHERE tgrelid = ANY (tree) AND NOT tgisinternal) AS "hasTriggers",
                  EXISTS (SELECT FROM pg_trigger WHERE tgrelid = ANY (tree) AND NOT tgisinternal AND tgenabled <> 'D' AND tgtype & 20 <> 0) AS "hasWriteTriggers",
                  EXISTS (SELECT FROM pg_constraint WHERE conrelid = ANY (tree) AND contype = 't') AS "hasConstraintTriggers",
                  ARRAY(\(columnsQuery)) AS columns,
                  (SELECT coalesce(json_object_agg(oid, relfilenode::int8), '{}') FROM pg_class WHERE oid = ANY (tree[2:])) AS "partitionFiles",
                  ARRAY(SELECT json_build_object('name', i.relname, 'isPrimary', indisprimary, 'isSelective', indisunique OR amname = 'hash',
                      'columns', \(indexColumns))
                    FROM pg_index JOIN pg_class i ON i.oid = indexrelid JOIN pg_am m ON m.oid = i.relam
                    WHERE indrelid = c.oid AND indisvalid AND indpred IS NULL AND amname IN ('btree', 'hash')) AS indexes,
                  ARRAY(SELECT CASE WHEN indisexclusion THEN '[null]' ELSE to_json(\(indexColumns)) END
                    FROM pg_index WHERE indrelid = ANY (tree) AND (indisunique OR indisexclusion)) AS "uniqueKeys",
                  ARRAY(SELECT json_build_object('name', conname, 'isOutgoing', conrelid = ANY (tree),
                      'isIncoming', confrelid = ANY (tree), 'action', confdeltype, 'cascading', ARRAY(SELECT attname FROM pg_attribute
                      WHERE attrelid = confrelid AND attnum = ANY (confkey) AND confupdtype IN ('c', 'n', 'd')))
                    FROM pg_constraint WHERE contype = 'f' AND (conrelid = ANY (tree) OR confrelid = ANY (tree))) AS "foreignKeys"
                FROM pg_class c, \(tree(of: name)) WHERE c.oid = tree[1]
                """)
        guard var table = found.first, table.isDurable else { return found.first }
        table.isEmpty = try await connection.run("SELECT 1 FROM \(name.sql) LIMIT 1").isEmpty
        return table
    }

    /// Sets `hasValues` of some columns. It can read the whole table.
    mutating func findValues(
        in names: Set<String>, of name: RelationName, on connection: PostgresConnection
    ) async throws {
        for place in columns.indices where names.contains(columns[place].name) {
            columns[place].hasValues = try await !connection.run(
                "SELECT 1 FROM \(name.sql) WHERE num_nonnulls(\(columns[place].name.identifier)) > 0 LIMIT 1"
            ).isEmpty
        }
    }

    /// A query for `WriteCounts`, which has no row if the server keeps no statistics.
    static func writeCounts(of name: RelationName) -> String {
        """
        SELECT sum(pg_stat_get_xact_tuples_inserted(id)), sum(pg_stat_get_xact_tuples_updated(id)),
          sum(pg_stat_get_xact_tuples_deleted(id))
        FROM \(tree(of: name)), unnest(tree) AS id HAVING current_setting('track_counts')::bool
        """
    }

    /// A query for the keys of `partitionFiles`.
    static func partitions(of name: RelationName) -> String {
        "SELECT unnest(tree[2:]) FROM \(tree(of: name))"
    }

    /// A query whose result changes if the table is replaced or truncated, or if its columns, indexes, partitions or triggers change.
    /// Each foreign key has triggers on both of its tables.
    static func fingerprint(of name: RelationName) -> String {
        """
        SELECT md5(concat(ARRAY(SELECT (oid, relfilenode) FROM pg_class WHERE oid = ANY (tree) ORDER BY oid),
          ARRAY(SELECT indexrelid FROM pg_index WHERE indrelid = tree[1] ORDER BY 1),
          ARRAY(SELECT (oid, tgenabled, tgtype) FROM pg_trigger WHERE tgrelid = ANY (tree) ORDER BY oid),
          ARRAY(SELECT (attname, atttypid, atttypmod) FROM pg_attribute WHERE attrelid = tree[1] AND attnum > 0 ORDER BY attnum)))
        FROM \(tree(of: name))
        """
    }

    /// A relation whose column `tree` has the table, followed by its descendants. Unlike `pg_partition_tree`, it locks none of them.
    private static func tree(of name: RelationName) -> String {
        """
        (WITH RECURSIVE member (id) AS (SELECT to_regclass(\(name.sql.escapedLiteral))::oid
           UNION SELECT unnest(ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = id AND NOT inhdetachpending)) FROM member)
         SELECT array_agg(id) AS tree FROM member) AS members
        """
    }

    private static let indexColumns: String = """
        ARRAY(SELECT attname FROM generate_series(0, indnkeyatts - 1) AS n
          LEFT JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[n] ORDER BY n)
        """

    private static let columnsQuery: String = """
        SELECT json_build_object('name', attname, 'typeName', format_type(atttypid, atttypmod), 'type', b.oid::int8,
          'modifier', modifier, 'baseName', format_type(b.oid, -1), 'modifiedName', format_type(b.oid, modifier),
          'isDomain', b.oid <> atttypid, 'element', b.typelem::int8,
          'isEnum', EXISTS (SELECT FROM pg_type WHERE oid IN (b.oid, b.typelem) AND typtype = 'e'),
          'collation', CASE WHEN attcollation <> b.typcollation THEN attcollation::regcollation::text END,
          'isNullable', NOT attnotnull, 'hasDefault', atthasdef OR attidentity <> '', 'isGenerated', attgenerated <> '',
          'hasDependents', attacl IS NOT NULL OR EXISTS (
            SELECT FROM pg_depend, pg_identify_object_as_address(classid, objid, 0)
            WHERE refclassid = 'pg_class'::regclass AND refobjid = c.oid AND refobjsubid = attnum
              AND NOT starts_with(object_names[cardinality(object_names)], '\(SinkTable.indexMark)')
              AND NOT (classid = 'pg_constraint'::regclass AND EXISTS (SELECT FROM pg_constraint WHERE oid = objid AND contype = 'n'))))
        FROM pg_attribute, LATERAL (
          WITH RECURSIVE layer (id, modifier) AS (SELECT atttypid, atttypmod
            UNION ALL SELECT typbasetype, typtypmod FROM layer JOIN pg_type ON oid = id WHERE typtype = 'd')
          TABLE layer) AS layers JOIN pg_type b ON b.oid = id AND typtype <> 'd'
        WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped
        """
}
