/// Assigns the source's targets to the tables of a publication.
struct TablePlan {
    struct Entry {
        var table: PublishedTable
        /// The name that its target must have.
        var name: TableName
        /// Nil if it has no target yet. It has another name if the table was renamed.
        var record: TableRecord?
        /// Why the table can't be followed, with the remedy.
        var obstacle: String?
        var continuity: TableShape.Continuity = .broken
        /// What a table that follows the stream needs in addition.
        var partitionChange: PartitionChange?
        /// Whether `name` is the target of another published table.
        var isNameTaken: Bool = false
        /// Whether the obstacle needs no remedy, because the table only mirrors one that doesn't belong to the source.
        var isSkipped: Bool = false

        /// Whether the source has created its target, or written rows to it.
        var ownsTarget: Bool {
            record != nil && record?.isBorrowed == nil && record?.leftIndex == nil
        }
        /// The name in reports, which must not blame another table's target.
        var label: String { isNameTaken ? table.sql : name.stored }
        var needsCopy: Bool { obstacle == nil && continuity == .broken }
    }

    private(set) var entries: [Entry] = []
    /// The targets that no published table has.
    private(set) var departed: [TableRecord] = []
    /// Whether the stream can continue as it is for all followed tables.
    private(set) var isSettled: Bool = true
    /// The targets whose views or sinks may be meant for another table.
    var swaps: [TableSwap] = []

    /// A target stays with its name as long as a table has that name, so views survive a migration that swaps in a new table.
    init(
        _ tables: [PublishedTable], records: [TableRecord], schema: String?,
        obstacle: (PublishedTable) -> String?
    ) {
        entries = tables.map {
            let name = TableName(
                schema: schema ?? ($0.schema == "public" ? "main" : $0.schema), table: $0.name)
            return Entry(table: $0, name: name, obstacle: obstacle($0))
        }
        var free = Dictionary(records.map { ($0.name.folded, $0) }) { first, _ in first }
        var owners: [String: PublishedTable] = [:]
        for entry in entries
        where owners[entry.name.folded] == nil || free[entry.name.folded]?.oid == entry.table.oid {
            owners[entry.name.folded] = entry.table
        }
        for (place, entry) in entries.enumerated() {
            if let owner = owners[entry.name.folded], owner.oid != entry.table.oid {
                entries[place].isNameTaken = true
                entries[place].obstacle =
                    "\(owner.sql) and \(entry.table.sql) would both become table \(entry.name.sql), which only the first can use; follow them in separate publications, with different --schema"
                continue
            }
            guard
                let record = free[entry.name.folded]
                    ?? records.first(where: {
                        $0.oid == entry.table.oid && owners[$0.name.folded] == nil
                    })
            else { continue }
            free[record.name.folded] = nil
            let own = record.assigned(to: entry.table.oid)
            var continuity =
                entry.obstacle == nil ? own.shape?.continuity(to: entry.table) ?? .broken : .broken
            if continuity == .broken, entry.obstacle == nil,
                let change = own.shape?.partitionChange(to: entry.table)
            {
                (continuity, entries[place].partitionChange) = (
                    .streamed, change.isEmpty ? nil : change
                )
            }
            if continuity == .same, own.name != entry.name { continuity = .streamed }
            entries[place].continuity = continuity
            entries[place].record = continuity == .broken ? own.unfollowed : own
            if record.isFollowed, continuity != .same { isSettled = false }
        }
        let published = Set(tables.map(\.oid))
        for record in records where free[record.name.folded] != nil {
            departed.append(published.contains(record.oid) ? record.assigned(to: 0) : record)
            if record.isFollowed { isSettled = false }
        }
    }

    /// Takes out a table whose rows come from its own target.
    ///
    /// - Parameter releasesTarget: whether the source gives up even a target that it owns, instead of reporting it as stopped.
    mutating func exclude(_ delivered: SinkTargets.Target, releasesTarget: Bool) {
        guard let place = entries.firstIndex(where: { $0.table.oid == delivered.oid }) else {
            return
        }
        var entry = entries[place]
        if entry.record?.isFollowed == true { isSettled = false }
        entry.isSkipped = releasesTarget || !entry.ownsTarget
        (entry.continuity, entry.partitionChange) = (.broken, nil)
        entry.record = entry.isSkipped ? nil : entry.record?.unfollowed
        entry.obstacle =
            "\(entry.table.sql) is not followed, because sink \"\(delivered.sink)\" fills it with rows that come from table \(entry.name.sql), which would form a loop"
            + (entry.isSkipped
                ? ""
                : "; to keep that table's rows, run the source once with --recopy, or to replace them, remove the sink with --remove")
        entries[place] = entry
    }

    /// The entries that should have a target.
    var wanted: [Entry] { entries.filter { !$0.isSkipped } }
    var tables: [PublishedTable] { entries.map(\.table) }
    var followed: [Entry] { entries.filter { $0.continuity != .broken } }

    /// The records that hold at the stored position. Harmless changes are noted at once, because a `TRUNCATE` and a later change of
    /// a column would together look like a rewrite.
    var records: [TableRecord] {
        entries.compactMap { entry in
            var record = entry.record
            if entry.continuity == .same { record?.shape = TableShape(entry.table) }
            return record
        } + departed
    }

    /// Whether the plan also holds for a later catalog. A copied table must even have the same files, because it would
    /// otherwise appear empty in the snapshot.
    func holds(for later: [PublishedTable], copying copied: Set<UInt32>) -> Bool {
        later.elementsEqual(entries) { table, entry in
            guard table != entry.table else { return true }
            return (table.oid, table.sql) == (entry.table.oid, entry.table.sql)
                && !copied.contains(table.oid)
                && (entry.continuity == .broken
                    || TableShape(entry.table).continuity(to: table) == .same)
        }
    }
}
