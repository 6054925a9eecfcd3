internal import MarbleArrow
internal import MarbleDB
internal import MarbleRaft

/// Draws and sends one change of a table's definition.
struct AlterClient {
    let context: WorkloadContext
    let node: SimulatedCluster.Node
    let table: KnownTable

    private var definition: ModelDefinition { table.definition }

    /// Does nothing if the table has no suitable column.
    func perform(_ kind: WorkloadPlan.AlterKind, _ draws: inout WorkloadDraws) async {
        switch kind {
        case .addColumn:
            guard definition.columns.count < 10 else { return }
            let column: ModelColumn =
                definition["t"] == nil
                ? ModelColumn("t", .time, default: .now)
                : ModelColumn("x\(context.makeID())", default: draws.defaultValue())
            await setColumns(definition.columns + [column])
        case .dropColumn:
            guard
                let column = draws.pickIfAny(
                    definition.columns.filter {
                        $0.role.hasPrefix("x") || ["t", "n"].contains($0.role)
                    })
            else { return }
            await setColumns(definition.columns.filter { $0 != column })
        case .renameColumn:
            await change(
                draws.pick(draws.oneIn(2) ? ModelRow.keyRoles : definition.columns.map(\.role))
            ) { $0.name = "\($0.role)_\(context.makeID())" }
        case .setDefault:
            await change(draws.pick(["a", "b", "c"])) { $0.defaultValue = draws.defaultValue() }
        case .nullability: await change("c") { $0.isNullable.toggle() }
        case .columnType: await change("c") { $0.kind = $0.kind == .int32 ? .int64 : .int32 }
        case .partition:
            await send(
                .partition(table: table.name, by: definition.partitionKey),
                .partition(isKeyed: definition.isKeyed))
        case .index, .unique:
            if let name = draws.pickIfAny(definition.indexNames.sorted()), draws.oneIn(2) {
                return await changeIndex(.dropIndex, name, on: [])
            }
            if draws.uses(.generatedKeys),
                let name = definition.uniqueNames.subtracting(definition.indexNames).min()
            {
                return await changeIndex(.dropConstraint, name, on: [])
            }
            guard kind == .index ? definition.indexNames.count < 2 : definition.uniqueNames.isEmpty
            else { return }
            await changeIndex(
                kind == .index ? .addIndex : draws.pick([.addUnique, .addUniqueIndex]),
                "index\(context.makeID())", on: kind == .index ? ["a"] : ["k", "u"])
        case .retention:
            guard let column = definition["t"] else { return }
            let options: [(String, String?)] =
                definition.hasRetention
                ? [("retention", nil)]
                : [("retention", ModelDefinition.retention), ("retention_column", column.name)]
            await send(.options(table: table.name, options), .retention(!definition.hasRetention))
        case .keepChanges:
            let seconds: Int64? = draws.oneIn(3) ? nil : draws.keptChangesSeconds()
            await send(
                .options(table: table.name, [("keep_changes", seconds.map { "\($0) seconds" })]),
                .keepChanges(seconds: seconds))
        case .versions:
            guard let column = definition["b"] else { return }
            await send(
                .options(
                    table: table.name,
                    [("version_column", definition.hasVersions ? nil : column.name)]),
                .versions(!definition.hasVersions))
        case .watermark:
            guard let column = definition["t"] else { return }
            let options = ModelDefinition.watermarkOptions(on: column.name).map {
                ($0.name, definition.hasWatermark ? nil : $0.value)
            }
            await send(.options(table: table.name, options), .watermark(!definition.hasWatermark))
        case .addsColumns:
            await send(
                .options(table: table.name, [("add_columns", "\(!definition.addsColumns)")]),
                .addsColumns(!definition.addsColumns))
        }
    }

    private func changeIndex(_ kind: IndexChange.Kind, _ name: String, on roles: [String]) async {
        guard roles.allSatisfy({ definition[$0] != nil }) else { return }
        await send(
            .index(
                table: table.name,
                IndexChange(kind, TableIndex(name: name, columns: definition.names(roles)))),
            .index(kind, name: name))
    }

    private func change(_ role: String, _ body: (inout ModelColumn) -> Void) async {
        var columns: [ModelColumn] = definition.columns
        guard let position = columns.firstIndex(where: { $0.role == role }) else { return }
        body(&columns[position])
        if columns != definition.columns { await setColumns(columns) }
    }

    private func setColumns(_ columns: [ModelColumn]) async {
        let added: [ModelColumn] = columns.filter { definition[$0.role] == nil }
        let filler: ModelRow = added.reduce(into: [:]) {
            $0[$1.role] = $1.defaultValue?.value(inStep: context.history.step)
        }
        let formerNames: [String: String] = columns.reduce(into: [:]) {
            $0[$1.name] = definition[$1.role]?.name
        }
        await send(
            .alter(
                table: table.name,
                schema: ArrowSchema(columns.map(\.field), metadata: table.outline.schema.metadata),
                renamed: formerNames.filter { $0 != $1 },
                defaults: filler.isEmpty ? nil : ArrowRecordBatch([filler], columns: added),
                writeID: table.outline.id),
            .columns(
                columns, filler: filler,
                context.history.claim(.reads([], nil), on: table.name, at: table.index)))
    }

    private func send(_ change: CatalogChange, _ meaning: AlterRequest.Change) async {
        await context.apply(
            change, meaning: AlterRequest(table: table.name, knownAt: table.index, change: meaning),
            on: node)
    }
}
