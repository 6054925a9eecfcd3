import MarbleQuery
package import MarbleRaft
import MarbleStore

/// How far a materialized view is. Two named positions store it (`docs/formats/views.md`).
package struct ViewProgress: Sendable {
    /// What a refresh commits together with its rows.
    package struct Position: Codable, Sendable {
        private enum CodingKeys: String, CodingKey {
            case index = "index"
            case microseconds = "microseconds"
            case node = "node"
            case evaluatorVersion = "evaluatorVersion"
            case refreshCount = "refreshCount"
            case buildCount = "buildCount"
            case examinedRowCount = "examinedRowCount"
            case ignoredChangeCount = "ignoredChangeCount"
            case rollup = "rollup"
            case originMicroseconds = "originMicroseconds"
            case earlierOrigins = "earlierOrigins"
            case frozenMicroseconds = "frozenMicroseconds"
            case sourceIndexes = "sourceIndexes"
            case upstreamIndex = "upstreamIndex"
            case clockMicroseconds = "clockMicroseconds"
            case staleMicroseconds = "staleMicroseconds"
            case elapsedMicroseconds = "elapsed"
            case confirmedMicroseconds = "confirmed"
            case windows = "windows"
        }

        /// The index of the snapshot of the last refresh; 0 if the view must be built.
        package var index: RaftIndex = 0
        /// When the snapshot at that index was taken.
        package var microseconds: Int64 = 0
        package var node: RaftNodeID = 0
        /// Another version may compute other keys and values.
        package var evaluatorVersion: String = ""
        package var refreshCount: UInt64 = 0
        package var buildCount: UInt64 = 0
        package var examinedRowCount: UInt64 = 0
        package var ignoredChangeCount: UInt64 = 0
        package var rollup: RollupProgress?
        /// Nil unless the view follows watermarks.
        package var windows: WindowProgress?
        /// The origin of this refresh (see `ChangeOrigins`); nil if an earlier release committed it.
        package var originMicroseconds: Int64?
        /// The origins of the earlier refreshes that other views have yet to consume, after the entries of a `RemovalRecord`.
        package var earlierOrigins: [ChangeOrigins.Entry]?
        /// For a rollup with a `FreezeClock`: the clock's time, before which it never judges a change again.
        package var frozenMicroseconds: Int64?
        /// For the upstream views that were refreshed from the same snapshot: the entries that committed them.
        ///
        /// A stored 0 stands for the entry that sets this position, and `ViewProgress` resolves it.
        package var sourceIndexes: [String: RaftIndex]?
        /// If the only source is a view that lacked writes at `index`: the `baseIndex` that results.
        package var upstreamIndex: RaftIndex?
        /// The value of `now()`, if the view or an upstream one has `readsClock`. A request for a build keeps it.
        package var clockMicroseconds: Int64?
        /// If a change of definitions requires a build: a time before the oldest write that the view's rows lack.
        package var staleMicroseconds: Int64?
        /// How long this refresh was evaluated; nil if that is unknown.
        package var elapsedMicroseconds: Int64?
        /// For a full refresh: a later time at which its sources were still unchanged (see `ViewConfirmation`).
        package var confirmedMicroseconds: Int64?

        /// The view has all changes that its sources had at this time.
        var currentTime: CommitTime {
            CommitTime(microseconds: max(microseconds, confirmedMicroseconds ?? microseconds))
        }

        /// The view equals its query at this time, which never decreases.
        package var clock: CommitTime? { clockMicroseconds.map(CommitTime.init(microseconds:)) }

        /// The view equals its query over the base tables at this index.
        package var baseIndex: RaftIndex { upstreamIndex ?? index }

        /// The entry up to which the view has the changes of a source.
        package func index(in source: String) -> RaftIndex { sourceIndexes?[source] ?? index }
    }

    /// What a node reports about a refresh that hasn't committed.
    package struct Report: Codable, Sendable {
        private enum CodingKeys: String, CodingKey {
            case positionEntry = "positionEntry"
            case positionMicroseconds = "positionMicroseconds"
            case node = "node"
            case examinedRowCount = "examinedRowCount"
            case error = "error"
            case isClaim = "isClaim"
        }

        /// The entry that set the position from which the refresh started.
        var positionEntry: RaftIndex = 0
        /// With `error`: the `microseconds` of that position, which only a refresh changes. Nil before release 0.6.0.
        var positionMicroseconds: Int64?
        package var node: RaftNodeID
        package var examinedRowCount: UInt64
        package var error: String?
        /// Whether it only asks other nodes to leave the next refresh to this one.
        package var isClaim: Bool?

        /// The limit of `error`, in Unicode scalars.
        package static let errorLengthMax: Int = 1000

        package init(node: RaftNodeID, examinedRowCount: UInt64, error: String?) {
            (self.node, self.examinedRowCount, self.error) = (node, examinedRowCount, error)
        }

        /// A change of definitions also sets the position. That ends a running refresh, but not a failure.
        fileprivate func applies(to stored: NamedPositions.Position) -> Bool {
            if positionEntry == stored.index { return true }
            guard let positionMicroseconds else { return false }
            let position = stored.decoded.value(of: stored.value, as: Position.self)
            return positionMicroseconds == position?.microseconds ?? 0
        }
    }

    package let position: Position
    /// Nil unless it is about the current position, or about a failure that no refresh has followed.
    package let report: Report?
    /// The node that has claimed the next refresh, until one commits whose snapshot includes the claim.
    package let claimant: RaftNodeID?
    private let stored: (position: NamedPositions.Position, report: NamedPositions.Position)

    private static let prefix: String = "marble.view."
    private static let reportSuffix: String = ".report"

    /// Nil if the view has been dropped.
    init?(of view: MaterializedView, in positions: NamedPositions) {
        let names: [String] = Self.positionNames(of: view)
        guard let own = positions[names[0]], let reported = positions[names[1]] else { return nil }
        stored = (own, reported)
        var position = own.decoded.value(of: own.value, as: Position.self) ?? Position()
        position.sourceIndexes = position.sourceIndexes?.mapValues { $0 == 0 ? own.index : $0 }
        if let census = own.unstoredCensus { position.rollup?.census = census }
        self.position = position
        let last = reported.decoded.value(of: reported.value, as: Report.self)
        report = last?.applies(to: own) == true && last?.isClaim != true ? last : nil
        claimant = last?.isClaim == true && position.index < reported.index ? last?.node : nil
    }

    static func positionNames(of view: MaterializedView) -> [String] {
        [prefix + view.id, prefix + view.id + reportSuffix]
    }

    /// Nil unless a named position belongs to a view.
    static func viewID(ofPosition name: String) -> String? {
        guard isPositionName(name) else { return nil }
        let suffixCount = name.hasSuffix(reportSuffix) ? reportSuffix.utf8.count : 0
        return String(name.utf8.dropFirst(prefix.utf8.count).dropLast(suffixCount))
    }

    /// Whether `report` has an error. It decodes the position, which each refresh replaces, only after a failure.
    static func isFailed(viewID id: String, in positions: NamedPositions) -> Bool {
        guard let reported = positions[prefix + id + reportSuffix],
            let last = reported.decoded.value(of: reported.value, as: Report.self)
        else { return false }
        return last.error != nil && positions[prefix + id].map(last.applies) == true
    }

    /// Whether the report has an error in the form that `reporting` would give it now.
    package func hasReported(_ error: String) -> Bool {
        report?.error == error && report?.positionEntry == positionEntry
            && report?.positionMicroseconds != nil
    }

    /// Whether a named position belongs to a view, so that clients can't set it.
    package static func isPositionName(_ name: String) -> Bool {
        name.utf8.starts(with: prefix.utf8)
    }

    /// Whether the census in `position` is one that other replicas may lack.
    var hasUnstoredCensus: Bool { stored.position.unstoredCensus != nil }

    /// The entry that set the position.
    package var positionEntry: RaftIndex { stored.position.index }

    /// The last entry by which a refresher has shown that it is running.
    package var lastEntry: RaftIndex { max(stored.position.index, stored.report.index) }

    /// The origins of the refreshes that other views may not have consumed, including the last one.
    var origins: ChangeOrigins {
        var entries: [ChangeOrigins.Entry] = position.earlierOrigins ?? []
        if let microseconds = position.originMicroseconds {
            entries.append(ChangeOrigins.Entry(index: positionEntry, microseconds: microseconds))
        }
        return ChangeOrigins(entries: entries)
    }

    /// It is refused if another refresh has committed meanwhile, so each change counts once.
    package func advancing(to next: Position) -> PositionChange {
        var next: Position = next
        if next.index == 0 {
            // Each replica encodes the request for a build itself, and release 0.4.0 doesn't know these members.
            (next.originMicroseconds, next.earlierOrigins, next.rollup) = (nil, nil, nil)
            (next.frozenMicroseconds, next.sourceIndexes, next.upstreamIndex) = (nil, nil, nil)
            (next.elapsedMicroseconds, next.confirmedMicroseconds) = (nil, nil)
        }
        return PositionChange(
            name: stored.position.name, expected: stored.position.value, value: next.jsonText)
    }

    package func reporting(_ report: Report) -> PositionChange {
        var report: Report = report
        report.positionEntry = positionEntry
        report.positionMicroseconds = report.error == nil ? nil : position.microseconds
        return PositionChange(
            name: stored.report.name, expected: stored.report.value, value: report.jsonText)
    }
}

