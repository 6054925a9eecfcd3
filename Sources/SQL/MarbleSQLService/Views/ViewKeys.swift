internal import MarbleArrow
package import MarbleDB
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews

/// Finds the keys of materialized views, from their programs and the current keys of their sources.
///
/// A key lists columns in the view's order. It is empty for a view with at most one row, and nil if none is known.
package struct ViewKeys {
    /// A view's key, and what else listings show of its program.
    package struct Summary {
        package var key: [String]?
        /// How the view is maintained, in a few words.
        package var strategy: String = "unknown"
        /// It is 2 if release 0.4.0 can't refresh the view, and otherwise nil for a full refresh.
        package var planVersion: Int?
    }

    private let catalog: SharedCatalog
    /// By the IDs of views.
    private var known: [String: Summary] = [:]

    package init(_ catalog: SharedCatalog) { self.catalog = catalog }

    /// The key of a single view.
    package static func key(of view: MaterializedView, in catalog: SharedCatalog) -> [String]? {
        var keys = ViewKeys(catalog)
        return keys.key(of: view)
    }

    package mutating func key(of view: MaterializedView) -> [String]? { summary(of: view).key }

    /// Each view's program is decoded only once.
    package mutating func summary(of view: MaterializedView) -> Summary {
        if let summary = known[view.id] { return summary }
        guard let program = try? ViewProgram(view) else { return Summary() }
        var summary = Summary(strategy: program.strategy, planVersion: program.plan?.version)
        if Self.hasFollowedChange(view, program) { summary.planVersion = 2 }
        if let table = try? catalog.outline(of: view.table) {
            summary.key = key(of: view, program: program, schema: table.schema)
        }
        known[view.id] = summary
        return summary
    }

    /// Whether the program fits the catalog only with the members that release 0.4.0 ignores.
    private static func hasFollowedChange(_ view: MaterializedView, _ program: ViewProgram) -> Bool
    {
        view.isOutdated == true || !SourceNames(toCurrent: view.sources).isEmpty
            || !view.isIncremental && program.views.last?.name.sqlKey != view.name.sqlKey
    }

    /// The same for a view that need not be in the catalog.
    mutating func key(of view: MaterializedView, program: ViewProgram, schema: ArrowSchema)
        -> [String]?
    {
        let sources = sourceKeys(of: view)
        var positions = program.plan.flatMap { KeyDerivation.key(of: $0, sourceKeys: sources) }
        if program.sourceKeys?.allSatisfy({ sources[$0.key] == $0.value }) == true {
            positions = program.key
        }
        // A replacement keeps the frozen rows of its predecessor, which may have had other groups.
        let frozen = program.frozenKey ?? (view.freeze != nil && view.isReplacing ? nil : [])
        guard let positions, let frozen else { return nil }
        return schema.fields.enumerated().filter {
            positions.contains($0.offset) || frozen.contains($0.element.name)
        }.map(\.element.name)
    }

    /// The key of the frozen rows that a new rollup would inherit; empty if there are none.
    mutating func frozenKey(ofNew view: MaterializedView) -> [String]? {
        guard let old = catalog.views.owner(of: view.name), old.freeze != nil else { return [] }
        return key(of: old)
    }

    /// By table, for the sources that have a key.
    mutating func sourceKeys(of view: MaterializedView) -> [String: [String]] {
        var keys: [String: [String]] = [:]
        for name in view.sources.map(\.table) {
            if let upstream = catalog.views.owner(of: name) {
                keys[name] = key(of: upstream)
            } else if let table = try? catalog.outline(of: name), !table.primaryKey.isEmpty,
                table.schema.fields.allSatisfy({
                    !table.primaryKey.contains($0.name) || Self.staysDistinct($0.type)
                })
            {
                keys[name] = table.primaryKey
            }
        }
        return keys
    }

    /// Whether the values that a primary key distinguishes also differ in SQL, which equates both zeros and rounds some types.
    private static func staysDistinct(_ type: ArrowType) -> Bool {
        switch type {
        case .float16, .float32, .float64, .decimal256, .date64, .time64(.nanosecond),
            .duration(.nanosecond), .timestamp(.nanosecond, timezone: .some):
            false
        default: true
        }
    }
}
