import MarbleArrow
import MarbleRaft
import MarbleStore
import NIOCore

/// Removes the oldest changes of a journal.
struct ExpireChangesCommand {
    /// `ChangeJournal.begin`.
    var journalID: RaftIndex
    /// The last entry whose changes expire.
    var index: RaftIndex
}

/// Creates, continues, expires and drops the journals of tables.
struct JournalStateMachine: Sendable {
    let catalog: SharedCatalog
    let storage: TableStorage
    let writer: JournalWriter
    let watermarks: WatermarkStateMachine

    /// What `follow` needs of the catalog before a command.
    struct Earlier: Sendable {
        fileprivate var version: Int
        /// The only name whose table can change, if the command has one.
        fileprivate var name: String?
        fileprivate var byName: [String: Table] = [:]
    }

    /// Keeping all tables makes the command copy them, so creating or dropping many would take quadratic time.
    func earlier(than command: Command) -> Earlier {
        let current: Catalog = catalog.current
        let name: String
        switch command {
        case .createTable(let command): name = command.name
        case .publishTable(let command): name = command.name
        case .dropTable(let dropped): name = dropped
        default: return Earlier(version: current.version, byName: current.byName)
        }
        return Earlier(
            version: current.version, name: name,
            byName: current.byName[name].map { [name: $0] } ?? [:])
    }

    /// Makes the journals follow a command that has changed the catalog.
    func follow(_ command: Command, at index: RaftIndex, since earlier: Earlier) {
        let current: Catalog = catalog.current
        guard current.version != earlier.version else { return }
        let (old, new): (Table?, Table?) = Self.subject(earlier, current)
        let time: CommitTime = writer.entryTime
        var journal: ChangeJournal? = old.flatMap { current.journals[$0.name] }
        var (dropped, added): ([ChangeJournal.Segment], Table?) = ([], nil)
        let isPublished: Bool = command.operation == .publishTable
        let isTruncated: Bool = command.operation == .truncateTable
        let isGone = new.map { StagingTable.isName($0.name) } ?? true
        let isHeld = !isGone && old.map { current.holds.isHeld($0.name) } == true
        let isRecorded: Bool = isHeld || new.map(current.needsJournal) == true
        if !isRecorded || isPublished && !isHeld {
            dropped = journal.take()?.segments ?? []
        }
        if let new, isRecorded, !StagingTable.isName(new.name) {
            if isPublished, isHeld {
                journal = journal?.successor(at: index)
            } else if let old, journal != nil {
                let changesColumns: Bool = old.writeID != new.writeID && !isTruncated
                if changesColumns || (old.partitioned == nil) != (new.partitioned == nil) {
                    journal?.segments.append(.init(begin: index, changesColumns: changesColumns))
                }
                if old.name != new.name { journal?.noteRename(from: old.name, to: new.name) }
                if old.options.keepChanges == nil, new.options.keepChanges != nil {
                    journal?.nameIndex = index
                }
            } else {
                journal = ChangeJournal(
                    begin: index, isWhole: old == nil && !isPublished, time: time)
            }
            if let open = journal?.openSegment, open.begin == index {
                // Only a table at the limits of a schema fails here. Its subscribers then find no journal.
                added = try? table(for: open, of: new)
                if added == nil { dropped = journal.take()?.segments ?? [] }
            }
        }
        let vacatedName: String? = old?.name != new?.name || isPublished ? old?.name : nil
        let removed: [Table] = dropped.compactMap { current.byID[$0.tableID] }
        // One step, because subscribers look journals up while entries are applied.
        catalog.withLock { catalog in
            if let old { catalog.journals[old.name] = nil }
            if let old, isGone || journal == nil {
                catalog.holds.note(isGone ? .dropped : .tooWide, of: old.name)
            }
            if let old, let new { catalog.holds.rename(old.name, to: new.name) }
            if let old {
                let isArchived = old.options.retention != nil && current.isArchived(old.name)
                catalog.horizons.follow(
                    old, to: isGone ? nil : new, sources: Self.columnSources(in: command), at: time,
                    isArchived: isArchived)
            }
            if let vacatedName, !StagingTable.isName(vacatedName) {
                for name in catalog.journals.keys {
                    catalog.journals[name]?.noteVacancy(of: vacatedName, at: index)
                }
            }
            if let new { catalog.journals[new.name] = journal }
            if let added { catalog.add(added) }
            for table in removed { catalog.remove(table) }
        }
        watermarks.follow(command.operation, from: old, to: new)
        for table in removed { storage.release(table) }
        if added != nil || !removed.isEmpty { writer.forgetSegments() }
        guard let old, let new else { return }
        if isTruncated {
            writer.appendTruncation(of: old, to: new, at: index)
        } else if isHeld, isPublished || Self.changesValues(command, from: old, to: new) {
            writer.append(CapturedChange(.former, of: old), to: new, at: index)
            writer.append(CapturedChange(.current, of: new), to: new, at: index)
        }
    }

    /// See `RedefineTableCommand.sources`; empty for a command that can't rename columns.
    private static func columnSources(in command: Command) -> [Int?] {
        switch command {
        case .redefineTable(let command), .changeColumns(let command): command.sources
        default: []
        }
    }

    /// Whether existing rows have other values under some column name. A conversion to another type preserves values.
    private static func changesValues(_ command: Command, from old: Table, to new: Table) -> Bool {
        switch command {
        case .redefineTable(let command), .changeColumns(let command):
            zip(new.schema.fields, command.sources).contains { field, source in
                guard source == old.schema.index(of: field.name) else { return true }
                guard source == nil, let value = command.defaults?.column(field.name) else {
                    return false
                }
                return value.length != 1 || !value.isNull(0)
            }
        default: false
        }
    }