extension MaterializedView {
    /// Whether it takes `now()` from its position. Unlike with a volatile full refresh, the passing of time is then no backlog.
    package var readsClock: Bool { isVolatile && isIncremental }
}

extension Catalog {
    var views: MaterializedViews { objects.materializedViews }

    /// A time before the oldest change of its own sources that a view lacks; nil if it lacks none.
    func backlogTime(of view: MaterializedView, at position: ViewProgress.Position) -> CommitTime? {
        let refreshed: CommitTime = CommitTime(microseconds: position.microseconds)
        return view.isVolatile && !view.readsClock
            ? refreshed : firstChangeTime(for: view, at: position)
    }

    /// Like `backlogTime`, but the passing of time alone is no change.
    fileprivate func firstChangeTime(for view: MaterializedView, at position: ViewProgress.Position)
        -> CommitTime?
    {
        let refreshed = CommitTime(microseconds: position.microseconds)
        guard position.index > 0 else { return refreshed }
        if let stale = position.staleMicroseconds { return CommitTime(microseconds: stale) }
        return view.sources.compactMap { source -> CommitTime? in
            let index = position.index(in: source.table)
            guard view.isIncremental else {
                return isModified(source.table, after: index) ? position.currentTime : nil
            }
            guard let journal = journals[source.table], journal.reachesBack(toView: index)
            else { return refreshed }
            guard journal.lastIndex > index else { return nil }
            return max(
                journal.spans.first { $0.lastIndex > index }?.firstTime ?? refreshed, refreshed)
        }.min()
    }

