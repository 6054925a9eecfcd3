import MarbleArrow
import MarbleRaft
import Synchronization

/// Advances the watermarks of tables. A watermark moves only at the end of an entry, so all changes of a commit are judged alike.
final class WatermarkStateMachine: Sendable {
    /// What the current entry has done.
    private struct Entry {
        var written: [String] = []
        /// The other tables whose watermark may advance.
        var affected: [String] = []
        /// The tables that it has given a watermark, or replaced.
        var defined: [String] = []
        /// The positions that it has set to a `WatermarkBound`.
        var producers: [String] = []
    }

    private let catalog: SharedCatalog
    private let journal: JournalWriter
    private let entry: Mutex<Entry?> = Mutex(nil)

    init(_ catalog: SharedCatalog, journal: JournalWriter) {
        (self.catalog, self.journal) = (catalog, journal)
    }

    private func note(_ change: (inout Entry) -> Void) {
        entry.withLock { entry in
            var own = entry.take() ?? Entry()
            change(&own)
            entry = own
        }
    }

    /// Notes rows that all nodes have, after they were written.
    func note(_ batches: [ArrowRecordBatch], in table: Table) {
        guard let rule = table.options.watermark else { return }
        var times = EventTimes()
        let limit = rule.limit(at: commitTime(for: table))
        for batch in batches {
            if let column = batch.schema.index(of: rule.column) {
                times.add(batch.columns[column], limit: limit)
            }
        }
        note(times, in: table)
    }

    /// Notes rows that another node has judged by its own clock.
    func note(_ given: EventTimes, in table: Table) {
        guard let rule = table.options.watermark else { return }
        var times = given
        let time = commitTime(for: table)
        if times.highest ?? time > rule.limit(at: time) {
            times = EventTimes(aheadCount: times.aheadCount + 1)
        }
        catalog.withLock { $0.watermarks[table.name]?.add(times, at: time) }
        note { $0.written.append(table.name) }
    }

    /// Notes the rows that a table takes from a staging table.
    func adopt(_ staging: Table, into table: Table) {
        guard table.options.watermark != nil else { return }
        let staged = catalog.withLock { $0.watermarks[staging.name] }
        note(
            EventTimes(
                highest: staged?.highest, aheadCount: Int(clamping: staged?.aheadCount ?? 0)),
            in: table)
    }

    /// An entry that was proposed just before the watermark's definition has no time of its own.
    private func commitTime(for table: Table) -> CommitTime {
        max(
            journal.entryTime,
            catalog.withLock { $0.watermarks[table.name]?.writtenAt } ?? .beginning)
    }

    /// Notes the positions that a commit has set.
    func note(_ positions: [PositionChange]) {
        let all = catalog.watermarks
        guard !all.isEmpty else { return }
        for change in positions {
            let implied = SourceCheckpoints.boundName(ofCheckpoint: change.name)
            let name = implied ?? change.name
            let isBound =
                change.value.map { implied != nil || WatermarkBound(value: $0) != nil } ?? false
            let tables = all.filter { $0.value.producers.contains(name) }.keys
            guard isBound || !tables.isEmpty else { continue }
            note {
                $0.affected += tables
                if isBound { $0.producers.append(name) }
            }
        }
    }

    /// Applies `advance_watermark`. It does nothing if the table or its watermark is gone.
    func raise(_ id: UInt64, to time: CommitTime) {
        guard let table = catalog.withLock({ $0.byID[id] }), table.options.watermark != nil else {
            return
        }
        catalog.withLock { $0.watermarks[table.name]?.raise(to: time) }
        note { $0.affected.append(table.name) }
    }

    /// Makes the watermarks follow a command that may have changed the catalog.
    ///
    /// - Parameters:
    ///   - old: the command's table before it; nil if it has created one.
    ///   - new: that table afterward.
    func follow(_ operation: CommandOperation, from old: Table?, to new: Table?) {
        let time = journal.entryTime
        catalog.withLock { catalog in
            guard !catalog.watermarks.isEmpty || new?.options.watermark != nil else { return }
            var own = old.flatMap { catalog.watermarks.removeValue(forKey: $0.name) }
            let vacated = catalog.watermarks.filter { catalog.byName[$0.key] == nil }
            for name in vacated.keys { catalog.watermarks[name] = nil }
            guard let new, let rule = new.options.watermark else { return }
            if operation == .publishTable {
                // Only windows that are already closed need the former table's watermark.
                let staged = vacated.values.first
                let producers = own?.producers ?? []
                if !catalog.hasWindows(on: new.name) || own == nil { own = staged }
                own?.producers = producers
                if let highest = staged?.highest { own?.raise(to: highest) }
            } else if operation == .setOptions, old?.options.watermark?.column != rule.column {
                own = nil
            }
            catalog.watermarks[new.name] = own ?? Watermark(at: time)
        }
        guard let new, new.options.watermark != nil else { return }
        note {
            $0.affected.append(new.name)
            if operation == .publishTable
                || old?.options.watermark?.column != new.options.watermark?.column
            {
                $0.defined.append(new.name)
            }
        }
    }

    /// Advances the watermarks that the entry has affected, and records that for the views.
    func finishEntry(at index: RaftIndex) {
        guard let entry = entry.withLock({ $0.take() }) else { return }
        for name in Set(entry.written + entry.affected).sorted() {
            let advance = catalog.withLock { catalog -> (Table, CommitTime)? in
                guard let table = catalog.byName[name], let rule = table.options.watermark,
                    var own = catalog.watermarks[name]
                else { return nil }
                var producers = entry.written.contains(name) ? entry.producers : []
                if entry.defined.contains(name) {
                    producers += SourceCheckpoints(positions: catalog.positions).boundNames(
                        of: name)
                }
                for producer in producers where !own.producers.contains(producer) {
                    own.producers.append(producer)
                }
                let hasAdvanced = own.advance(
                    by: rule, positions: catalog.positions, at: journal.entryTime)
                catalog.watermarks[name] = own
                // The journal of a replaced table begins with the watermark.
                let isNew = hasAdvanced || entry.defined.contains(name)
                return isNew && catalog.hasWindows(on: name)
                    ? own.time.map { (table, $0) } : nil
            }
            if let (table, time) = advance { journal.appendWatermark(time, to: table, at: index) }
        }
    }
}

extension Catalog {
    /// Whether a view closes its windows by a table's watermark.
    func hasWindows(on table: String) -> Bool {
        views.consumers(of: table).contains { $0.streams.contains { $0.table == table } }
    }
}
