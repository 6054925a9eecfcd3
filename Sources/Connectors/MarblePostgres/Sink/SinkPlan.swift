internal import MarbleArrow
internal import MarbleConnector
internal import MarbleSink

/// Decides whether a target can receive a stream, and how the first transaction must change it.
struct SinkPlan {
    /// How a snapshot changes only the rows that differ, instead of deleting all.
    enum Merge { case keepingOwnColumns, resettingOwnColumns }

    let shape: SinkRecord.Shape
    let table: SinkTable
    let rules: TargetRules
    let isNew: Bool
    let isOwned: Bool
    /// The statements that precede the rows.
    private(set) var setup: [String] = []
    private(set) var merge: Merge?
    /// Whether the sink has to create the index by which it finds rows.
    private(set) var lacksIndex: Bool = false

    static let remedy: String = "run the command once with --recopy to replace its rows"
    /// Ends the error about a rejected row.
    static let rowRemedy: String = "; change the target, or correct the source and \(remedy)"

    /// Nil if only a snapshot can bring the target up to date.
    ///
    /// - Parameter isMigration: whether the snapshot follows such a nil, rather than `--recopy`.
    init?(
        _ layout: SinkLayout, from start: SinkStart, isMigration: Bool, target: RelationName,
        existing found: ExistingTable?, record: SinkRecord?
    ) throws {
        let fields = layout.schema.fields
        let record = record?.relation == found?.oid ? record : nil
        try Self.check(found, record: record, from: start, name: target.sql)
        shape = SinkRecord.Shape(
            columns: fields.map { .init(name: $0.name, type: SinkColumn.typeName(of: $0)) },
            key: layout.key?.map { fields[$0].name }, partitionFiles: found?.partitionFiles)
        let migration = try ColumnMigration(
            from: record?.shape, to: shape, fields: fields, in: found, named: target,
            addsMissing: start == .recopy)
        let (existing, own) = (migration.table, migration.ownColumns.filter { !$0.isGenerated })
        (isNew, isOwned) = (existing == nil, existing?.isOwned ?? true)
        rules = TargetRules(existing, key: shape.key)
        let canMerge = shape.key != nil && migration.keepsKey && existing?.isEmpty == false
        if migration.needsSnapshot, start.index != nil {
            guard existing?.isEmpty == false, !canMerge, let lost = own.first else { return nil }
            throw ConnectorError(
                "the changed columns or key require a new copy, which would reset the column \(lost.name.identifier) that only \(target.sql) has; save its values if you need them, and \(Self.remedy)"
            )
        }
        if let required = migration.ownColumns.first(where: { !$0.isNullable && !$0.hasDefault }) {
            throw ConnectorError(
                "\(target.sql) requires the column \(required.name.identifier), which the source lacks; give it a default, or allow nulls"
            )
        }
        table = SinkTable(
            name: target, columns: migration.columns, key: layout.key,
            hasPrimaryKey: layout.hasPrimaryKey, ownColumns: own.map(\.name),
            isPartitioned: existing?.isPartitioned ?? false)
        guard let existing else {
            (setup, lacksIndex) = (table.creation, layout.key != [])
            return
        }
        if start.index == nil, canMerge, rules.linksRows || isMigration && !own.isEmpty {
            merge = isMigration ? .keepingOwnColumns : .resettingOwnColumns
        }
        if start.index == nil, merge != .keepingOwnColumns { try checkDeletion(from: existing) }
        // After `TRUNCATE`, a reader with an earlier snapshot would see no rows.
        if start.index == nil, merge == nil { setup.append("DELETE FROM \(target.sql)") }
        setup += migration.renames
        try adoptIndex(of: existing)
        setup += migration.statements(keepingValues: merge != nil)
    }

    private static func check(
        _ existing: ExistingTable?, record: SinkRecord?, from start: SinkStart, name: String
    ) throws {
        guard existing?.isDurable != false else {
            throw ConnectorError(
                "\(name) is not a table, or it or one of its partitions is unlogged or foreign; choose another --target"
            )
        }
        switch start {
        case .copy where existing?.isEmpty == false:
            throw ConnectorError(
                "\(name) has rows that this sink didn't write; choose another --target, or \(remedy)"
            )
        case .resume where record == nil:
            throw ConnectorError(
                "\(name) was dropped, renamed or replaced in PostgreSQL; \(remedy)")
        case .resume where existing?.isEmpty != (record?.rowCount == 0):
            throw ConnectorError("\(name) was truncated or changed by another writer; \(remedy)")
        default: break
        }
    }

    private func checkDeletion(from existing: ExistingTable) throws {
        guard existing.isEmpty || !existing.cascades else {
            throw ConnectorError(
                "a new copy can delete any row of \(table.name.sql), which a foreign key would pass on to another table; drop that constraint first"
            )
        }
    }

    /// Drops the sink's outdated index, and looks for one that finds a row.
    private mutating func adoptIndex(of existing: ExistingTable) throws {
        let key = Set((shape.key ?? []).map { Optional($0.exact) })
        lacksIndex = shape.key != []
        for index in existing.indexes {
            let names = index.columns.map { $0?.exact }
            if index.name.hasPrefix(SinkTable.indexMark) {
                if table.isCurrent(index) {
                    lacksIndex = false
                } else {
                    setup += table.removal(of: index)
                }
            } else if !key.isEmpty,
                Set(names.prefix(key.count)) == key
                    || index.isSelective && key.isSuperset(of: names)
            {
                lacksIndex = false
            }
        }
        guard !lacksIndex || existing.isOwned || key.isEmpty else { throw table.missingIndex }
    }
}
