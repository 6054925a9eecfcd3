import MarbleArrow
import MarbleQuery
import NIOCore

/// Refuses the commands that would break a materialized view. It depends on the catalog alone, so all replicas agree.
struct ViewGuard {
    let catalog: Catalog
    /// Whether the command lets views follow it. Without that flag, the rules of release 0.4.0 apply.
    var isFollowed: Bool = false

    private var views: MaterializedViews { catalog.views }

    func check(_ command: Command) throws(DatabaseError) {
        guard !views.isEmpty else { return }
        let table: Table? = command.head.tableID.flatMap { catalog.byID[$0] }
        switch command {
        case .transaction(let command):
            let positions: [String] = command.header?.positions.map(\.name) ?? []
            for id in command.writes.map(\.tableID) + command.truncations.map(\.tableID)
                + command.staged.map(\.tableID)
            {
                guard let view = catalog.byID[id].flatMap({ views.owner(of: $0.name) }),
                    !positions.contains(ViewProgress.positionNames(of: view)[0])
                else { continue }
                throw view.readOnlyError
            }
        case .dropTable(let name): try checkRemoval(of: name, "dropped")
        case .publishTable(let command) where command.isReplacing:
            guard isFollowed else {
                return try checkRemoval(of: command.name, "replaced or rewritten")
            }
            try views.checkWritable(command.name)
            guard let table, let old = catalog.byName[command.name] else { return }
            try checkColumns(
                of: old, becoming: table.typedSchema,
                sources: table.schema.fields.map { old.schema.index(of: $0.name) })
            let published = try table.renamed(old.name)
            try catalog.checkRollups(of: published, since: old)
            try checkWatermark(of: published)
        case .truncateTable, .alterTable, .addColumns:
            if let table { try views.checkWritable(table.name) }
        case .redefineTable(let command), .changeColumns(let command):
            if let table { try check(command, of: table) }
        case .setOptions(_, let change):
            if let table { try checkOptions(of: table.changingOptions(by: change), after: change) }
        default: break
        }
    }

    private func checkRemoval(of table: String, _ verb: String) throws(DatabaseError) {
        try views.checkWritable(table)
        if let reader = views.readers(of: table).first {
            throw reader.inUse("table \"\(table)\" can't be \(verb)")
        }
    }

    private func check(_ command: RedefineTableCommand, of table: Table) throws(DatabaseError) {
        if isFollowed, command.sources.isEmpty, let view = views.owner(of: table.name),
            view.name == table.name
        {
            try views.checkUnreplaced(view)
        } else {
            try views.checkWritable(table.name)
        }
        if command.name.exact != table.name.exact,
            !isFollowed || StagingTable.isName(command.name)
                || QualifiedName.isTemporary(command.name)
        {
            try checkRemoval(of: table.name, "renamed")
        }
        guard !views.readers(of: table.name).isEmpty, !command.sources.isEmpty else { return }
        let schema: ArrowSchema = try TableDefinition.decodeSchema(
            command.schemaMessage, subject: "the table"
        ).0.withoutDictionaries
        try checkColumns(
            of: table, becoming: isFollowed ? table.options.typed(schema) : schema,
            sources: command.sources)
    }

    /// Throws if a change of columns affects one that a view reads, and the view can't follow it.
    ///
    /// - Parameter sources: for each new column, the position of the old one that it continues.
    func checkColumns(of table: Table, becoming schema: ArrowSchema, sources: [Int?])
        throws(DatabaseError)
    {
        let fields = table.typedSchema.fields
        for reader in views.readers(of: table.name) {
            for column in reader.sources.filter({ $0.table == table.name }).flatMap(\.columns) {
                if isFollowed {
                    guard let old = table.schema.index(of: column),
                        let new = sources.firstIndex(of: old),
                        new < schema.fields.count,
                        TypeWidening.allows(fields[old], schema.fields[new])
                    else {
                        throw reader.inUse(
                            "column \"\(column)\" of table \"\(table.name)\" can't be dropped, or get a type that isn't wider"
                        )
                    }
                    continue
                }
                guard let old = table.schema.index(of: column), let new = schema.index(of: column),
                    sources.dropFirst(new).first == old,
                    schema.fields[new].type == table.schema.fields[old].type,
                    !table.options.declaresTypes
                        || schema.fields[new].declaredType == table.schema.fields[old].declaredType
                else {
                    throw reader.inUse(
                        "column \"\(column)\" of table \"\(table.name)\" can't be dropped, renamed or converted"
                    )
                }
            }
        }
    }

