import MarbleJSON
package import MarbleRaft
import MarbleStore
import Synchronization

/// The current catalog. The state machines change it, and any thread may read it.
package final class SharedCatalog: Sendable {
    private let catalog = Mutex(Catalog())
    let changes = ChangedTables()
    private let tableCensus = Mutex(TableCensus())
    private let copyCensus = Mutex(CopyCensus())
    private let captures = Mutex(CaptureCache())

    var current: Catalog { catalog.withLock { $0 } }

    /// Reads or changes the catalog in one step.
    func withLock<Result: Sendable>(_ body: (inout Catalog) -> Result) -> Result {
        catalog.withLock { body(&$0) }
    }

    /// Throws `notFound`.
    func find(_ name: String) throws(DatabaseError) -> Table { try current.find(name) }

    /// The tables by name, including staging tables, temporary tables and the segments of change journals.
    package var tablesIncludingStaged: [TableDescription] {
        withLock { $0.sortedByName }.map(\.description)
    }

    /// Changes on this node when a table or catalog object comes, goes or is redefined.
    package var version: Int { withLock { $0.version } }

    package var tableCount: Int { withLock { $0.count } }

    package func hasTable(named name: String) -> Bool {
        withLock { $0.byName[name] != nil }
    }

    /// Whether a table with this name exists and is partitioned.
    package func isPartitioned(table name: String) -> Bool {
        withLock { $0.byName[name]?.partitioned != nil }
    }

    /// The rows and bytes of all partitioned tables, by shard; empty if there are no such tables. The bytes include journals.
    package var shardSizes: [(rowCount: Int, byteCount: Int)] {
        census(\.shardSizes)
    }

    /// Reads the current totals. The cost follows the tables that have changed since the last call.
    func census<Value: Sendable>(_ read: (TableCensus) -> Value) -> Value {
        tableCensus.withLock { census in
            for (id, table) in changes.take(for: .census, in: self) { census.update(id, to: table) }
            return read(census)
        }
    }

    /// The same for the copies of shards. Only between entries.
    var copies: CopyCensus {
        copyCensus.withLock { census in
            for (id, table) in changes.take(for: .copies, in: self) { census.update(id, to: table) }
            return census
        }
    }

    /// Some tables as they are now. Only between entries.
    ///
    /// - Parameter names: as for `TableReader.state(of:)`.
    func capture(_ names: [String]?, allowsCaseVariants: Bool = false) throws(DatabaseError)
        -> CapturedTables
    {
        guard let names else { return captures.withLock { $0.current(in: self) } }
        return .named(
            try DatabaseState.tables(names, in: current, allowsCaseVariants: allowsCaseVariants)
                .mapValues { ($0, $0.store.capture()) })
    }

    /// Only between entries.
    func releaseOutdatedCaptures() { captures.withLock { $0.releaseOutdated(in: self) } }

    /// How many tables have been captured for states of the whole catalog.
    var captureCount: Int { captures.withLock { $0.captureCount } }

    /// The tables of a set in the census, in the order of their creation.
    func tables(_ selection: (TableCensus) -> Set<UInt64>) -> [Table] {
        let ids: Set<UInt64> = census(selection)
        return withLock { catalog in ids.compactMap { catalog.byID[$0] } }.sorted { $0.id < $1.id }
    }

    /// The table that a name of SQL stands for now. Unlike `TableReader.state(of:)`, it doesn't wait for entries that are being applied.
    ///
    /// - Throws: `notFound`.
    package func outline(of name: String) throws(DatabaseError) -> DatabaseState.TableOutline {
        guard
            let table = try DatabaseState.select(
                [name], by: { name in withLock { $0.resolve(name) } })[name]
        else { throw objects.noTable(name) }
        return DatabaseState.TableOutline((table, table.store.capture()), askedName: name)
    }

    /// The schemas, views and types as they are now.
    package var objects: CatalogObjects { withLock { $0.objects } }

    /// The temporary tables and views of all sessions.
    package var temporaryNames: [QualifiedName] {
        let current: Catalog = current
        return
            (current.byName.keys.filter { QualifiedName.isTemporary($0) }.sorted()
            + (current.objects.all(.view) + current.objects.all(.sequence)).map(\.name))
            .compactMap(QualifiedName.init(temporary:))
    }

    /// How often the lease of each session has been renewed, by the IDs of the sessions that have anything in the catalog.
    package var temporarySessions: [String: UInt64] {
        var sessions: [String: UInt64] = [:]
        for case let id? in temporaryNames.map(\.session) { sessions[id] = 0 }
        for lease in objects.all(.session) {
            sessions[lease.name] = UInt64(lease.definition) ?? 0
        }
        return sessions
    }

    /// The stored names of the tables in a schema that have an index with a name. There are several if a table was created from
    /// the Arrow schema of another.
    ///
    /// - Parameter prefix: what the stored names in the schema, or of a session's temporary tables, begin with.
    package func tables(withIndex name: String, prefix: String) -> [String] {
        current.tables(withIndex: name, beside: prefix + "_").map(\.name)
    }

    /// The index at which any table was last created, redefined or dropped.
    package var lastRedefinition: RaftIndex { withLock { $0.versions.latest } }

    /// Whether this node has applied a change of a table's definition after an index, or has no such table.
    package func isRedefined(table name: String, after index: RaftIndex) -> Bool {
        withLock { $0.isRedefined($0.byName[name], after: index) }
    }
}

extension Catalog {
    /// Throws `notFound`.
    func find(_ name: String) throws(DatabaseError) -> Table {
        if let table = try table(named: name) { return table }
        throw views.unbuiltError(of: name) ?? Self.noTable(JSONValue.quoted(name))
    }

    static func noTable(_ name: String) -> DatabaseError {
        DatabaseError(
            .notFound,
            """
            there is no table \(name); create it with the action create_table or by \
            writing to it, or call list_flights to see the existing tables
            """, reason: .tableNotFound)
    }
}