    /// Starts the journal of a view's source, or of a held table.
    func begin(of name: String, at index: RaftIndex) {
        let journal: ChangeJournal = ChangeJournal(
            begin: index, isWhole: false, time: writer.entryTime)
        guard let segment = try? table(for: journal.openSegment, of: catalog.find(name)) else {
            return
        }
        catalog.withLock { catalog in
            catalog.journals[name] = journal
            catalog.add(segment)
        }
    }

    /// Drops a journal that no view or sink reads any more, unless its table keeps its changes.
    func endIfUnused(of name: String) {
        let removed: [Table] = catalog.withLock { catalog in
            guard let table = catalog.byName[name], !catalog.needsJournal(table),
                let journal = catalog.journals.removeValue(forKey: name)
            else { return [] }
            let segments: [Table] = journal.segments.compactMap { catalog.byID[$0.tableID] }
            for segment in segments { catalog.remove(segment) }
            return segments
        }
        for table in removed { storage.release(table) }
        writer.forgetSegments()
    }

    /// The table that a command has changed, as it was and as it is. A published table succeeds the one that it replaces.
    private static func subject(
        _ earlier: Earlier, _ current: Catalog
    ) -> (old: Table?, new: Table?) {
        if let name = earlier.name { return (earlier.byName[name], current.byName[name]) }
        return (
            earlier.byName.first { current.byName[$0.key] !== $0.value }?.value,
            current.byName.first { earlier.byName[$0.key] !== $0.value }?.value
        )
    }

    private func table(for segment: ChangeJournal.Segment, of owner: Table) throws(DatabaseError)
        -> Table
    {
        var partitioning: Partitioning? = owner.partitioning
        partitioning?.keyMask = 0
        partitioning?.rowHash = nil
        let columns = JournalColumns(owner.schema, primaryKey: owner.primaryKey)
        let schema: [UInt8] = ArrowIPC.encodeSchema(columns.schema)
        let definition = try TableDefinition(
            name: JournalSegmentName.name(segment.begin), schemaMessage: ByteBuffer(bytes: schema),
            primaryKey: [], partitioning: partitioning, options: TableOptions())
        return Table(id: segment.tableID, definition: definition, store: storage.storeConfiguration)
    }

    /// A journal that is gone is no error: its table may have been dropped since the leader proposed the command.
    func expire(_ command: ExpireChangesCommand, at index: RaftIndex) {
        let current: Catalog = catalog.current
        guard case (let name, var journal)? = current.journal(command.journalID) else { return }
        let removed: [Table] = journal.expire(through: command.index).compactMap {
            current.byID[$0.tableID]
        }
        // A reader that finds rows missing must find the journal changed.
        catalog.withLock { catalog in
            catalog.journals[name] = journal
            for table in removed { catalog.remove(table) }
        }
        for table in removed { storage.release(table) }
        if !removed.isEmpty { storage.distribution.noteCopies(in: catalog.current) }
        guard let oldest = current.byID[journal.segments[0].tableID] else { return }
        let expiry = RowExpiry(
            column: JournalColumns.index, type: .uint64,
            cutoff: Int64(clamping: journal.expiredIndex + 1))
        do throws(StoreError) {
            try storage.changing(oldest) { () throws(StoreError) in
                _ = try oldest.store.expire(expiry, version: index)
            }
        } catch {
            storage.fail(error)
        }
    }
}

extension Table {
    /// Whether it holds changes of another table. No name leads to such a table.
    var isJournalSegment: Bool { id & ChangeJournal.Segment.idFlag != 0 }
}

extension Catalog {
    fileprivate func needsJournal(_ table: Table) -> Bool {
        table.options.keepChanges != nil || !views.consumers(of: table.name).isEmpty
            || holds.isHeld(table.name)
    }

    /// A table's journal, unless only views and sinks read it.
    func subscribedJournal(of table: String) -> ChangeJournal? {
        byName[table]?.options.keepChanges == nil ? nil : journals[table]
    }

    /// The journal of the table that had a name at an entry; nil if the name may have passed to another table since.
    func journal(of table: String, asOf index: RaftIndex) -> ChangeJournal? {
        journals[table].flatMap {
            min($0.nameIndex, $0.vacancyIndex(of: table)) <= index ? $0 : nil
        }
    }

    /// The journal with an ID, and the name of its table.
    func journal(_ id: RaftIndex) -> (key: String, value: ChangeJournal)? {
        journals.first { $0.value.begin == id }
    }

    /// The entry up to which no view or sink needs a table's changes; nil if none reads them.
    private func releasedIndex(of table: String) -> RaftIndex? {
        [consumedIndex(of: table), holds.releasedIndex(of: table)].compactMap { $0 }.min()
    }

    /// The commands that remove the changes which are beyond their table's period or size limit.
    func changeExpiries(at now: CommitTime) -> [ExpireChangesCommand] {
        let isSuspended: Bool = isExpirySuspended
        return journals.compactMap { name, journal in
            byName[name].flatMap {
                journal.spans.isEmpty
                    ? nil
                    : journal.dueIndex(
                        at: now, options: $0.options, consumedIndex: releasedIndex(of: name),
                        isSuspended: isSuspended)
            }
            .map { ExpireChangesCommand(journalID: journal.begin, index: $0) }
        }.sorted { $0.journalID < $1.journalID }
    }
}
