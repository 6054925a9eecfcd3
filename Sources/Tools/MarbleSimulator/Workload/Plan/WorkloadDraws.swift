internal import MarbleEnvironment

/// Draws the definitions, rows and conditions of one action. Values come from small ranges, so that requests collide.
struct WorkloadDraws {
    let features: [WorkloadPlan.Feature]
    private var random: SplitMix64

    init(seed: UInt64, features: [WorkloadPlan.Feature]) {
        (random, self.features) = (SplitMix64(seed: seed), features)
    }

    mutating func pick<Value>(_ choices: [Value]) -> Value { random.pick(choices) }

    mutating func pickIfAny<Value>(_ choices: [Value]) -> Value? {
        choices.isEmpty ? nil : pick(choices)
    }

    mutating func oneIn(_ count: UInt64) -> Bool { random.chance(1, in: count) }

    mutating func number(below limit: UInt64) -> Int64 { Int64(random.next(below: limit)) }

    mutating func fork() -> WorkloadDraws { WorkloadDraws(seed: random.next(), features: features) }

    /// Mostly true if the run has the feature.
    mutating func uses(_ feature: WorkloadPlan.Feature) -> Bool {
        features.contains(feature) && !oneIn(4)
    }

    mutating func defaultValue() -> ModelDefault? { pick([nil, .two, .five, .length]) }

    mutating func keptChangesSeconds() -> Int64 { pick([1, 86_400, 86_400]) }

    /// - Parameter id: makes the names of its indexes unique.
    mutating func definition(id: Int) -> ModelDefinition {
        var table = ModelDefinition(
            columns: ModelRow.keyRoles.map { ModelColumn($0, isNullable: false) })
        for name in ["a", "b", "c"] {
            table.columns.append(
                ModelColumn(
                    name, isNullable: name != "c" || !uses(.notNull),
                    default: uses(.defaults) ? defaultValue() : nil))
        }
        table.columns.append(ModelColumn("u"))
        table.hasRetention = uses(.retention)
        table.hasWatermark = uses(.watermarks)
        if table.hasRetention || table.hasWatermark || uses(.times) {
            table.columns.append(ModelColumn("t", .time, default: pick([nil, .now])))
        }
        if uses(.untypedColumns) { table.columns.append(ModelColumn("n", .null)) }
        table.isKeyed = uses(.keys) || !uses(.noKeys)
        table.isPartitioned = uses(.partitions)
        table.checks = ModelCheck.allCases.filter { _ in uses(.checks) && !oneIn(3) }
        if uses(.unique), table.isKeyed || !table.isPartitioned {
            table.uniqueNames = ["unique\(id)"]
        }
        if uses(.indexes) { table.indexNames = ["index\(id)"] }
        if uses(.keptChanges) { table.keptChangesSeconds = keptChangesSeconds() }
        table.addsColumns = uses(.addedColumns)
        table.hasVersions = table.isKeyed && uses(.versions)
        // A table without options is created by another command, and may get them later.
        if oneIn(8) {
            return ModelDefinition(
                columns: table.columns, isKeyed: table.isKeyed, isPartitioned: table.isPartitioned)
        }
        return table
    }

    mutating func operation(on table: ModelDefinition) -> ModelBatch.Operation {
        if table.isKeyed, uses(.narrowMerges) { return .merge }
        return pick(
            table.isKeyed
                ? [.upsert, .upsert, .upsert, .merge, .merge, .insert, .delete]
                : [.upsert, .insert])
    }

    /// The columns of a write, as its client declares them.
    mutating func columns(of table: ModelDefinition, for operation: ModelBatch.Operation)
        -> [ModelColumn]
    {
        let typed: [ModelColumn] = table.columns.filter { $0.kind != .null }
        let kept: ModelColumn? = pickIfAny(typed.filter { !$0.isKey })
        let isComplete: Bool = operation != .merge && oneIn(3)
        let isNarrow: Bool = operation == .merge && uses(.narrowMerges)
        return typed.filter { column in
            guard !column.isKey, operation != .delete else { return column.isKey }
            return isComplete || column == kept || column.isRequired && operation != .merge
                || !isNarrow && !oneIn(3)
        }.map { ModelColumn($0.name, $0.kind, isNullable: !$0.isKey) }
    }

    /// Few batches violate a check, or few streams would live to see an `ALTER`.
    mutating func batch(
        _ operation: ModelBatch.Operation, _ columns: [ModelColumn], for table: ModelDefinition,
        mayBeLarge: Bool = false
    ) -> ModelBatch {
        let isLarge: Bool =
            mayBeLarge && features.contains(.smallEntries) && oneIn(table.isKeyed ? 8 : 24)
        let isCareless: Bool = !isLarge && oneIn(8)
        var keys: [Int64] = Array(
            0..<(isLarge ? 72 : operation == .insert ? 40 : uses(.narrowMerges) ? 4 : 20))
        let rows: [ModelRow] = (0..<(isLarge ? 64 : pick([1, 2, 3, 4]))).map { _ in
            let key: Int64 = keys.remove(at: Int(number(below: UInt64(keys.count))))
            // Partition keys that are closer may share a shard.
            var row: ModelRow = ["k": key % 4 * 8, "id": key / 4]
            for column in columns where !column.isKey {
                if isCareless, oneIn(4) { continue }
                row[column.role] =
                    switch column.role {
                    case "t": pick([nil, ModelRow.past, ModelRow.time(ofStep: 0)])
                    case "u":
                        !isLarge && oneIn(4)
                            ? number(below: 6) : table.isKeyed && !isLarge ? key / 4 : nil
                    default: number(below: isCareless ? 9 : 8)
                    }
            }
            return row
        }
        return ModelBatch(operation: operation, columns: columns, rows: rows)
    }

    /// A lookup by the key, a unique value or an indexed value, or a range.
    mutating func filter(on table: ModelDefinition) -> ModelFilter {
        if table.hasRetention, uses(.competingWorkers) || oneIn(3) { return .expiring }
        let (k, value): (Int64, Int64) = (number(below: 4) * 8, number(below: 5))
        let choices: [[String: ClosedRange<Int64>]] = [
            ["k": k...k, "id": value...value], ["k": k...k, "u": value...value],
            ["a": value...value],
            ["k": k...k], ["id": value...value + 1], ["id": 0...value], ["a": value...value + 3],
        ]
        return ModelFilter(ranges: pick(choices).filter { table[$0.key] != nil })
    }
}