    private func checkWatermark(of table: Table) throws(DatabaseError) {
        let column = table.options.watermark?.column
        if column != nil, let view = views.owner(of: table.name) {
            throw DatabaseError(
                .failedPrecondition,
                "\"\(view.name)\" is a materialized view, which can't have a watermark; define it on the view's tables"
            )
        }
        for reader in views.readers(of: table.name)
        where reader.freeze?.yields(to: table.name) != true
            && reader.streams.contains(where: { $0.table == table.name && $0.column != column })
        {
            throw reader.inUse(
                "the watermark of table \"\(table.name)\" can't be removed, or moved to another column"
            )
        }
    }

    private func checkOptions(of table: Table, after change: OptionChange) throws(DatabaseError) {
        for reader in views.readers(of: table.name)
        where reader.freeze?.yields(to: table.name) != true {
            try Self.checkRetention(of: table, for: reader)
        }
        if change.changesWatermark { try checkWatermark(of: table) }
        guard let view = views.owner(of: table.name) else { return }
        let options: TableOptions = table.options
        // Release 0.4.0 proposes any retention of a view, and its replicas then refuse it.
        let canExpire = change.allowsViewRetention && table.name == view.table
        guard
            options.retention != nil && !canExpire || options.addsColumns || !options.unique.isEmpty
        else {
            if let retention = options.retention {
                try BucketRetention(of: view, retention).check()
            }
            return
        }
        throw DatabaseError(
            .failedPrecondition,
            "\"\(view.name)\" is a materialized view, whose query determines its rows, so it can't have add_columns, a UNIQUE constraint, or retention other than that of frozen buckets"
        )
    }

    static func checkRetention(of source: Table, for view: MaterializedView) throws(DatabaseError) {
        guard let freeze = view.freeze, let retention = source.options.retention,
            let rule = view.followsWatermarks
                ? view.streams.first(where: { $0.table == source.name })
                : RetentionRule(source: source.name, freeze)
        else { return }
        try RollupRetention(view: view, rule: rule, retention: retention).check()
    }
}

extension MaterializedViews {
    /// Throws while a view's replacement is being built, which would undo a change of the view.
    package func checkUnreplaced(_ view: MaterializedView) throws(DatabaseError) {
        guard successor(of: view) != nil else { return }
        throw DatabaseError(
            .failedPrecondition,
            "materialized view \"\(view.name)\" is being replaced; repeat the statement afterward",
            reason: .objectInUse)
    }

    /// Throws if a table belongs to a view.
    package func checkWritable(_ table: String) throws(DatabaseError) {
        if let view = owner(of: table) { throw view.readOnlyError }
    }
}

extension MaterializedView {
    fileprivate var readOnlyError: DatabaseError {
        DatabaseError(
            .failedPrecondition,
            "\"\(name)\" is a materialized view, which is read-only; change its sources, or use CREATE OR REPLACE MATERIALIZED VIEW or DROP MATERIALIZED VIEW"
        )
    }

    func inUse(_ refusal: String) -> DatabaseError {
        DatabaseError(
            .failedPrecondition,
            "\(refusal), because materialized view \"\(name)\" depends on it; replace or drop that view first",
            reason: .objectInUse)
    }
}
