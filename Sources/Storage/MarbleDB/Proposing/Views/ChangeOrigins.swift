import MarbleRaft
import MarbleStore

/// When the changes of a materialized view were written to the base tables (`docs/internals/views.md`).
///
/// The *origin* of a refresh is a time before which the view already had all writes to its base tables. No change of
/// that refresh stems from an earlier write.
package struct ChangeOrigins: Sendable {
    /// One or more consecutive refreshes.
    package struct Entry: Codable, Sendable, Equatable {
        private enum CodingKeys: String, CodingKey {
            case index = "index"
            case microseconds = "microseconds"
        }

        /// The entry that committed the last of them.
        var index: RaftIndex
        /// The earliest of their origins.
        var microseconds: Int64
    }

    /// The oldest first.
    var entries: [Entry] = []

    /// Bounds the size of a view's position.
    static let entryCountMax: Int = 32

    /// The origin of the first refresh that committed at or after an index; nil if it isn't known.
    func time(from index: RaftIndex) -> CommitTime? {
        entries.first { $0.index >= index }.map { CommitTime(microseconds: $0.microseconds) }
    }

    /// The entries that views at some positions have yet to consume.
    ///
    /// Beyond the limit, neighbors are merged and get the earlier origin, so a punctual change never becomes late.
    func unconsumed(byViewsAt positions: [RaftIndex]) -> [Entry] {
        let consumed: RaftIndex = positions.min() ?? .max
        var kept: [Entry] = entries.filter { $0.index > consumed }
        while kept.count > Self.entryCountMax {
            // A view that has consumed one of two entries must not see the other's origin move back.
            let costs: [(Int, Int64, Int)] = (1..<kept.count).map { second in
                let (first, last): (Entry, Entry) = (kept[second - 1], kept[second])
                let isDivided: Bool = positions.contains { $0 >= first.index && $0 < last.index }
                let end: Int64 = kept[min(second + 1, kept.count - 1)].microseconds
                return (isDivided ? 1 : 0, end &- first.microseconds, second)
            }
            let second: Int = costs.min { $0 < $1 }?.2 ?? 1
            let removed: Entry = kept.remove(at: second)
            kept[second - 1] = Entry(
                index: removed.index,
                microseconds: min(kept[second - 1].microseconds, removed.microseconds))
        }
        return kept
    }
}

extension Catalog {
    /// Whether a table has changes after an index. Its journal, if it has one, omits the commits that changed no row.
    func hasChanges(in table: String, after index: RaftIndex) -> Bool {
        journals[table].map { $0.lastIndex > index } ?? isModified(table, after: index)
    }

    /// No later entry has changed a table's rows.
    func lastChangeIndex(of table: String) -> RaftIndex {
        if let journal = journals[table] { return max(journal.lastIndex, journal.begin) }
        return byName[table].map { max($0.store.capture().version, $0.writeID) } ?? .max
    }

    /// The earliest origin of the upstream refreshes that a view has yet to consume; nil if there is none.
    func unconsumedOrigin(of view: MaterializedView, at position: ViewProgress.Position)
        -> CommitTime?
    {
        guard position.index > 0 else { return nil }
        return views.sourceViews(of: view).compactMap { source -> CommitTime? in
            let index = position.index(in: source.table)
            guard hasChanges(in: source.table, after: index) else { return nil }
            return ViewProgress(of: source, in: positions)?.origins.time(from: index + 1)
        }.min()
    }

    /// A time before the oldest write to a base table that any of some views lacks; nil if they lack none.
    func watermark(of ends: [MaterializedView]) -> CommitTime? {
        views.withUpstream(ends).flatMap { view -> [CommitTime] in
            guard let position = ViewProgress(of: view, in: positions)?.position else { return [] }
            let times: [CommitTime?] = [
                backlogTime(of: view, at: position), unconsumedOrigin(of: view, at: position),
            ]
            return times.compactMap { $0 }
        }.min()
    }
}

extension SharedCatalog {
    /// See `Catalog.unconsumedOrigin`.
    package func unconsumedOrigin(of view: MaterializedView, at position: ViewProgress.Position)
        -> CommitTime?
    {
        current.unconsumedOrigin(of: view, at: position)
    }

    /// A time before the oldest write to a base table that a view lacks; nil if it lacks none.
    package func watermark(of view: MaterializedView) -> CommitTime? {
        current.watermark(of: [view])
    }

    /// Whether any source of a view has changed after its position.
    package func hasSourceChanges(for view: MaterializedView, at position: ViewProgress.Position)
        -> Bool
    {
        let catalog: Catalog = current
        return view.sources.contains {
            catalog.hasChanges(in: $0.table, after: position.index(in: $0.table))
        }
    }

    /// The `earlierOrigins` of a view's next position.
    package func earlierOrigins(of view: MaterializedView, after progress: ViewProgress)
        -> [ChangeOrigins.Entry]?
    {
        let catalog: Catalog = current
        // The origin of a refresh that changed no row would make the next one's changes look older.
        var origins: ChangeOrigins =
            catalog.hasChanges(in: view.table, after: progress.position.index)
            ? progress.origins : ChangeOrigins(entries: progress.position.earlierOrigins ?? [])
        // So would that of a consumed refresh, whose entry seems later once a pause or another amendment has set the position.
        let lastChange = catalog.lastChangeIndex(of: view.table)
        for number in origins.entries.indices {
            origins.entries[number].index = min(origins.entries[number].index, lastChange)
        }
        let positions: [RaftIndex] = catalog.views.readers(of: view.table).compactMap {
            ViewProgress(of: $0, in: catalog.positions)?.position.index(in: view.table)
        }
        let kept: [ChangeOrigins.Entry] = origins.unconsumed(byViewsAt: positions)
        return kept.isEmpty ? nil : kept
    }
}
