import MarbleRaft

/// The version of each table's definition: the index of the last entry that changed its name, ID, columns, options, constraints,
/// indexes or partitioning. Whatever was prepared at an earlier index is outdated.
///
/// Snapshots don't store versions, so no outcome of a command may depend on them.
struct DefinitionVersions: Sendable {
    /// The entry that is being applied.
    var entryIndex: RaftIndex = 0
    /// The index at which any table was last created, redefined or dropped.
    private(set) var latest: RaftIndex
    /// The version of the tables that are unchanged since a snapshot was restored.
    private let restored: RaftIndex
    private var tables: [String: (version: RaftIndex, namedAt: RaftIndex)] = [:]

    init(restoredAt index: RaftIndex = 0) { (restored, latest) = (index, index) }

    subscript(table: String) -> RaftIndex { tables[table]?.version ?? restored }

    /// An index since which a name refers to its current table. A snapshot doesn't record renames, so any may just precede it.
    func namedAt(_ table: String) -> RaftIndex { tables[table]?.namedAt ?? restored }

    mutating func define(_ table: String, isNewName: Bool) {
        tables[table] = (entryIndex, isNewName ? entryIndex : namedAt(table))
        latest = entryIndex
    }

    mutating func remove(_ table: String) { (tables[table], latest) = (nil, entryIndex) }
}
