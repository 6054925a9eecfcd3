import MarbleRaft

// Determines which writes and expiries of a base table have reached a view through its chain.
extension Catalog {
    /// The entry up to which a view has all writes to a base table: `.max` if it lacks none, and 0 if that is unknown.
    func seenIndex(of table: String, by end: MaterializedView) -> RaftIndex {
        var seen: [String: RaftIndex] = [:]
        for view in views.withUpstream([end]) where view.freeze == nil || view.id == end.id {
            let position = ViewProgress(of: view, in: positions)?.position
            seen[view.table] = view.sources.compactMap { source -> RaftIndex? in
                guard let upstream = source.table == table ? .max : seen[source.table] else {
                    return nil
                }
                guard let position, position.index > 0, position.staleMicroseconds == nil else {
                    return 0
                }
                let index = position.index(in: source.table)
                let isBehind =
                    journals[source.table]?.reachesBack(toView: index) == true
                    ? hasChanges(in: source.table, after: index)
                    : isModified(source.table, after: index)
                guard isBehind else { return upstream }
                return source.table == table ? index : min(position.baseIndex, upstream)
            }.min()
        }
        return seen[end.table] ?? .max
    }
}

extension Database {
    /// The base tables whose expiry may be among the changes that a view lacks. Call it after taking the refresh's snapshot.
    package func tablesWithUnseenExpiry(for view: MaterializedView) -> [String] {
        let current = catalog.current
        // Rows that leave as time passes can't be told from expired ones.
        let isVolatile = current.views.withUpstream([view]).contains(where: \.isVolatile)
        return current.views.baseTables(of: view).map(\.table).filter { name in
            guard let table = current.byName[name] else { return true }
            let cutoffs = changeFeed.cutoffs(of: table.writeID)
            guard table.options.retention != nil || cutoffs.lastIndex > 0 else { return false }
            return isVolatile
                || max(cutoffs.begin, cutoffs.lastIndex) > current.seenIndex(of: name, by: view)
        }
    }
}