    /// Whether an entry after an index may have changed a table's rows.
    func isModified(_ table: String, after index: RaftIndex) -> Bool {
        byName[table].map { max($0.store.capture().version, $0.writeID) > index } ?? false
    }

    /// The entry up to which all views have consumed a table's journal; nil if none reads it.
    func consumedIndex(of table: String) -> RaftIndex? {
        views.consumers(of: table).compactMap {
            ViewProgress(of: $0, in: positions)?.position.index(in: table)
        }.min()
    }
}

extension SharedCatalog {
    package var views: MaterializedViews { withLock { $0.views } }

    /// Nil if the view has been dropped.
    package func progress(of view: MaterializedView) -> ViewProgress? {
        ViewProgress(of: view, in: positions)
    }

    /// `ViewProgress.lastEntry`, without decoding anything.
    package func lastProgressEntry(of view: MaterializedView) -> RaftIndex? {
        withLock { catalog in
            ViewProgress.positionNames(of: view).compactMap { catalog.positions[$0]?.index }.max()
        }
    }

    /// See `Catalog.backlogTime`.
    package func backlogTime(of view: MaterializedView, at position: ViewProgress.Position)
        -> CommitTime?
    {
        current.backlogTime(of: view, at: position)
    }

    /// Whether a view and its upstream views have all writes to their base tables, and were last refreshed by an index.
    package func hasAllWrites(_ view: MaterializedView, since index: RaftIndex = .max) -> Bool {
        let catalog = current
        return catalog.views.withUpstream([view]).allSatisfy {
            guard let progress = ViewProgress(of: $0, in: catalog.positions) else { return false }
            return progress.positionEntry <= index
                && catalog.firstChangeTime(for: $0, at: progress.position) == nil
        }
    }

    /// Whether a table's changes are recorded, for subscribers or for views.
    package func hasJournal(_ table: String) -> Bool { withLock { $0.journals[table] != nil } }

    /// The entry that started a table's journal, or replaced the table; nil if it has none.
    package func journalBegin(of table: String) -> RaftIndex? {
        withLock { $0.journals[table]?.begin }
    }
}
