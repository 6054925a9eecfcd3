internal import MarbleArrow
internal import MarbleConnector

/// Compares a stream's columns with those that the sink has delivered, and with those that its target has.
struct ColumnMigration {
    /// The target after `renames`; nil if it doesn't exist.
    private(set) var table: ExistingTable?
    private(set) var columns: [SinkColumn] = []
    /// The columns that only the target has.
    private(set) var ownColumns: [ExistingTable.Column] = []
    private(set) var renames: [String] = []
    /// Whether the stream's changes may not bring the target's values up to date.
    private(set) var needsSnapshot: Bool = false
    /// Whether the key has the same columns, perhaps under other names.
    private(set) var keepsKey: Bool = false
    private let prefix: String
    private var actions: [String] = []
    /// Each has the value that a row keeps until a merge replaces it.
    private var conversions: [(action: String, value: String)] = []

    /// - Parameter addsMissing: whether it restores a delivered column that was dropped in PostgreSQL.
    init(
        from recorded: SinkRecord.Shape?, to shape: SinkRecord.Shape, fields: [ArrowField],
        in existing: ExistingTable?, named target: RelationName, addsMissing: Bool
    ) throws {
        (table, prefix) = (existing, "ALTER TABLE \(target.sql) ")
        let old = recorded.map { followRenames(from: $0, to: shape) }
        keepsKey = old != nil && old?.key?.map(\.exact) == shape.key?.map(\.exact)
        if !keepsKey { needsSnapshot = true }
        var others = Dictionary(table?.columns.map { ($0.name.exact, $0) } ?? []) { $1 }
        var delivered = Dictionary(old?.columns.map { ($0.name.exact, $0.type) } ?? []) { $1 }
        // A delivered column that both sides have lost may be in the target under its new name.
        var lostTypes = delivered.filter { name, _ in
            others[name] == nil && !fields.contains { $0.name.exact == name }
        }.map(\.value)
        for field in fields {
            let (name, type) = (field.name.identifier, SinkColumn.typeName(of: field))
            let earlier = delivered.removeValue(forKey: field.name.exact)
            guard let found = others.removeValue(forKey: field.name.exact) else {
                guard existing == nil || old != nil && (earlier == nil || addsMissing) else {
                    throw ConnectorError(
                        "\(target.sql) lacks the column \(name); add it as \(type)"
                            + (old == nil ? "" : ", and \(SinkPlan.remedy)"))
                }
                columns.append(try SinkColumn(field, into: nil))
                actions.append("ADD \(name) \(type)")
                continue
            }
            guard !found.isGenerated else {
                throw ConnectorError(
                    "column \(name) of \(target.sql) is generated; make it an ordinary column")
            }
            if earlier == nil, found.hasValues == true,
                lostTypes.firstIndex(of: type).map({ lostTypes.remove(at: $0) }) == nil
            {
                throw ConnectorError(
                    "the source has a new column \(name), which would overwrite the values that \(target.sql) has under that name; rename one of these columns, or \(SinkPlan.remedy)"
                )
            }
            // A column that the sink has created follows the source's type, and another is only checked.
            let follows = earlier != type && earlier == found.typeName
            columns.append(try SinkColumn(field, into: follows ? nil : found))
            if follows {
                let needsValue = !found.isNullable || shape.key?.contains(field.name) == true
                conversions.append(
                    ("ALTER \(name) TYPE \(type)", needsValue ? "\(name)::text::\(type)" : "NULL"))
            }
            if earlier != type { needsSnapshot = true }
        }
        // A missing column may have been renamed.
        if !delivered.isEmpty { needsSnapshot = true }
        let dropped = delivered.keys.compactMap { others.removeValue(forKey: $0) }
        if !actions.isEmpty, let column = dropped.filter(\.hasDependents).map(\.name).min() {
            throw ConnectorError(
                "the source has lost the column \(column.identifier) and gained others, and dropping it from \(target.sql) would drop its indexes, constraints or privileges; rename or drop it in PostgreSQL"
            )
        }
        actions += dropped.map { "DROP \($0.name.identifier)" }
        ownColumns = table?.columns.filter { others[$0.name.exact] != nil } ?? []
    }

    /// The statements that follow `renames`.
    func statements(keepingValues: Bool) -> [String] {
        (actions + conversions.map { "\($0.action) USING \(keepingValues ? $0.value : "NULL")" })
            .map {
                prefix + $0
            }
    }

    /// Returns the earlier shape with the new names. A new name with the position and the type of a vanished one counts as a rename.
    private mutating func followRenames(from old: SinkRecord.Shape, to new: SinkRecord.Shape)
        -> SinkRecord.Shape
    {
        let (oldNames, newNames) = (
            Set(old.columns.map(\.name.exact)), Set(new.columns.map(\.name.exact))
        )
        let pairs = zip(old.columns, new.columns).enumerated().filter {
            $1.0.name.exact != $1.1.name.exact
        }
        guard old.columns.count == new.columns.count,
            pairs.allSatisfy({
                $1.0.type == $1.1.type && !newNames.contains($1.0.name.exact)
                    && !oldNames.contains($1.1.name.exact)
            }), var table
        else { return old }
        var (renamed, stored) = (old, Set(table.columns.map(\.name.exact)))
        for (place, (before, after)) in pairs {
            // The owner may have renamed it already, or may have another column with that name.
            let isPending = stored.contains(before.name.exact)
            guard isPending != stored.contains(after.name.exact) else { continue }
            func new(_ name: String) -> String {
                name.exact == before.name.exact ? after.name : name
            }
            (renamed.columns[place], renamed.key, needsSnapshot) = (
                after, renamed.key?.map(new), true
            )
            guard isPending else { continue }
            renames.append(prefix + "RENAME \(before.name.identifier) TO \(after.name.identifier)")
            stored.insert(after.name.exact)
            for number in table.columns.indices {
                table.columns[number].name = new(table.columns[number].name)
            }
            for number in table.indexes.indices {
                table.indexes[number].columns = table.indexes[number].columns.map { $0.map(new) }
            }
            table.uniqueKeys = table.uniqueKeys.map { $0.map { $0.map(new) } }
        }
        self.table = table
        return renamed
    }
}
