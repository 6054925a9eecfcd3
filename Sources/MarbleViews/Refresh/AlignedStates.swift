internal import MarbleArrow
internal import MarbleStore

/// Puts the stored, new and removed states of each group into one row. A projection then merges them, at half the cost of a grouping.
struct AlignedStates {
    private let stage: StageSQL
    private let states: [AggregateState]

    private static let suffixes: [String] = ["_old", "_new", "_removed"]

    /// Nil unless all states are sums, or extremes of plain types.
    init?(_ states: [AggregateState], of stage: StageSQL) {
        guard states.allSatisfy({ $0.extreme == nil && stage.plan.isPlainlyOrdered($0.column) })
        else { return nil }
        (self.stage, self.states) = (stage, states)
    }

    /// One row for each group, with nulls for the states that it lacks; nil unless the types are alike.
    func rows(old: WeightedBatch, partial: WeightedBatch) throws -> WeightedBatch? {
        let (keys, names) = (["marble_key"] + stage.keys, states.map(\.column))
        guard let all = try WeightedBatch.union([old, partial]),
            var groups = all.selecting(keys, as: keys),
            let values = try all.selecting(names, as: names)?.values()
        else { return nil }
        let count = all.weights.count
        let firsts = DistinctRows.firstPositions(in: [groups.columns[0]], rowCount: count)
        var places = Self.suffixes.map { _ in [Int](repeating: count, count: count) }
        for row in 0..<count {
            places[row < old.weights.count ? 0 : all.weights[row] > 0 ? 1 : 2][Int(firsts[row])] =
                row
        }
        let kept = firsts.indices.filter { firsts[$0] == $0 }
        try groups.keep(kept)
        var null = ArrowRecordBatchBuilder(schema: values.schema)
        for column in names.indices { null.columns[column].append(.null) }
        let padded = try ArrowRecordBatch.concatenate([values, null.makeBatch()])
        for (suffix, rows) in zip(Self.suffixes, places) {
            for (field, column) in try zip(
                values.schema.fields, padded.take(rows: kept.map { rows[$0] }).columns)
            {
                groups.add(column, named: [field.name + suffix], metadata: field.metadata)
            }
        }
        return groups
    }

    /// The result of `StageSQL.merging`, from such rows.
    func merging(_ rows: String) -> String {
        var (merged, losses): ([String], [String]) = ([], [])
        for state in states {
            let names = Self.suffixes.map { state.column + $0 }
            let (old, new, removed) = (names[0], names[1], names[2])
            switch state.merge {
            case .exactSum:
                let (old, new, removed) = (
                    "coalesce(\(old), 0)", "coalesce(\(new), 0)", "coalesce(\(removed), 0)"
                )
                let sum = "\(old) - \(removed) + \(new)"
                // In this order, no step overflows unless the result does. Counts are far from that.
                merged.append(
                    stage.plan.type(of: state.column) == "BIGINT"
                        ? sum
                        : "CASE WHEN (\(new) < 0) = (\(removed) < 0) THEN \(old) + (\(new) - \(removed)) ELSE \(sum) END"
                )
            case .floatSum:
                merged.append("coalesce(\(old) + \(new), \(old), \(new))")
                losses.append("\(removed) IS NOT NULL")
            case .min, .max:
                // Of equal values such as 0.0 and −0.0, the new one certainly exists.
                let sign = state.merge == .min ? "<=" : ">="
                merged.append(
                    "CASE WHEN \(new) \(sign) \(old) THEN \(new) ELSE coalesce(\(old), \(new)) END")
                losses.append("\(removed) \(sign) \(old) AND (\(new) \(sign) \(old)) IS NOT TRUE")
            case .argMin, .argMax, nil: preconditionFailure("only sums and extremes are aligned")
            }
        }
        return OperatorSQL.select(
            ["marble_key"] + stage.keys
                + zip(merged, states).map {
                    "CAST(\($0) AS \(stage.plan.type(of: $1.column))) AS \($1.column)"
                },
            weight: "(\(losses.disjunction)) IS NOT TRUE", from: rows)
            + (stage.keys.isEmpty ? "" : " WHERE \(merged[0]) > 0")
    }
}
