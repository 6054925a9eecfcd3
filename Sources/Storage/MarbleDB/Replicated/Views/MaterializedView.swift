import Foundation
import MarbleQuery

/// What replicas know of a materialized view. It is the definition of a catalog object, as JSON (`docs/formats/views.md`).
package struct MaterializedView: Codable, Sendable, Equatable {
    private enum CodingKeys: String, CodingKey {
        case id = "id"
        case name = "name"
        case stagingTable = "stagingTable"
        case stageTables = "stageTables"
        case sources = "sources"
        case views = "views"
        case freeze = "freeze"
        case isIncremental = "isIncremental"
        case isVolatile = "isVolatile"
        case intervalMilliseconds = "intervalMilliseconds"
        case slot = "slot"
        case isReplacing = "isReplacing"
        case isPublished = "isPublished"
        case query = "query"
        case plan = "plan"
        case revision = "revision"
        case isOutdated = "isOutdated"
        case replacedViews = "replacedViews"
        case succession = "succession"
        case writableRelations = "writableRelations"
        case isPaused = "isPaused"
        case restoredMicroseconds = "restoredMicroseconds"
    }

    package typealias Source = ViewSource

    /// How a replacement relates to the view that it replaces.
    package struct Succession: Codable, Sendable, Equatable {
        private enum CodingKeys: String, CodingKey {
            case predecessor = "predecessor"
            case revision = "revision"
            case keepsKey = "keepsKey"
            case keepsTable = "keepsTable"
        }

        /// The ID of the replaced view.
        package var predecessor: String
        /// If it was derived from that view's definition: the revision of that definition.
        package var revision: UInt64?
        /// Whether both have the same key.
        package var keepsKey: Bool
        /// Whether it takes over the table, and so the subscriptions, if both have the same columns.
        package var keepsTable: Bool

        package init(of old: MaterializedView, isDerived: Bool, keepsKey: Bool, keepsTable: Bool) {
            (predecessor, revision) = (old.id, isDerived ? old.revision ?? 0 : nil)
            (self.keepsKey, self.keepsTable) = (keepsKey, keepsTable)
        }
    }

    /// What a rollup, a view with `freeze_after` or `EMIT ON WINDOW CLOSE`, requires of its sources. Its frozen rows don't follow their expiry.
    package struct Freeze: Codable, Sendable, Equatable {
        private enum CodingKeys: String, CodingKey {
            case timeColumn = "timeColumn"
            case retentionSecondsMin = "retentionSecondsMin"
            case retentionRules = "retentionRules"
            case readOnlyRelations = "readOnlyRelations"
            case isAdditive = "isAdditive"
            case bucketColumn = "bucketColumn"
            case watermarkDelayMicroseconds = "watermarkDelayMicroseconds"
            case followsExpiry = "followsExpiry"
            case isFinal = "isFinal"
            case mergesInserts = "mergesInserts"
            case lacksBounds = "lacksBounds"
        }

        package var timeColumn: String
        /// By this age, a row's bucket is frozen.
        package var retentionSecondsMin: Double
        /// If the source is a view: what the rollup requires of the tables behind it.
        package var retentionRules: [RetentionRule]?
        /// The tables and views, at any depth, that the rollup's creator could not write.
        package var readOnlyRelations: [String]?
        /// With `readOnlyRelations`: whether a refresh needs only the changes of the source, and none of its rows.
        package var isAdditive: Bool?
        /// The view's column with the bucket. Without it, the view can't have retention.
        package var bucketColumn: String?
        /// Set if the watermarks of the tables in `retentionRules` close its windows: how long after its end a window closes.
        package var watermarkDelayMicroseconds: Int64?
        /// True if it has state that isn't confined to windows, and so must follow expiry.
        package var followsExpiry: Bool?
        /// True for `EMIT ON WINDOW CLOSE`.
        package var isFinal: Bool?
        /// True if it follows watermarks, and reads the rows of its sources only after a removal.
        package var mergesInserts: Bool?
        /// True if its columns lack the bounds of its windows, so that no range can be recomputed.
        package var lacksBounds: Bool?

        package init(timeColumn: String, retentionSecondsMin: Double) {
            (self.timeColumn, self.retentionSecondsMin) = (timeColumn, retentionSecondsMin)
        }

        /// Whether the rollup has no say in the retention or the removal of a table or view.
        package func yields(to relation: String) -> Bool {
            readOnlyRelations?.contains(relation) == true
        }
    }

    /// The name of its catalog object. A replacement has another.
    package var id: String
    package var name: String
    /// The staging table that gets `name` once it is filled.
    package var stagingTable: String
    /// The staging tables with intermediate results.
    package var stageTables: [String] = []
    package var sources: [Source] = []
    /// The ordinary views whose queries it has copied.
    package var views: [String] = []
    package var freeze: Freeze?
    package var isIncremental: Bool = true
    /// Whether its result can change while its sources don't.
    package var isVolatile: Bool = false
    package var intervalMilliseconds: UInt32 = 1000
    /// Selects the node that refreshes it.
    package var slot: UInt16 = 0
    package var isReplacing: Bool = false
    package var isPublished: Bool = false
    /// The statement's query, as the client has written it.
    package var query: String = ""
    /// For the evaluator.
    package var plan: String = ""
    /// It grows with each change of the definition, so that a change which is based on an earlier one is refused.
    package var revision: UInt64?
    /// True if the plan may no longer fit the sources. The view isn't refreshed until it has been planned again.
    package var isOutdated: Bool?
    /// Those of `views` that were replaced after it had copied them.
    package var replacedViews: [String]?
    package var succession: Succession?
    /// The tables and views, at any depth, that its creator could write. Nil for a creator without grants, and for a rollup.
    package var writableRelations: [String]?
    /// True while no node may refresh, build or plan the view, and otherwise nil.
    package var isPaused: Bool?
    /// Until a restored rollup is published, this is the time at which the buckets in its staging table were frozen.
    package var restoredMicroseconds: Int64?

    package init(id: String, name: String, stagingTable: String) {
        (self.id, self.name, self.stagingTable) = (id, name, stagingTable)
    }

    /// The table that has its rows now.
    package var table: String { isPublished ? name : stagingTable }

    /// The tables that only its refreshes write.
    package var ownTables: [String] { [table] + stageTables }

    /// The tables, materialized views and ordinary views that its query names or inlines.
    package var relations: [String] { sources.map(\.table) + views }

    package var interval: Duration { .milliseconds(intervalMilliseconds) }

    /// Adds the view to the catalog, unpublished.
    package var creation: ObjectChange { .define(object, isReplacing: false) }

    /// Starts the next journal that the view lacks, or publishes the view.
    package var continuation: ObjectChange { .define(object, isReplacing: true) }

    /// Stores this definition of a published view, unless another one was stored since it was read.
    package var amendment: ObjectChange {
        var next = self
        next.revision = (revision ?? 0) + 1
        return next.continuation
    }

    /// Pauses or resumes the view. Unlike other amendments, this also applies during a creation or a replacement.
    package func setting(isPaused: Bool) -> ObjectChange {
        var next = self
        next.isPaused = isPaused ? true : nil
        return next.amendment
    }

    package var removal: ObjectChange { .drop(.materializedView, name: id, isCascading: true) }

    /// Removes the view unless it has been published.
    package var abandonment: ObjectChange { .drop(.materializedView, name: id, isCascading: false) }

    var object: CatalogObject {
        CatalogObject(kind: .materializedView, name: id, definition: jsonText)
    }
}

