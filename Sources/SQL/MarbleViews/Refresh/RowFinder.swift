/// Writes the query of a lookup. The rows between two joins are stored, so DuckDB knows how few they are, and passes their keys to
/// the next scan.
struct RowFinder {
    let sql: OperatorSQL
    let workspace: any Workspace

    private var ranges: RangeFinder { RangeFinder(sql: sql, workspace: workspace) }

    /// The current rows that have one of some keys.
    ///
    /// - Parameter isExact: otherwise, rows with other keys may be among them. Rows outside the bounds always may.
    func rows(_ lookup: Lookup, keys: ScratchTable, isExact: Bool = false) async throws -> String {
        if let (first, second) = lookup.mapped {
            let values = try await workspace.store(rows(first, keys: keys, isExact: true))
            return try await rows(second, keys: values, isExact: isExact)
        }
        var lookup = lookup.withNulls(in: keys.columnsWithNulls)
        guard !lookup.isOrdered else { return try await ranges.rows(lookup, keys: keys) }
        if let bounds = lookup.bounds {
            lookup.limits.append(
                try await ranges.limit(bounds, of: keys.sql, isFew: keys.rowCount <= 8))
        }
        let found: String
        switch lookup.route {
        case .nothing: return "SELECT * FROM (\(sql.rows(of: lookup.node))) WHERE false"
        case .filter:
            guard let rows = try await fetching(lookup, keys: keys) else {
                return try await filtering(lookup, keys: keys)
            }
            // Only a primary key can leave out some of the keys.
            if lookup.keys.count == 1, sql.later.isEmpty { return rows }
            found = rows
        case .inputs(let lookups):
            var inputs: [String] = []
            for input in lookups { inputs.append(try await rows(input, keys: keys)) }
            found = sql.applying(lookup.node, to: inputs)
        case .join(let join, var first, let second):
            if let limit = try await ranges.limit(ofThreshold: join) { first.limits.append(limit) }
            var sides = [try await rows(first, keys: keys), sql.rows(of: second.node)]
            if !join.keys.isEmpty || second.bounds != nil || second.asOf != nil {
                let stored: ScratchTable = try await workspace.store(sides[0])
                sides = [stored.sql, try await rows(second, keys: stored)]
            }
            if first.node != join.left { sides.reverse() }
            found = sql.joining(sides[0], sides[1], by: join, as: lookup.node)
        }
        return isExact ? OperatorSQL.matching(found, lookup.keys, in: keys.sql) : found
    }

    /// The rows by a table's primary key or index, which needs neither a join nor a scan; nil if the keys don't determine it.
    private func fetching(_ lookup: Lookup, keys: ScratchTable) async throws -> String? {
        guard let node = lookup.table, lookup.limits.isEmpty else { return nil }
        let (table, names) = sql.storage(of: node)
        let direct = lookup.keys.compactMap(lookup.stored).filter { names[$0.expression] != nil }
        guard !direct.isEmpty, !direct.contains(where: \.matchesNulls),
            !lookup.keys.compactMap(lookup.stored).contains(where: lookup.isBucket),
            let values = try keys.rows?.selecting(
                direct.map(\.values), as: direct.compactMap { names[$0.expression] })?.values(),
            let rows = try await workspace.rows(
                withKeys: values, of: table,
                columns: sql.later[table].flatMap { _ in sql.plan.sources[table] }
                    ?? sql.plan[node].columns.compactMap { names[$0] }.distinct)
        else { return nil }
        let source = try await workspace.store(
            WeightedBatch(rows, weight: 1, named: "marble:weight"))
        return sql.projecting(
            OperatorSQL.select(
                sql.storedColumns(of: node), weight: "1", from: sql.undoing(table, in: source.name)),
            of: node, to: lookup.node)
    }

    /// All rows of an operator. Of the input of a dynamic filter, it reads only the range that passes.
    private func rows(of node: Node, keys: ScratchTable) async throws -> String {
        switch sql.plan[node].kind {
        case .project, .union:
            var inputs: [String] = []
            for input in sql.plan[node].inputs {
                inputs.append(try await rows(of: input, keys: keys))
            }
            return sql.applying(node, to: inputs)
        case .join(let join):
            var left = Lookup(plan: sql.plan, node: join.left, keys: [])
            if let limit = try await ranges.limit(ofThreshold: join) { left.limits = [limit] }
            return try await sql.joining(
                rows(left, keys: keys), rows(of: join.right, keys: keys), by: join, as: node)
        default: return sql.rows(of: node)
        }
    }

    private func filtering(_ lookup: Lookup, keys: ScratchTable) async throws -> String {
        guard keys.rowCount > 0 else {
            return OperatorSQL.filtering(sql.rows(of: lookup.node), by: ["false"])
        }
        var rows =
            if let found = try await ranges.rows(limitedBy: lookup) { found } else {
                try await self.rows(of: lookup.node, keys: keys)
            }
        rows = OperatorSQL.filtering(rows, by: lookup.limits.map(\.sql))
        guard !lookup.keys.isEmpty else { return rows }
        for key in lookup.keys where lookup.stored(key).map(lookup.isBucket) == true {
            rows = "SELECT * FROM (\(rows)) WHERE \(try await ranges.buckets(of: key, in: keys))"
        }
        return matching(rows, lookup, keys: keys)
    }

    /// Those of a table's rows that have one of some keys.
    func matching(_ rows: String, _ lookup: Lookup, keys: ScratchTable) -> String {
        let lookup = lookup.withNulls(in: keys.columnsWithNulls)
        // A scan takes a limited number of keys, and none if one of them is null.
        let values: String =
            "SELECT \(keys.isSmall ? "" : "DISTINCT ")\(lookup.keys.map(\.values).distinct.list) FROM \(keys.name)"
        let nullable: [Lookup.Key] = lookup.keys.filter {
            $0.matchesNulls && keys.columnsWithNulls.contains($0.values)
        }
        guard !nullable.isEmpty else {
            return OperatorSQL.matching(rows, lookup.keys, in: values)
        }
        let hasNull: String = nullable.map { "\($0.values) IS NULL" }.disjunction
        return [
            OperatorSQL.matching(rows, lookup.keys, in: "\(values) WHERE NOT (\(hasNull))"),
            OperatorSQL.matching(
                "SELECT * FROM (\(rows)) WHERE \(nullable.map { "(\($0.expression)) IS NULL" }.disjunction)",
                lookup.keys, in: "\(values) WHERE \(hasNull)"),
        ].unionAll
    }
}
