internal import MarbleArrow

/// Finds the changes of a stream that are late for its sessions, by a `SessionSweep` of each key that has rows behind the watermark.
struct SessionJudge {
    let sessions: SessionSQL
    let sql: OperatorSQL
    let workspace: any Workspace
    /// How long after its end a session closes, in microseconds.
    let delay: Int64

    /// These names are beyond those that a plan generates.
    private static let (label, index, watermark): (Column, Column, Column) = (
        "marble_c900000020", "marble_c900000021", "marble_c900000022"
    )

    /// The changes that count and the late ones, as items of `FROM`, and the commit at which the judgment ends.
    func judge(_ changes: String) async throws -> (accepted: String, late: String, cut: WindowCut?)
    {
        let (label, index, watermark) = (Self.label, Self.index, Self.watermark)
        let numbered = try await workspace.store(
            "SELECT row_number() OVER () AS \(label), * FROM \(changes)")
        let rows = try await workspace.store(input(of: numbered.name))
        let (time, session) = ("epoch_us(\(sessions.session.time))", sessions.session)
        let isBehind = "\(time) < \(watermark)"
        let keys = "SELECT DISTINCT marble_key FROM \(rows.name) WHERE \(isBehind)"
        let stored = try await workspace.rows(
            inRanges: workspace.store(
                OperatorSQL.select(
                    [
                        "marble_key", "\(OrderedSQL.start) AS marble_from",
                        "\(OrderedSQL.end) AS marble_to",
                    ], weight: "1", from: "(\(keys))")),
            of: sql.table(of: sessions.stage.node), before: 0, after: 0)
        let grouped = """
            SELECT marble_key, \(index) AS i, min(\(time)) AS low, max(\(time)) AS high, min(\(watermark)) AS w, sum(marble_w) AS balance, \
            min(marble_w) AS least, min(\(label)) AS label FROM \(rows.name) SEMI JOIN (\(keys)) USING (marble_key) GROUP BY marble_key, i, \
            \(session.cell), CASE WHEN \(isBehind) OR marble_w < 0 THEN \(time) END \
            UNION ALL SELECT marble_key, 0, epoch_us(\(session.start)), epoch_us(\(session.end)), 0, 0, 0, 0 FROM \(stored.name)
            """
        let texts = try await workspace.texts(
            of:
                "SELECT CAST(COLUMNS(*) AS VARCHAR) FROM (SELECT dense_rank() OVER (ORDER BY marble_key) AS k, * EXCLUDE (marble_key) FROM (\(grouped)))"
        )
        let sweeps = Dictionary(grouping: texts.map { $0.map { Int64($0 ?? "") ?? 0 } }) { $0[0] }
            .values.map(sweep)
        var cut = sweeps.compactMap(\.cut).min { $0.index < $1.index }
        let late = sweeps.flatMap(\.late).filter { $0.index < cut?.index ?? .max }.map(\.label)
        cut?.watermark += delay
        let labels = try await workspace.store(
            WeightedBatch(
                ArrowRecordBatch(
                    schema: ArrowSchema([ArrowField(label, .int64)]), columns: [ArrowArray(late)]),
                weight: 1))
        let lateLabels = """
            (SELECT \(label) FROM \(rows.name) SEMI JOIN (SELECT * FROM \(rows.name) SEMI JOIN \(labels.name) USING (\(label))) \
            USING (marble_key, \(index), \(session.time)))
            """
        func selecting(_ kind: String) -> String {
            "(SELECT * EXCLUDE (\(label)) FROM \(numbered.name) \(kind) JOIN \(lateLabels) USING (\(label)))"
        }
        return (selecting("ANTI"), selecting("SEMI"), cut)
    }

    /// - Parameter rows: the key's number, an index, two times, the watermark, the balance, the lowest weight and the label.
    private func sweep(_ rows: [[Int64]]) -> SessionSweep {
        SessionSweep(
            gap: sessions.session.gapMicroseconds,
            stored: rows.filter { $0[1] == 0 }.map { $0[2]...$0[3] },
            changes: rows.filter { $0[1] > 0 }.sorted { $0[1] < $1[1] }.map {
                SessionSweep.Change(
                    index: UInt64($0[1]), watermark: $0[4], times: $0[2]...$0[3],
                    balance: Int($0[5]), hasRemovals: $0[6] < 0, label: $0[7])
            })
    }

    /// The keys and times that some numbered changes have in the input of the sessions.
    private func input(of changes: String) -> String {
        var plan = sql.plan
        let (lookup, added) = (
            Lookup(inputOf: sessions.stage.node, in: plan),
            [Self.label, Self.index, Self.watermark]
        )
        guard let source = lookup.table else {
            preconditionFailure("closing sessions read one table")
        }
        let items =
            sql.storedColumns(of: source) + [
                Self.label, "\"marble:index\" AS \(Self.index)",
                "epoch_us(\"marble:time\") - \(delay) AS \(Self.watermark)",
            ]
        for node in source...lookup.node { plan.operators[node].columns += added }
        let rows = OperatorSQL(plan, view: sql.view, stageTables: [], relations: [:]).projecting(
            OperatorSQL.select(items, weight: "\"marble:weight\"", from: changes), of: source,
            to: lookup.node)
        return OperatorSQL.select(
            [sessions.stage.key, sessions.session.time] + added, from: "(\(rows))")
    }
}
