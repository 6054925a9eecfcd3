internal import MarbleArrow
internal import MarbleStore

/// Merges states in memory, like `StageSQL.merging`, whose query costs several times as much. It also replaces a removed extreme
/// from its reserve.
struct MergedStates {
    /// The keys of groups whose rows one query reads, and the reserves that it computes at the large size.
    typealias Reading = (groups: WeightedBatch, large: [Column])

    private let states: [AggregateState]
    /// The keys of the groups that remain.
    private var keys: WeightedBatch
    private var rowCounts: [Int64] = []
    private var fields: [Column: ArrowField] = [:]
    /// All states but the reserves.
    private var values: [Column: ArrowArray] = [:]
    private var reserves: [Column: [[UInt8]]] = [:]
    /// The groups whose entry in `values` may belong to a removed row.
    private var lost: [Column: [Int]] = [:]
    /// The reserves that would keep more values if those of the change were large.
    private(set) var cutReserves: [Column] = []

    /// Reading groups again costs less than a search, if they have fewer rows than this, each or together.
    private static let searchedRowCountMin: (each: Int64, together: Int64) = (32, 1000)

    /// Nil if a state has another kind or type, or if a sum overflows.
    init?(
        _ states: [AggregateState], of stage: StageSQL, old: WeightedBatch, partial: WeightedBatch
    )
        throws
    {
        let names = ["marble_key"] + stage.keys
        guard let all = try WeightedBatch.union([old, partial]),
            let keys = all.selecting(names, as: names)
        else { return nil }
        (self.states, self.keys) = (states, keys)
        let firsts = DistinctRows.firstPositions(in: [all.columns[0]], rowCount: all.weights.count)
        var places = [AlignedStates.Places](repeating: .init(repeating: -1), count: firsts.count)
        var counts = [Int64](repeating: 0, count: firsts.count)
        let terms: [Int64] = AlignedStates.numbers(of: all.columns[names.count])
        for row in firsts.indices {
            let side = row < old.weights.count ? 0 : all.weights[row] > 0 ? 1 : 2
            places[Int(firsts[row])][side] = row
            counts[Int(firsts[row])] += side == 2 ? -terms[row] : terms[row]
        }
        let kept = firsts.indices.filter {
            firsts[$0] == $0 && (names.count == 1 || counts[$0] > 0)
        }
        try self.keys.keep(kept)
        rowCounts = kept.map { counts[$0] }
        let aligned = AlignedStates(groups: kept.map { places[$0] })
        var extremes: [Column: (rows: [Int], lost: [Int])] = [:]
        for (position, state) in zip(names.count..., states) {
            let (own, column) = (all.columns[position], state.column)
            fields[column] = all.fields[position]
            switch state.merge {
            case .exactSum, .bitSet: values[column] = try aligned.exactSums(own)
            case .unroundedSum:
                let sums = aligned.map(own) { FloatSum(old: $1, new: $2, removed: $3)?.bytes }
                guard !sums.contains(nil) else { return nil }
                values[column] = try ReserveValue.array(of: sums, as: own.type)
            case .quantiles:
                let sketches = aligned.map(own) {
                    QuantileSketch(old: $1, new: $2, removed: $3)?.bytes
                }
                guard !sketches.contains(nil) else { return nil }
                values[column] = try ReserveValue.array(of: sketches, as: own.type)
            case .reserve where own.type == .binary:
                reserves[column] = aligned.map(own) { [rowCounts] in
                    Reserve($1).merging(
                        new: Reserve($2), removed: Reserve($3), rowCount: Int(rowCounts[$0]))
                }
                let areCut = aligned.map(own) { Reserve($1).isCutShort(by: Reserve($3)) }
                if areCut.contains(true) { cutReserves.append(column) }
                continue
            case .min, .max:
                guard ReserveValue.supports(column, in: stage.plan) else { return nil }
                extremes[column] = aligned.extremes(own, isDescending: state.merge == .max)
                fallthrough
            case .argMin, .argMax:
                guard let extreme = extremes[state.extreme ?? column] else { return nil }
                (values[column], lost[column]) = (try own.take(rows: extreme.rows), extreme.lost)
            case .floatSum, .reserve, nil: return nil
            }
            guard values[column] != nil else { return nil }
        }
    }

