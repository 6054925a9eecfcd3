/// The stage of sessions that a build replaces. Only it tells which of the rows behind the watermark were late.
package struct StoredSessions {
    private let sessions: SessionSQL
    private let table: String
    /// Its sessions that end before this time are closed.
    private let closedMicroseconds: Int64

    /// Nil unless watermarks close the plan's sessions.
    package init?(_ plan: ViewPlan, stageTables: [String], closedMicroseconds: Int64) {
        guard let sessions = plan.closingSessions,
            let number = plan.stages.firstIndex(of: sessions.stage.node)
        else { return nil }
        (self.sessions, table, self.closedMicroseconds) = (
            sessions, stageTables[number], closedMicroseconds
        )
    }

    /// Returns the number of a plan's stage of sessions, and those of its columns that a build reads; nil if it has no such stage.
    package static func layout(in plan: ViewPlan) -> (stageNumber: Int, columns: [String])? {
        guard let sessions = plan.closingSessions,
            let number = plan.stages.firstIndex(of: sessions.stage.node)
        else { return nil }
        let bounds = [sessions.session.start, sessions.session.end]
        return (number, sessions.stage.primaryKey + sessions.stage.keys + bounds)
    }

    /// Those input rows of another stage that are in the stored sessions, or would not be late now. For other sessions, all rows.
    func punctualRows(among input: String, for own: SessionSQL, by sql: OperatorSQL) -> String {
        let (plan, time, gap) = (own.stage.plan, own.session.time, own.session.gap)
        guard let freeze = plan.freeze, matches(own) else { return input }
        let closed = freeze.time(of: "\(closedMicroseconds)", in: plan)
        let keys = zip(sessions.stage.keys, own.stage.keys).enumerated().map { number, key in
            (
                item: "CAST(\(key.0) AS \(plan.type(of: key.1))) AS marble_k\(number)",
                match: "\(key.1) IS NOT DISTINCT FROM marble_k\(number)"
            )
        }
        // Late rows may follow the last row of a closed session.
        let end = sessions.session.end
        let items =
            keys.map(\.item) + [
                "\(sessions.session.start) AS marble_from", "\(end) AS marble_to",
                "CASE WHEN \(end) < \(closed) THEN \(end) - \(gap) ELSE \(end) END AS marble_last",
            ]
        func behind(_ filter: String, _ kind: String, on conditions: [String]) -> String {
            """
            SELECT * FROM (SELECT * FROM (\(input)) WHERE \(time) < \(closed) AND \(filter)) \
            \(kind) JOIN (SELECT \(items.list) FROM \(sql.relation(table))) ON \((keys.map(\.match) + conditions).conjunction)
            """
        }
        return [
            "SELECT * FROM (\(input)) WHERE \(time) >= \(closed)",
            behind("true", "SEMI", on: ["\(time) >= marble_from", "\(time) <= marble_last"]),
            behind(
                "\(time) + \(gap) >= \(closed)", "ANTI",
                on: ["\(time) <= marble_to", "(marble_to < \(closed) OR \(time) >= marble_from)"]),
        ].unionAll
    }

    /// The rows of another stage, with the stored closed sessions in the place of its own. Their rows may be gone, but a row that
    /// would extend one must still be late. They have only their keys and bounds, because they never change again.
    func keepingClosed(in rows: String, for own: SessionSQL, by sql: OperatorSQL) -> String {
        let plan = own.stage.plan
        guard let freeze = plan.freeze, matches(own) else { return rows }
        let closed = freeze.time(of: "\(closedMicroseconds)", in: plan)
        let origins = Dictionary(
            zip(
                own.stage.keys + [own.session.start, own.session.end],
                sessions.stage.keys + [sessions.session.start, sessions.session.end])
        ) { first, _ in first }
        let items = plan[own.stage.node].columns.map { column in
            "\(origins[column].map { "CAST(marble_stored.\($0) AS \(plan.type(of: column)))" } ?? plan.null(like: column)) AS \(column)"
        }
        let stored =
            "SELECT \(items.list) FROM \(sql.relation(table)) AS marble_stored WHERE marble_stored.\(sessions.session.end) < \(closed)"
        return
            "(SELECT \(own.stage.columns.list) FROM \(rows) WHERE \(own.session.end) >= \(closed) UNION ALL SELECT \(own.storedItems.list) FROM (\(stored)))"
    }

    private func matches(_ own: SessionSQL) -> Bool {
        own.session.gap == sessions.session.gap
            && Self.keyOrigins(of: own) == Self.keyOrigins(of: sessions)
    }

    /// The expressions of the keys, in terms of the sources' columns.
    private static func keyOrigins(of sessions: SessionSQL) -> [String] {
        sessions.stage.plan.operators.reversed().reduce(sessions.stage.keys) { keys, own in
            switch own.kind {
            case .project(_, let definitions, _): keys.map { $0.substituting(definitions.byColumn) }
            case .source(_, let names): keys.map { $0.substituting(names.mapValues(\.quotedName)) }
            default: keys
            }
        }
    }
}
