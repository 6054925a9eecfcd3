/// What decides the cost of finding a source's rows. No result depends on it, so it can change after a view is planned.
package struct SourceTraits: Sendable {
    /// Its primary key, or the derived key of a view.
    let key: [String]?
    /// The column by which it is stored; nil if its rows are in the order of their writes.
    let firstKeyColumn: String?
    let hasRetention: Bool
    /// Whether it is a table with neither a key nor a retention period, which rarely loses rows.
    let isLog: Bool

    package init(primaryKey: [String], hasRetention: Bool) {
        (key, firstKeyColumn) = (primaryKey.isEmpty ? nil : primaryKey, primaryKey.first)
        (self.hasRetention, isLog) = (hasRetention, primaryKey.isEmpty && !hasRetention)
    }

    package init(viewKey: [String]?, hasRetention: Bool) {
        (key, firstKeyColumn, self.hasRetention, isLog) = (viewKey, nil, hasRetention, false)
    }
}
