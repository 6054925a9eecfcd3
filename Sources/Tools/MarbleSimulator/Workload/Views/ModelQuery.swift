internal import MarbleDB
internal import MarbleRaft

/// The query of a materialized view, over the rows of all its sources. The raw value is the view's plan.
enum ModelQuery: String, CaseIterable {
    /// `SELECT k, a, b WHERE b IS DISTINCT FROM 0`, which has duplicates and nulls.
    case projection
    /// `SELECT k, count(*) AS a, coalesce(sum(b), 0) AS b GROUP BY k`, with the groups in a keyed stage table.
    case totals

    /// The columns that it reads, and those that it returns.
    static let roles: [String] = ["k", "a", "b"]
    static let columns: [ModelColumn] = roles.map {
        ModelColumn($0, $0 == "k" ? .int32 : .int64, isNullable: $0 != "k")
    }

    init(_ view: MaterializedView) { self = Self(rawValue: view.plan) ?? .projection }

    func result(of rows: [ModelRow]) -> [ModelRow] {
        switch self {
        case .projection:
            rows.filter { $0["b"] != 0 }.map { $0.filter { Self.roles.contains($0.key) } }
        case .totals: Self.totals([], inserted: rows, removed: [])
        }
    }

    /// The rows of its sources that a view sees at a time.
    ///
    /// If it reads the clock, its `query` is the time of its creation. Rows enter and leave every 1.5 seconds for the next 12.
    static func visible(_ rows: [ModelRow], to view: MaterializedView, at time: CommitTime?)
        -> [ModelRow]
    {
        guard view.readsClock, let time, let created = Int64(view.query) else { return rows }
        let phase = min((time.microseconds - created) / 1_500_000, 8)
        return rows.filter { !($0["k", default: 0] &+ phase).isMultiple(of: 3) }
    }

    /// Merges changes of the sources into groups.
    static func totals(_ groups: [ModelRow], inserted: [ModelRow], removed: [ModelRow])
        -> [ModelRow]
    {
        var sums: [Int64: SIMD2<Int64>] = [:]
        func add(_ row: ModelRow, count: Int64, weight: Int64) {
            sums[row["k", default: 0], default: .zero] &+=
                SIMD2(count, row["b", default: 0]) &* weight
        }
        for group in groups { add(group, count: group["a", default: 0], weight: 1) }
        for row in inserted { add(row, count: 1, weight: 1) }
        for row in removed { add(row, count: 1, weight: -1) }
        return sums.filter { $0.value != .zero }.sorted { $0.key < $1.key }.map {
            ["k": $0.key, "a": $0.value.x, "b": $0.value.y]
        }
    }
}

extension WorkloadHistory {
    /// Records rows that must equal a view's query over the base tables at one of the indexes.
    mutating func observe(
        _ rows: [ModelRow], of view: MaterializedView, among views: MaterializedViews,
        at indexes: ClosedRange<RaftIndex>, time: CommitTime?,
        by source: String, on node: RaftNodeID
    ) {
        // At an earlier index, the sources may have had other names, or an upstream view another query.
        let view = views[id: view.id] ?? view
        guard views.withUpstream([view]).allSatisfy({ $0.revision ?? 0 <= indexes.lowerBound })
        else { return }
        if view.revision != nil { count("compared \(source) after a change of definitions") }
        count("compared \(source)")
        if view.readsClock { count("compared \(source) with a clock") }
        if !views.sourceViews(of: view).isEmpty { count("compared \(source) on views") }
        observe("the \(source) \(view.id) on node \(node)", at: indexes) { catalog in
            func result(of view: MaterializedView) -> [ModelRow] {
                let input = view.sources.flatMap {
                    views.owner(of: $0.table).map(result) ?? catalog.tables[$0.table]?.rows
                        ?? []
                }
                return ModelQuery(view).result(of: ModelQuery.visible(input, to: view, at: time))
            }
            return rows.mismatch(with: result(of: view))
        }
    }
}