/// The materialized views of a catalog.
package struct MaterializedViews: Sendable {
    private var byID: [String: MaterializedView] = [:]
    /// IDs, by the names of tables.
    private var owners: [String: String] = [:]
    private var readers: [String: Set<String>] = [:]
    private(set) var pausedIDs: Set<String> = []
    /// By the IDs of rollups.
    private(set) var overruns: [String: BucketOverrun] = [:]

    package var isEmpty: Bool { byID.isEmpty }

    /// By name. A published view precedes its replacement.
    package var all: [MaterializedView] {
        byID.values.sorted { ($0.name, $0.isPublished ? 0 : 1) < ($1.name, $1.isPublished ? 0 : 1) }
    }

    package subscript(id id: String) -> MaterializedView? { byID[id] }

    /// The published view with a name of SQL, and the one that is being created with it.
    package func named(_ name: String) -> [MaterializedView] {
        byID.values.filter {
            $0.name.utf8.count == name.utf8.count && $0.name.caseFolded == name.caseFolded
        }.sorted { $0.isPublished && !$1.isPublished }
    }

    /// The error for a read of a view that has no table yet; nil for any other name.
    package func unbuiltError(of name: String) -> DatabaseError? {
        guard let view = named(name).first, !view.isPublished else { return nil }
        let cause: String =
            view.isPaused == true
            ? "it was paused during its first build; run ALTER MATERIALIZED VIEW … RESUME"
            : "its first build has not finished; run REFRESH MATERIALIZED VIEW to wait for it"
        return DatabaseError(
            .notFound, "materialized view \"\(view.name)\" has no rows yet, because \(cause)",
            reason: .tableNotFound)
    }

    /// The view whose rows or intermediate results a table has.
    package func owner(of table: String) -> MaterializedView? { owners[table].flatMap { byID[$0] } }

    /// The views that read a table, by ID.
    package func readers(of table: String) -> [MaterializedView] {
        readers[table]?.sorted().compactMap { byID[$0] } ?? []
    }

    /// The views that read a table's journal.
    func consumers(of table: String) -> [MaterializedView] {
        readers(of: table).filter(\.isIncremental)
    }

    /// The sources of a view that are materialized views.
    package func sourceViews(of view: MaterializedView) -> [MaterializedView] {
        view.sources.compactMap { owner(of: $0.table) }
    }

    /// Some views and those that they read at any depth, each after its sources.
    package func withUpstream(_ views: [MaterializedView]) -> [MaterializedView] {
        Self.closure(of: views) { sourceViews(of: $0) }
    }

    /// Some views and those that read them at any depth, each after its readers.
    package func withDownstream(_ views: [MaterializedView]) -> [MaterializedView] {
        Self.closure(of: views) { readers(of: $0.table) }
    }

    /// The view that has to be planned again before a view can become current.
    package func firstOutdated(behind view: MaterializedView) -> MaterializedView? {
        withUpstream([byID[view.id] ?? view]).first { $0.isOutdated == true && $0.isPublished }
    }

    /// The view that has to be resumed before a view can become current.
    package func firstPaused(behind view: MaterializedView) -> MaterializedView? {
        guard !pausedIDs.isEmpty else { return nil }
        return withUpstream([byID[view.id] ?? view]).first { $0.isPaused == true }
    }

    /// The replacement of a published view that is being built.
    package func successor(of view: MaterializedView) -> MaterializedView? {
        named(view.name).first { !$0.isPublished }
    }

    /// The tables and views of any kind that a view reads at any depth. A name can occur more than once.
    package func dependencies(of view: MaterializedView) -> [String] {
        withUpstream([view]).flatMap(\.relations)
    }

    /// The tables whose expiry reaches a view. An upstream rollup passes on the expiry of its buckets, but not that of its source.
    package func baseTables(of view: MaterializedView) -> [MaterializedView.Source] {
        let chain: [MaterializedView] = Self.closure(of: [view]) {
            sourceViews(of: $0).filter { $0.freeze == nil }
        }
        return chain.flatMap(\.sources).filter { source in
            owner(of: source.table).map { $0.freeze?.bucketColumn != nil } ?? true
        }
    }

    /// Some views, each after those that `next` leads to.
    private static func closure(
        of views: [MaterializedView], by next: (MaterializedView) -> [MaterializedView]
    ) -> [MaterializedView] {
        var (ordered, seen): ([MaterializedView], Set<String>) = ([], [])
        func visit(_ view: MaterializedView) {
            guard seen.insert(view.id).inserted else { return }
            for other in next(view) { visit(other) }
            ordered.append(view)
        }
        for view in views { visit(view) }
        return ordered
    }

    mutating func add(_ view: MaterializedView) {
        remove(id: view.id)
        byID[view.id] = view
        if view.isPaused == true { pausedIDs.insert(view.id) }
        overruns[view.id] = BucketOverrun(of: view)
        for table in view.ownTables { owners[table] = view.id }
        for source in view.sources { readers[source.table, default: []].insert(view.id) }
    }

    mutating func remove(id: String) {
        guard let view = byID.removeValue(forKey: id) else { return }
        pausedIDs.remove(id)
        overruns[id] = nil
        for table in view.ownTables where owners[table] == id { owners[table] = nil }
        for source in view.sources {
            readers[source.table]?.remove(id)
            if readers[source.table]?.isEmpty == true { readers[source.table] = nil }
        }
    }
}
