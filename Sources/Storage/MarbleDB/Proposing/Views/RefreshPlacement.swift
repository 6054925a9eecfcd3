package import MarbleRaft
import MarbleReplication
import MarbleStore

/// Where a distributed cluster computes the large refreshes of a view (`docs/internals/view-distribution.md`).
package enum RefreshPlacement: Sendable, Equatable {
    /// Each holder refreshes the view's rows in its own shards.
    case shards
    /// Each holder reduces the changes in its own shards, and one node combines the results.
    case combined
    /// The reason completes the words "on one node, because".
    case oneNode(reason: String)
}

extension SharedCatalog {
    /// Why one node must compute a view, whatever its plan; nil if the holders of shards may.
    package func obstacle(toSharingRefreshOf view: MaterializedView) -> String? {
        let views = views
        if !view.isIncremental { return "it has a full refresh" }
        if view.freeze?.isFinal == true { return "it has EMIT ON WINDOW CLOSE" }
        if view.freeze != nil { return "it has freeze_after" }
        if view.isVolatile { return "its result changes with the time" }
        if !views.sourceViews(of: view).isEmpty { return "it reads a materialized view" }
        let readers = views.withDownstream(views.readers(of: view.name))
        return readers.contains { $0.freeze != nil }
            ? "a view with freeze_after depends on it" : nil
    }

    /// The size of this node's rows of a view's partitioned sources.
    package func partitionedByteCount(ofSourcesOf view: MaterializedView) -> Int {
        withLock { catalog in view.sources.compactMap { catalog.byName[$0.table]?.partitioned } }
            .reduce(0) { $0 + $1.capture().byteCount }
    }

    /// The size of the changes of a view's partitioned sources after its position.
    package func partitionedBacklogByteCount(
        of view: MaterializedView, at position: ViewProgress.Position
    )
        -> Int
    {
        withLock { catalog in
            view.sources.reduce(0) { sum, source in
                guard catalog.byName[source.table]?.partitioned != nil else { return sum }
                let start = position.index(in: source.table)
                return sum + (catalog.journals[source.table]?.byteCount(after: start) ?? 0)
            }
        }
    }
}

extension Database {
    /// Whether the shards are known to be those that the entry at an index had. A split moves rows, but not their changes.
    package func hasKeptShards(since index: RaftIndex) -> Bool {
        storage.distribution.current.layoutIndex <= index
    }
}

extension DatabaseState {
    /// The same tables, of which the partitioned ones have only the rows of some shards.
    ///
    /// - Throws: unless this node has those shards of all tables.
    package func only(_ selection: ShardSelection) throws(DatabaseError) -> DatabaseState {
        var state = self
        state.remote = nil
        for name in tables.names {
            guard let (table, capture) = tables[name], let shards = capture.shards else { continue }
            guard shards.held.count == selection.shardCount,
                selection.shards.isDisjoint(with: capture.missingShards)
            else { throw .notHeld(selection.shards, of: table) }
            state.tables.replace(name, with: shards.capture(of: selection.shards.shards))
        }
        return state
    }
}
