internal import MarbleArrow

/// Asks a refresh to search for the rows that it skips because rows age (`docs/internals/sinks.md`).
package struct AgingWatch: Codable, Sendable {
    /// When the view last had the rows of its query, in microseconds since 1970.
    let sinceMicroseconds: Int64
    /// For the sources that rows may leave as time passes: the columns that identify a row.
    let agingSources: [String: [String]]
    /// Without a key, a new row can equal one that ages out.
    let hasKey: Bool

    package init(sinceMicroseconds: Int64, agingSources: [String: [String]], hasKey: Bool) {
        (self.sinceMicroseconds, self.agingSources) = (sinceMicroseconds, agingSources)
        self.hasKey = hasKey
    }
}

/// Carries out an `AgingWatch`, after the `DeltaRun` and before the view is written.
struct AgingRun {
    let sql: OperatorSQL
    let workspace: any Workspace
    let watch: AgingWatch

    private var plan: ViewPlan { sql.plan }

    func findsRows(after run: inout DeltaRun) async throws -> Bool {
        for (table, key) in watch.agingSources {
            if try await hasPassingRows(in: table, key: key) { return true }
        }
        guard plan.readsClock else { return false }
        let earlier = try await sqlAtOldTime()
        var probes: [AgingProbe] = []
        for node in plan.operators.indices {
            guard let probe = AgingProbe(node, old: earlier, new: sql, in: workspace) else {
                continue
            }
            if try await probe.findsRows(in: run.stored(probe.join.left), after: probes) {
                return true
            }
            probes.append(probe)
        }
        guard !watch.hasKey, let change = changeWithoutAging(in: run) else { return false }
        let count = try await workspace.texts(
            of:
                "SELECT CAST(count(*) AS VARCHAR) FROM (\(sql.net(change, columns: plan[plan.root].columns))) WHERE marble_w > 0"
        ).joined().compactMap { Int($0 ?? "") }.reduce(0, +)
        return try await count > run.stored(plan.root)?.insertedCount ?? 0
    }

    /// Whether a row has both entered and left a source. An update removes and adds its row in one commit.
    private func hasPassingRows(in table: String, key: [String]) async throws -> Bool {
        guard let rows = workspace.changes(of: table), rows.insertedCount > 0, rows.removedCount > 0
        else { return false }
        let (time, weight) = ("\"marble:time\"", "\"marble:weight\"")
        let query = """
            SELECT 'x' FROM \(rows.name)\(key.map(\.quotedName).clause("GROUP BY")) HAVING sum(\(weight)) = 0 \
            AND min(\(time)) FILTER (\(weight) > 0) < min(\(time)) FILTER (\(weight) < 0) LIMIT 1
            """
        return try await !workspace.texts(of: query).joined().isEmpty
    }

    /// The query of the view's change without the rows that age out. It omits the changes that pass an operator that combines
    /// rows, or a filter that waits for the clock.
    private func changeWithoutAging(in run: DeltaRun) -> String? {
        var queries: [String?] = []
        for node in plan.operators.indices {
            let inputs = plan[node].inputs.compactMap { queries[$0] }
            switch plan[node].kind {
            case .source: queries.append(run.query(of: node))
            case .window(let window) where window.onlyArranges: queries.append(run.query(of: node))
            case .project where !inputs.isEmpty, .union where !inputs.isEmpty:
                queries.append(sql.applying(node, to: inputs))
            case .join(let join) where !inputs.isEmpty:
                let dropsRows = plan.clockBounds(of: join).map { $0.high == nil } ?? false
                queries.append(
                    dropsRows
                        ? sql.joining(inputs[0], sql.rows(of: join.right), by: join, as: node) : nil
                )
            default: queries.append(nil)
            }
        }
        return queries[plan.root]
    }

    /// The time is in a table, because a literal would require new plans for each refresh.
    private func sqlAtOldTime() async throws -> OperatorSQL {
        var earlier = sql
        earlier.clock = try await workspace.store(
            WeightedBatch(
                ArrowRecordBatch(
                    schema: ArrowSchema([ArrowField("marble_microseconds", .int64)]),
                    columns: [ArrowArray([watch.sinceMicroseconds])]), weight: 1)
        ).name
        return earlier
    }
}
