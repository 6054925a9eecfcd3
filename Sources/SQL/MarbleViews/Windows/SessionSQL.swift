/// Writes the queries for the stage of a `Session`.
struct SessionSQL {
    let stage: StageSQL
    let session: Session
    let states: [AggregateState]

    private var plan: ViewPlan { stage.plan }
    private var keys: [Column] { stage.keys }

    /// Nil for any other operator.
    init?(_ node: Node, in plan: ViewPlan) {
        guard let session = plan[node].session, case .aggregate(_, _, let states) = plan[node].kind
        else { return nil }
        (stage, self.session, self.states) = (StageSQL(plan: plan, node: node), session, states)
    }

    private func order(of time: String) -> String {
        [OrderTerm("CAST(\(time) AS \(plan.type(of: session.start)))")].sortKey
    }

    /// The table's rows for all rows of some sessions.
    func computing(from input: String) -> String {
        guard states.areRecomputed else {
            return merging(cells(of: input, hasRemovals: false), weight: "1")
        }
        let rows = numbering(input, start: session.time, end: "\(session.time) + \(session.gap)")
        return keyed(states.map { "\($0.call) AS \($0.column)" }, weight: "1", of: rows)
    }

    /// The states of the new and of the removed rows of each `Session.cell`. Hashing reduces the rows before they are sorted.
    func cells(of change: String, hasRemovals: Bool) -> String {
        let items = states.map {
            "\($0.merge == nil ? plan.null(like: $0.column) : $0.call) AS \($0.column)"
        }
        return OperatorSQL.select(
            keys + items, weight: hasRemovals ? "marble_w" : "1", from: "(\(change))")
            + (keys + [session.cell] + (hasRemovals ? ["marble_w"] : [])).clause("GROUP BY")
    }

    /// The ranges of the sessions that begin within some cells, for `Workspace.rows(inRanges:)`.
    func ranges(of cells: String) -> String {
        OperatorSQL.select(
            [
                stage.key, "\(order(of: session.start)) AS marble_from",
                "\(order(of: session.end)) || \(OrderedSQL.end) AS marble_to",
            ],
            weight: "1", from: "(\(cells))")
    }

    /// The sessions that some cells form with stored ones. A session that must be recomputed has the weight 0.
    func merging(_ cells: ScratchTable, with stored: ScratchTable) -> String {
        let columns = plan[stage.node].columns
        let pieces = [
            OperatorSQL.select(columns, from: cells.name),
            OperatorSQL.select(columns, weight: "2", from: stored.name),
        ]
        return merging(
            pieces.unionAll,
            weight: states.areRecomputed
                ? "min(marble_w) = 2" : cells.removedCount > 0 ? "min(marble_w) > 0" : "1")
    }

    private func merging(_ pieces: String, weight: String) -> String {
        keyed(
            states.map(stage.combining), weight: weight,
            of: numbering(pieces, start: session.start, end: session.end))
    }

    /// Those of some input rows that are within some sessions.
    func rows(_ input: String, within sessions: String, isAnti: Bool = false) -> String {
        let names = keys.indices.map { "marble_k\($0)" }
        let items =
            zip(keys, names).map { "\($0) AS \($1)" } + [
                "\(session.start) AS marble_from", "\(session.end) AS marble_to",
            ]
        let conditions =
            zip(keys, names).map { "\($0) IS NOT DISTINCT FROM \($1)" }
            + ["\(session.time) >= marble_from", "\(session.time) < marble_to"]
        return
            "SELECT * FROM (\(input)) \(isAnti ? "ANTI" : "SEMI") JOIN (SELECT \(items.list) FROM \(sessions)) ON \(conditions.conjunction)"
    }

    /// Adds `marble_session`, which is equal for the ranges of a key that overlap or touch.
    private func numbering(_ rows: String, start: String, end: String) -> String {
        let window = "\(keys.clause("PARTITION BY")) ORDER BY \(start)"
        let begins =
            "\(start) > max(\(end)) OVER (\(window) ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING)"
        return
            "SELECT *, count(CASE WHEN marble_begins THEN 1 END) OVER (\(window)) AS marble_session FROM (SELECT *, \(begins) AS marble_begins FROM (\(rows)))"
    }

    /// Groups numbered rows, and adds the table's primary key.
    private func keyed(_ items: [String], weight: String, of rows: String) -> String {
        let groups =
            "SELECT \((keys + items + ["\(weight) AS marble_kept"]).list) FROM (\(rows))"
            + (keys + ["marble_session"]).clause("GROUP BY")
        return OperatorSQL.select(storedItems, weight: "marble_kept", from: "(\(groups))")
    }

    /// The select list that adds the table's primary key to the operator's columns.
    var storedItems: [String] {
        [
            stage.key, "\(order(of: session.start)) AS marble_order",
            "CAST(0 AS BIGINT) AS marble_row",
        ] + plan[stage.node].columns
    }
}
