import MarbleArrow
import MarbleQuery

/// What a change of a catalog object does to the materialized views.
struct ViewTransition: Sendable {
    /// These lose their tables and positions.
    private(set) var removed: [MaterializedView] = []
    private(set) var created: MaterializedView?
    /// Its staging table gets its name.
    private(set) var published: MaterializedView?
    /// A table whose journal begins. An entry can begin only one, because its index identifies the journal.
    private(set) var journaled: String?
    /// Whether the change is the late repetition of an earlier one.
    private(set) var isVoid: Bool = false

    /// See `ViewGuard.isFollowed`.
    private let isFollowed: Bool

    private static let countMax: Int = 1000

    /// Throws the change's refusal.
    ///
    /// - Parameters:
    ///   - objects: the catalog objects that the change removes or replaces.
    ///   - tables: the tables that it drops.
    init(
        _ change: ObjectChange, removing objects: [CatalogObject], and tables: [String],
        in catalog: Catalog, isFollowed: Bool
    ) throws(DatabaseError) {
        self.isFollowed = isFollowed
        let views: MaterializedViews = catalog.views
        if case .define(let object, let isContinued) = change, object.kind == .materializedView {
            guard let view = MaterializedView(jsonText: object.definition), view.id == object.name
            else {
                throw DatabaseError(
                    .invalidArgument, "the definition of a materialized view is malformed")
            }
            if isContinued { try resume(view, in: catalog) } else { try create(view, in: catalog) }
            if published == nil, view.isIncremental {
                journaled = view.sources.first { catalog.journals[$0.table] == nil }?.table
            }
            return
        }
        guard !views.isEmpty, !isFollowed else { return }
        if case .drop(.materializedView, let id, isCascading: false) = change,
            let view = views[id: id], view.isPublished
        {
            throw Self.exists(view)
        }
        removed = views.all.filter { view in
            change.droppedContents?.contains(view.name) == true
                || objects.contains { $0.kind == .materializedView && $0.name == view.id }
        }
        let (gone, plain): ([String], [String]) = (
            tables + removed.map(\.table), objects.filter { $0.kind == .view }.map(\.name)
        )
        for view in views.all where !removed.contains(view) {
            if let name = view.sources.map(\.table).first(where: gone.contains)
                ?? view.views.first(where: plain.contains)
            {
                throw view.inUse("\"\(name)\" can't be dropped, replaced or renamed")
            }
        }
    }

    private mutating func create(_ view: MaterializedView, in catalog: Catalog)
        throws(DatabaseError)
    {
        let old = try predecessor(of: view, in: catalog)
        if let revision = view.succession?.revision, let old,
            revision != old.revision ?? 0 || catalog.views.successor(of: old) != nil
        {
            throw view.alteredError
        }
        removed = catalog.views.named(view.name).filter { !$0.isPublished }
        guard removed.isEmpty || view.isReplacing else { throw Self.exists(view) }
        guard catalog.views.all.count < Self.countMax else {
            throw DatabaseError(
                .resourceExhausted,
                "a database has at most \(Self.countMax) materialized views; drop some that aren't needed"
            )
        }
        for name in view.ownTables
        where !StagingTable.isName(name) || catalog.byName[name] == nil
            || catalog.views.owner(of: name) != nil
        {
            throw StagingTable.gone(view.name)
        }
        for source in view.sources {
            let table: Table = try catalog.find(source.table)
            try ViewGuard.checkRetention(of: table, for: view)
            if !source.columns.isEmpty { _ = try table.positions(of: source.columns) }
            guard !view.isIncremental || JournalColumns.canRecord(table.schema) else {
                throw DatabaseError(
                    .failedPrecondition,
                    "table \"\(table.name)\" has more than \(JournalColumns.columnCountMax) columns, so its changes can't be recorded; use refresh = 'full'"
                )
            }
        }
        created = view
    }

    private mutating func resume(_ view: MaterializedView, in catalog: Catalog)
        throws(DatabaseError)
    {
        guard let known = catalog.views[id: view.id] else { throw view.droppedError }
        if view.isPaused != known.isPaused {
            var expected = known
            expected.isPaused = view.isPaused
            expected.revision = (known.revision ?? 0) + 1
            guard isFollowed, view == expected else { throw view.alteredError }
            return
        }
        if isFollowed, known.isPublished, view.revision == (known.revision ?? 0) + 1,
            view.ownTables == known.ownTables,
            view.sources.map(\.table) == known.sources.map(\.table)
        {
            guard catalog.views.successor(of: known) == nil else { throw view.alteredError }
            return
        }
        guard view.revision == known.revision,
            known.revision == nil || !known.isPublished || view == known
        else { throw view.alteredError }
        isVoid = known.isPublished
        guard view.isPublished, !known.isPublished else { return }
        removed = try predecessor(of: view, in: catalog).map { [$0] } ?? []
        published = view
    }

    /// The view that another replaces. Throws if that can't get its name.
    private func predecessor(of view: MaterializedView, in catalog: Catalog)
        throws(DatabaseError) -> MaterializedView?
    {
        try CatalogObject(kind: .view, name: view.name).check()
        try catalog.checkNoView(named: view.name)
        if let succession = view.succession, succession.revision != nil,
            catalog.views.owner(of: view.name)?.id != succession.predecessor
        {
            throw view.droppedError
        }
        guard let name = catalog.resolve(view.name)?.key else { return nil }
        guard let old = catalog.views.owner(of: name) else {
            throw DatabaseError(
                .alreadyExists,
                "table \"\(name)\" exists already; drop it first, or choose another name for the view",
                reason: .tableExists)
        }
        guard view.isReplacing, name == view.name else { throw Self.exists(old) }
        for reader in catalog.views.readers(of: name) {
            guard isFollowed else { throw reader.inUse("\"\(name)\" can't be replaced") }
            for column in reader.sources.filter({ $0.table == name }).flatMap(\.columns)
            where catalog.byName[view.stagingTable]?.schema.index(of: column) == nil {
                throw reader.inUse("\"\(name)\" can't lose its column \"\(column)\"")
            }
        }
        if isFollowed, catalog.views.dependencies(of: view).contains(name) {
            throw DatabaseError(
                .failedPrecondition,
                "materialized view \"\(name)\" can't read a view that depends on it; change the query",
                reason: .objectInUse)
        }
        return old
    }

    static func positions(of view: MaterializedView, value: String?) -> [PositionChange] {
        ViewProgress.positionNames(of: view).map {
            PositionChange(name: $0, expected: nil, value: value)
        }
    }

    private static func exists(_ view: MaterializedView) -> DatabaseError {
        DatabaseError(
            .alreadyExists,
            "materialized view \"\(view.name)\" exists already; use CREATE OR REPLACE, or choose another name",
            reason: .objectExists)
    }
}

extension MaterializedView {
    fileprivate var alteredError: DatabaseError {
        .tableAltered(
            "materialized view \"\(name)\" or one of its sources was altered meanwhile; try again")
    }

    /// The error for a request that finds the view gone.
    package var droppedError: DatabaseError {
        DatabaseError(
            .notFound, "materialized view \"\(name)\" was dropped or replaced meanwhile",
            reason: .objectNotFound)
    }
}
