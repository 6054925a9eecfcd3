internal import MarbleJSON
internal import MarbleQuery

/// Plans the subquery that stands for `SESSION(…)`, whose shape `WindowMarks` describes.
struct SessionPlanner {
    /// The rows of the table function, with `window_start` and `window_end` as their last columns.
    let relation: Relation
    /// The rows before they are joined with their sessions.
    let input: Node
    let keys: [Column]
    /// Its `start` and `end` are columns of `relation`.
    let session: Session

    /// Nil for any other subquery.
    init?(_ subquery: Syntax, in query: QueryPlanner) async throws {
        guard let numbered = subquery.child("from_table"), case let alias = numbered.text("alias"),
            alias.hasPrefix(WindowMarks.sessionAlias),
            let gap = Int64(alias.dropFirst(WindowMarks.sessionAlias.count)), gap > 0,
            let marked = numbered.query.child("from_table")?.query.child("from_table"),
            query.functions.usesVersion3
        else { return nil }
        let builder = query.builder
        var planner = query
        planner.correlation = nil
        let rows = try await planner.plan(marked.query)
        guard query.correlation?.domain == nil,
            let first = rows.names.lastIndex(of: WindowMarks.sessionTime)
        else { return nil }
        var node = rows.node
        let own = rows.columns.distinct
        let renamed = Dictionary(uniqueKeysWithValues: zip(own, try builder.rename(own, of: &node)))
        let columns = rows.columns.compactMap { renamed[$0] }
        (input, keys) = (node, Array(columns[(first + 1)...]).distinct)
        let grouped = try await builder.session(of: columns[first], gapMicroseconds: gap)
        try builder.group(&node, by: keys, session: grouped)
        let right = try builder.rename(keys + [grouped.start, grouped.end], of: &node)
        session = Session(
            time: grouped.time, gapMicroseconds: gap, start: right[keys.count],
            end: right[keys.count + 1])
        let range = try await builder.binder.parse(
            expression: "\(session.time) >= \(session.start) AND \(session.time) < \(session.end)")
        node = try await query.joins.inner(
            [input, node],
            on: zip(keys, right).map { .equal($0, $1, matchesNulls: true) }
                + builder.conjuncts(range.conjuncts))
        let (bounds, names) = ([session.start, session.end], ["window_start", "window_end"])
        let areFirst = subquery.list("select_list").first?.category != "STAR"
        relation = Relation(
            node: node, columns: areFirst ? bounds + columns[..<first] : columns[..<first] + bounds,
            names: areFirst ? names + rows.names[..<first] : rows.names[..<first] + names)
    }

    /// Whether the groups of some keys are exactly the sessions, so that an aggregate needs no join.
    func isGrouped(by given: [Column], calls: [Syntax]) -> Bool {
        let bounds: Set<Column> = [session.start, session.end]
        return Set(given).subtracting(bounds) == Set(keys) && !bounds.isDisjoint(with: given)
            && calls.allSatisfy {
                bounds.isDisjoint(with: $0.references) && !$0.contains("SUBQUERY")
            }
    }
}

extension PlanBuilder {
    /// A session with new columns for its start and end.
    func session(of time: Column, gapMicroseconds gap: Int64) async throws -> Session {
        var session = Session(time: time, gapMicroseconds: gap, start: "", end: "")
        let columns = try await newColumns(for: session.states.map(\.call))
        (session.start, session.end) = (columns[0], columns[1])
        return session
    }
}