    /// The groups that need more values in a reserve; nil if recomputing them is cheaper.
    func groups(lacking reserve: AggregateState) throws -> Reading? {
        let groups = exhausted(reserve).filter { rowCounts[$0] >= Self.searchedRowCountMin.each }
        guard groups.reduce(0, { $0 + rowCounts[$1] }) >= Self.searchedRowCountMin.together else {
            return nil
        }
        return try reading(groups, for: [reserve.column])
    }

    /// The groups to which `rows` has given the weight 0. Small ones are read separately if they would use up the budget.
    func recomputedGroups() throws -> [Reading] {
        let groups = Set(lost.values.joined()).sorted()
        guard !groups.isEmpty else { return [] }
        let all = states.filter { $0.merge == .reserve }
        let needed = all.filter { exhausted($0).contains(where: isLarge) }.map(\.column)
        let wanted = (needed + all.map(\.column)).distinct
        let together = try reading(groups, for: wanted)
        guard together.large.count < needed.count else { return [together] }
        let apart = try reading(groups.filter(isLarge), for: wanted)
        guard apart.large.count > together.large.count else { return [together] }
        return try [apart, reading(groups.filter { !isLarge($0) }, for: [])]
    }

    private func isLarge(_ group: Int) -> Bool { rowCounts[group] >= ReserveBudget.rowCountMin }

    private func reading(_ groups: [Int], for reserves: [Column]) throws -> Reading {
        var result = keys
        try result.keep(groups)
        let wanted = groups.contains(where: isLarge) ? reserves : []
        return (result, ReserveBudget.granting(wanted, groupCount: groups.count))
    }

    /// - Parameter found: the result of `StageSQL.refilling`, for all rows up to some value.
    mutating func refill(_ reserve: AggregateState, from found: WeightedBatch) {
        func bytes(_ array: ArrowArray, _ row: Int) -> [UInt8] {
            array.withBytes(at: row) { Array($0) }
        }
        let groups = Dictionary(
            uniqueKeysWithValues: exhausted(reserve).map { (bytes(keys.columns[0], $0), $0) })
        for row in found.weights.indices {
            guard let group = groups[bytes(found.columns[0], row)] else { continue }
            var best = bytes(found.columns[1], row)
            best[0] |= Reserve.truncatedFlag
            reserves[reserve.column]?[group] = best
        }
    }

    private func exhausted(_ reserve: AggregateState) -> [Int] {
        guard let owner = states.first(where: { $0.reserve == reserve.column }),
            let own = reserves[reserve.column]
        else { return [] }
        return lost[owner.column, default: []].filter {
            own[$0].withUnsafeBytes { Reserve($0).isExhausted }
        }
    }

    /// The new rows of the stage. A group that must be recomputed has the weight 0.
    mutating func rows() throws -> WeightedBatch {
        for state in states { try restore(state) }
        var result = keys
        for column in states.map(\.column) {
            guard
                let array = try values[column]
                    ?? ReserveValue.array(of: reserves[column] ?? [], as: .binary)
            else { preconditionFailure("every state has been merged") }
            result.add(array, named: [column], metadata: fields[column]?.metadata ?? [:])
        }
        result.weights = rowCounts.map { _ in 1 }
        for group in lost.values.joined() { result.weights[group] = 0 }
        return result
    }

    /// Replaces a state's lost values with the first entries of its reserve.
    private mutating func restore(_ state: AggregateState) throws {
        guard let own = state.reserve.flatMap({ reserves[$0] }) else { return }
        var (groups, extremes, results): ([Int], [[UInt8]?], [[UInt8]?]) = ([], [], [])
        for group in lost[state.column, default: []] {
            own[group].withUnsafeBytes { bytes in
                guard case let reserve = Reserve(bytes), !reserve.isExhausted else { return }
                groups.append(group)
                extremes.append(reserve.entry.map { Array($0.key) })
                results.append(reserve.entry?.result)
            }
        }
        try replace(state.extreme ?? state.column, in: groups, with: extremes)
        if state.extreme != nil { try replace(state.column, in: groups, with: results) }
    }

    private mutating func replace(_ column: Column, in groups: [Int], with encoded: [[UInt8]?])
        throws
    {
        guard !groups.isEmpty, let old = values[column],
            let new = try ReserveValue.array(of: encoded, as: old.type)
        else { return }
        var rows = Array(0..<old.length)
        for (row, group) in zip(old.length..., groups) { rows[group] = row }
        values[column] = try ArrowArray.concatenate([old, new]).take(rows: rows)
        lost[column]?.removeAll { rows[$0] != $0 }
    }
}
