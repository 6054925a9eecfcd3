internal import MarbleArrow
internal import MarbleStore

/// Merges counts, sums and extremes in memory, with the result of `StageSQL.merging`. A query would cost several times as much.
struct MergedStates {
    /// The positions of a group's stored, new and removed states; -1 for those that it lacks.
    private typealias Places = SIMD3<Int>

    private var groups: [Places] = []
    /// Whether each group must be recomputed.
    private var losses: [Bool] = []
    /// The last sums that were merged.
    private var sums: [Int128] = []

    /// Nil if a state has another kind or type, or if a sum overflows.
    static func rows(
        _ states: [AggregateState], of stage: StageSQL, old: WeightedBatch, partial: WeightedBatch
    ) throws -> WeightedBatch? {
        let keys = ["marble_key"] + stage.keys
        guard states.allSatisfy({ $0.extreme == nil && stage.plan.isPlainlyOrdered($0.column) }),
            let all = try WeightedBatch.union([old, partial]),
            var result = all.selecting(keys, as: keys)
        else { return nil }
        let firsts = DistinctRows.firstPositions(in: [all.columns[0]], rowCount: all.weights.count)
        var places = [Places](repeating: Places(repeating: -1), count: firsts.count)
        for row in firsts.indices {
            let side = row < old.weights.count ? 0 : all.weights[row] > 0 ? 1 : 2
            places[Int(firsts[row])][side] = row
        }
        let kept = firsts.indices.filter { firsts[$0] == $0 }
        try result.keep(kept)
        var merged = MergedStates(groups: kept.map { places[$0] }, losses: kept.map { _ in false })
        var remaining: [Int]?
        for (position, state) in zip(keys.count..., states) {
            guard let values = try merged.merge(all.columns[position], by: state.merge) else {
                return nil
            }
            result.add(values, named: [state.column], metadata: all.fields[position].metadata)
            remaining = remaining ?? kept.indices.filter { keys.count == 1 || merged.sums[$0] > 0 }
        }
        result.weights = merged.losses.map { $0 ? 0 : 1 }
        try result.keep(remaining ?? [])
        return result
    }

    private mutating func merge(_ values: ArrowArray, by merge: AggregateState.Merge?) throws
        -> ArrowArray?
    {
        switch (merge, values.type) {
        case (.exactSum, .int64): return try sum(values, as: Int64.self, limit: .max)
        case (.exactSum, .decimal128(38, _)):
            return try sum(
                values, as: Int128.self, limit: 99_999_999_999_999_999_999_999_999_999_999_999_999)
        case (.min, _), (.max, _):
            guard let isLess = Self.order(of: values) else { return nil }
            return try extreme(values, by: merge == .min ? isLess : { isLess($1, $0) })
        default: return nil
        }
    }

    private mutating func sum<Number: FixedWidthInteger & BitwiseCopyable>(
        _ values: ArrowArray, as _: Number.Type, limit: Number
    ) throws -> ArrowArray? {
        let numbers: [Number] = Self.numbers(of: values)
        func term(_ row: Int) -> Number { row < 0 || values.isNull(row) ? 0 : numbers[row] }
        var results: [Number] = []
        for group in groups {
            let rest = term(group[0]).subtractingReportingOverflow(term(group[2]))
            let (sum, overflows) = rest.partialValue.addingReportingOverflow(term(group[1]))
            guard !rest.overflow, !overflows, sum.magnitude <= limit.magnitude else { return nil }
            results.append(sum)
        }
        sums = results.map { Int128($0) }
        return try ArrowArray(
            type: values.type, length: results.count, validity: nil,
            buffers: [results.withUnsafeBytes { ArrowBuffer(copying: $0) }], validation: .structure)
    }

    private mutating func extreme(_ values: ArrowArray, by precedes: (Int, Int) -> Bool) throws
        -> ArrowArray
    {
        func has(_ row: Int) -> Bool { row >= 0 && !values.isNull(row) }
        var rows: [Int] = []
        for (number, group) in groups.enumerated() {
            let (old, new, removed) = (group[0], group[1], group[2])
            // Of equal values such as 0.0 and −0.0, the new one certainly exists.
            let isNew = has(new) && !(has(old) && precedes(old, new))
            rows.append(isNew ? new : old >= 0 ? old : group.max())
            if !isNew, has(old), has(removed), !precedes(old, removed) { losses[number] = true }
        }
        return try values.take(rows: rows)
    }

    /// Compares two rows as DuckDB does.
    private static func order(of values: ArrowArray) -> ((Int, Int) -> Bool)? {
        func order<Number: Comparable & BitwiseCopyable>(_: Number.Type) -> (Int, Int) -> Bool {
            let numbers: [Number] = numbers(of: values)
            // NaN, which differs from itself, is the greatest number.
            return {
                numbers[$0] == numbers[$0]
                    && (numbers[$0] < numbers[$1] || numbers[$1] != numbers[$1])
            }
        }
        switch values.type {
        case .int32, .date32: return order(Int32.self)
        case .int64, .timestamp: return order(Int64.self)
        case .decimal128: return order(Int128.self)
        case .float64: return order(Double.self)
        case .utf8:
            return { row, other in
                values.withBytes(at: row) { bytes in
                    values.withBytes(at: other) { bytes.lexicographicallyPrecedes($0) }
                }
            }
        default: return nil
        }
    }

    private static func numbers<Number: BitwiseCopyable>(of array: ArrowArray) -> [Number] {
        array.values.withUnsafeBytes { bytes in
            (array.offset..<array.offset + array.length).map {
                bytes.loadUnaligned(fromByteOffset: $0 * MemoryLayout<Number>.size, as: Number.self)
            }
        }
    }
}
