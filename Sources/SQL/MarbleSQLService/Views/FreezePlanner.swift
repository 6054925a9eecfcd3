internal import MarbleDB
internal import MarbleFlight
internal import MarbleViews

/// Gives a plan the buckets that `freeze_after` or `EMIT ON WINDOW CLOSE` requires, and chooses the clock that closes them.
struct FreezePlanner {
    let sql: SQLService
    let planner: ViewPlanner
    let draft: ViewCompiler.Draft

    /// The quotient of two durations is inexact.
    private var microseconds: Int64 {
        Int64(((draft.options.freezeAfter ?? .zero) / .milliseconds(1)).rounded()) * 1000
    }

    /// - Parameter plan: has the current names of the sources.
    func freezing(_ plan: ViewPlan, of view: inout MaterializedView) async throws -> ViewPlan {
        guard draft.options.isFinal || draft.options.freezeAfter != nil else { return plan }
        let columns = timeColumns(of: plan)
        if draft.options.isFinal { try check(columns, of: plan) }
        var advice = "For other windows and for joins, give the table a watermark"
        // A rollup that is planned again keeps its clock.
        let wasFrozen = draft.basis?.freeze != nil
        if !columns.isEmpty, !wasFrozen || draft.basis?.followsWatermarks == true {
            do {
                let windowed = try await planner.closing(
                    plan, by: columns, afterMicroseconds: microseconds,
                    isFinal: draft.options.isFinal)
                if draft.options.isFinal || windowed.plan.freeze?.hasOutput == true {
                    view.freeze = definition(of: windowed, timeColumns: columns)
                    return windowed.plan
                }
            } catch let error as UnclosableQuery {
                guard !draft.options.isFinal else { throw Self.refusal("the query \(error.flaw)") }
                advice = "It can't follow the watermark either, because the query \(error.flaw)"
            }
        }
        guard let frozen = try await planner.freezing(plan, afterMicroseconds: microseconds),
            let freeze = frozen.freeze
        else {
            throw FlightError(
                .invalidArgument,
                "freeze_after requires a query of one table that groups by time_bucket(), date_trunc() or the date of a column, and returns that bucket; join other tables in a second view. \(advice); see docs/usage/watermarks.md"
            )
        }
        view.freeze = MaterializedView.Freeze(
            timeColumn: freeze.timeColumn, retentionSecondsMin: Self.secondsMin(of: freeze))
        return frozen
    }

    /// By table, the columns that have a watermark.
    private func timeColumns(of plan: ViewPlan) -> [String: String] {
        let streams = draft.basis?.streams ?? []
        return plan.sources.keys.reduce(into: [:]) { columns, table in
            columns[table] =
                streams.isEmpty
                ? (try? sql.table(table))?.options.watermark?.column
                : streams.first { $0.table == table }?.column
        }
    }

    private func check(_ columns: [String: String], of plan: ViewPlan) throws(FlightError) {
        guard columns.isEmpty else { return }
        let readsView = plan.sources.keys.contains {
            sql.host.database.catalog.views.owner(of: $0) != nil
        }
        throw Self.refusal(
            readsView
                ? "a materialized view has no watermark; read its tables instead, for example through an ordinary view"
                : "none of the query's tables has a watermark; add one with ALTER TABLE … ADD WATERMARK FOR column AS column - INTERVAL '5' SECOND"
        )
    }

    private func definition(of windowed: WindowedPlan, timeColumns: [String: String])
        -> MaterializedView.Freeze?
    {
        guard let freeze = windowed.plan.freeze else { return nil }
        let secondsMin = Self.secondsMin(of: freeze)
        var own = MaterializedView.Freeze(
            timeColumn: freeze.timeColumn, retentionSecondsMin: secondsMin)
        own.retentionRules = timeColumns.sorted { $0.key < $1.key }.map {
            RetentionRule(table: $0.key, column: $0.value, secondsMin: secondsMin)
        }
        own.watermarkDelayMicroseconds = freeze.microseconds
        own.followsExpiry = windowed.followsExpiry ? true : nil
        own.isFinal = draft.options.isFinal ? true : nil
        own.mergesInserts = windowed.plan.mergesInserts ? true : nil
        own.lacksBounds = freeze.hasRanges(in: windowed.plan) ? nil : true
        return own
    }

    private static func secondsMin(of freeze: Freeze) -> Double {
        (Double(freeze.microseconds) + (freeze.bucketSeconds * 1e6).rounded()) / 1e6
    }

    private static func refusal(_ cause: String) -> FlightError {
        FlightError(
            .invalidArgument,
            "EMIT ON WINDOW CLOSE can't be used, because \(cause). See docs/usage/watermarks.md")
    }
}
