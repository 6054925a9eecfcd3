internal import MarbleArrow
internal import MarbleConnector

/// The columns and the key of a sink's target, and the statements that define them.
struct SinkTable {
    let name: RelationName
    let columns: [SinkColumn]
    /// See `SinkLayout.key`.
    let key: [Int]?
    let hasPrimaryKey: Bool
    /// The writable columns that only the target has.
    let ownColumns: [String]
    let isPartitioned: Bool

    /// Begins the names of the indexes that sinks create.
    static let indexMark: String = "marble_sink_index_"

    // MARK: Definitions

    /// Without a replica identity, a publication of all tables would forbid updates and deletes.
    var creation: [String] {
        ["CREATE TABLE \(name.sql) (\(list { "\($1.name.identifier) \($1.typeName)" }))"]
            + (allowsPrimaryKey ? [] : [fullIdentity])
    }

    /// Begins the name of the index for this key, and of no other.
    private var indexPrefix: String {
        let types = (key ?? Array(columns.indices)).map { columns[$0].typeName }
        return Self.indexMark + Self.digest([indexed, "\(allowsPrimaryKey)"] + types) + "_"
    }

    /// Whether an index that the sink has created still fits the key, whose columns may have been renamed.
    func isCurrent(_ index: ExistingTable.Index) -> Bool {
        index.name.hasPrefix(indexPrefix)
            || (allowsPrimaryKey || !index.isPrimary)
                && indexedKey?.allSatisfy { columns[$0].isComparable } == true
                && index.columns.map { $0?.exact } == indexedKey?.map { columns[$0].name.exact }
    }

    /// - Parameter isNew: whether the table is known to have no primary key.
    func indexCreation(suffix: String, isNew: Bool, serverVersion: Int) -> String {
        let index = indexPrefix + suffix
        // A unique index would have to include the partition columns.
        guard indexedKey != nil, !isPartitioned else {
            return "CREATE INDEX \(index) ON \(name.sql) (\(indexed))"
        }
        guard isNew, allowsPrimaryKey else {
            return "CREATE UNIQUE INDEX \(index) ON \(name.sql) (\(indexed))"
                + (serverVersion < 150_000 ? "" : " NULLS NOT DISTINCT")
        }
        return "ALTER TABLE \(name.sql) ADD CONSTRAINT \(index) PRIMARY KEY (\(indexed))"
    }

    func removal(of index: ExistingTable.Index) -> [String] {
        guard index.isPrimary else {
            return ["DROP INDEX \(RelationName(schema: name.schema, table: index.name).sql)"]
        }
        return ["ALTER TABLE \(name.sql) DROP CONSTRAINT \(index.name.identifier)", fullIdentity]
            + index.columns.compactMap {
                $0.map { "ALTER TABLE \(name.sql) ALTER \($0.identifier) DROP NOT NULL" }
            }
    }

    var missingIndex: ConnectorError {
        let statement = indexCreation(
            suffix: Self.digest([name.table]), isNew: false, serverVersion: 0)
        return ConnectorError(
            "\(name.sql) has no index that finds the rows to change; as its owner, run: \(statement)"
        )
    }

    /// The key, unless it has more columns than an index can have.
    var indexedKey: [Int]? { key?.count ?? 0 > 32 ? nil : key }

    private var indexed: String {
        guard let indexedKey else { return hash { columns[$0].name.identifier } }
        return list(indexedKey) { $1.comparable($1.name.identifier) }
    }

    private var allowsPrimaryKey: Bool {
        hasPrimaryKey && indexedKey?.allSatisfy { columns[$0].isComparable } == true
    }

    private var fullIdentity: String { "ALTER TABLE \(name.sql) REPLICA IDENTITY FULL" }

    // MARK: Rows

    var copy: String {
        "COPY \(name.sql) (\(list { $1.name.identifier })) FROM STDIN (FORMAT binary)"
    }

    /// Of the key, or else of the whole row.
    func hash(_ value: (Int) -> String) -> String {
        "hash_record_extended(ROW(\(list(key) { $1.hashable(value($0)) })), 0)"
    }

    func list(_ places: [Int]? = nil, _ item: (Int, SinkColumn) -> String) -> String {
        (places ?? Array(columns.indices)).map { item($0, columns[$0]) }.joined(separator: ", ")
    }

    private static func digest(_ items: [String]) -> String {
        Digest(items).rawValue.replacing(":", with: "_")
    }
}
