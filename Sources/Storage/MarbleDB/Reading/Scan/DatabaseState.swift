package import MarbleArrow
import MarbleJSON
package import MarbleRaft
package import MarbleStore
package import NIOCore

/// Tables as they were between two entries of the log.
package struct DatabaseState: Sendable {
    typealias Captured = (table: Table, capture: TableCapture)

    /// The last entry that counts.
    package var index: RaftIndex
    /// By the names that they were asked for by.
    var tables: CapturedTables
    /// The shards that are on other nodes; nil if `tables` has all rows. They are released with the last copy of the state.
    package var remote: (any RemoteShards)?
    /// All schemas, views and types, whichever tables were asked for.
    package var objects: CatalogObjects {
        get { sharedObjects.objects }
        set { sharedObjects = SharedObjects(newValue) }
    }
    private var sharedObjects: SharedObjects

    /// Transactions copy their states often, which then retains one reference instead of each of the objects' collections.
    private final class SharedObjects: Sendable {
        let objects: CatalogObjects

        init(_ objects: CatalogObjects) { self.objects = objects }
    }

    init(
        index: RaftIndex, tables: CapturedTables = .named([:]), remote: (any RemoteShards)? = nil,
        objects: CatalogObjects = CatalogObjects()
    ) {
        (self.index, self.tables, self.remote) = (index, tables, remote)
        sharedObjects = SharedObjects(objects)
    }

    /// What statements need to know of a table.
    package struct TableOutline: Sendable {
        /// As it was asked for.
        package var askedName: String
        package var name: String
        /// Changes when the table is replaced, truncated or gets other columns.
        package var id: UInt64
        package var schema: ArrowSchema
        /// The schema as a bare Arrow message.
        package var schemaMessage: ByteBuffer
        package var primaryKey: [String]
        /// The columns of the partition key; nil for an ordinary table.
        package var partitionBy: [String]?
        /// Nil for an ordinary table.
        package var partitioning: Partitioning?
        package var rowCount: Int
        package var options: TableOptions

        /// The columns that determine a row's shard, even if they were not declared; nil for an ordinary table.
        package var hashedColumns: [String]? {
            partitioning?.hashedPositions(keyColumns: primaryKey.compactMap(schema.index(of:)))
                .map { schema.fields[$0].name }
        }

        /// Whether identical rows may be in several shards, so that a delete by value must name all of them.
        package var scattersIdenticalRows: Bool { partitioning?.isHashed == false }

        init(_ captured: Captured, askedName: String) {
            self.askedName = askedName
            (name, id) = (captured.table.name, captured.table.writeID)
            (schema, primaryKey) = (captured.table.typedSchema, captured.table.primaryKey)
            schemaMessage = captured.table.schemaMessage
            partitioning = captured.capture.shards?.partitioning ?? captured.table.partitioning
            partitionBy = captured.table.partitionColumns
            rowCount = captured.capture.rowCount
            options = captured.table.options
        }
    }

    /// The tables, by the names that they were asked for by.
    package var outlines: [TableOutline] {
        tables.names.sorted().compactMap { name in
            tables[name].map { TableOutline($0, askedName: name) }
        }
    }

    /// The table that a name of SQL stands for. Throws `notFound`.
    package func outline(of name: String) throws(DatabaseError) -> TableOutline {
        guard let captured = tables.resolve(name)?.value else { throw objects.noTable(name) }
        return TableOutline(captured, askedName: name)
    }

    /// The table with exactly this name. Throws `notFound`, or `tableDamaged` if it has failed.
    func captured(_ name: String) throws(DatabaseError) -> Captured {
        guard let captured = tables[name] else { throw Catalog.noTable(JSONValue.quoted(name)) }
        if let failure = captured.table.failure {
            throw failure.error(for: captured.table, among: objects.materializedViews)
        }
        return captured
    }

    /// The same tables by their own names, whatever names they were asked for by.
    package var byOwnNames: DatabaseState {
        DatabaseState(
            index: index, tables: tables.byOwnNames, remote: remote, objects: objects)
    }

    /// Some of the tables.
    ///
    /// - Parameter names: as for `TableReader.state(of:)`.
    package func only(_ names: [String]?) throws(DatabaseError) -> DatabaseState {
        guard let names else { return self }
        return DatabaseState(
            index: index, tables: .named(try Self.select(names, by: tables.resolve)),
            remote: remote,
            objects: objects)
    }

    /// Reads the rows that have been flushed from their files, and returns the size of the other sealed rows.
    package mutating func releaseFlushedRows(except excluded: Set<String> = []) -> Int {
        var byteCount = 0
        for name in tables.names where !excluded.contains(name) {
            guard var capture = tables[name]?.capture else { continue }
            capture.releaseFlushedRows()
            tables.replace(name, with: capture)
            byteCount += capture.sealedByteCount
        }
        return byteCount
    }

    /// What names of SQL stand for: one that isn't there exactly, for the only one that differs in case. Names that
    /// stand for nothing are passed over.
    ///
    /// - Throws: `invalidArgument` if two whose names differ only in case are wanted at once, unless `allowsCaseVariants`.
    static func select<Value>(
        _ names: [String], allowsCaseVariants: Bool = false,
        by resolve: (String) -> (key: String, value: Value)?
    ) throws(DatabaseError) -> [String: Value] {
        var selected: [String: Value] = [:]
        var known: [String: String] = [:]
        for name in names {
            guard let (found, table) = resolve(name) else { continue }
            // A name that only looks like the table's, with an accent encoded differently, is another name.
            guard found.lowercased().exact == name.lowercased().exact else { continue }
            let key = allowsCaseVariants ? found : name.lowercased()
            guard let other = known.updateValue(found, forKey: key) else {
                selected[name] = table
                continue
            }
            guard other == found else {
                throw DatabaseError(
                    .invalidArgument,
                    "the tables \"\(other)\" and \"\(found)\" can't be used in one statement, as their names differ only in case"
                )
            }
        }
        return selected
    }

    /// The tables of a catalog that some names of SQL stand for; for nil, all but the staging tables.
    static func tables(
        _ names: [String]?, in catalog: Catalog, allowsCaseVariants: Bool = false
    ) throws(DatabaseError) -> [String: Table] {
        guard let names else { return catalog.byName.filter { !StagingTable.isName($0.key) } }
        return try select(names, allowsCaseVariants: allowsCaseVariants, by: catalog.resolve)
    }
}
