/// Traces a time column of a view to the columns of its sources.
package struct TimeLineage {
    /// By table and column: how the view's time derives from that column.
    package typealias Shifts = [String: [String: Paths]]

    /// The ways in which the traced time derives from one column.
    package struct Paths: Sendable {
        /// How many seconds later the traced time can be than the result of a conversion, or else than the column.
        fileprivate var seconds: [Conversion?: Double] = [:]

        /// Each union can double the number of conversions.
        private static let conversionCountMax: Int = 64

        /// The column is the traced time.
        package static let direct: Paths = Paths(seconds: [nil: 0])

        /// How many seconds later than the column the traced time can be.
        package var secondsMax: Double { seconds.values.max() ?? 0 }

        /// The paths from the input of a step that can't be measured.
        package var unmeasured: Paths { Paths(seconds: [nil: secondsMax]) }

        /// The paths of both.
        package func merging(_ other: Paths) -> Paths {
            let all: Paths = Paths(seconds: seconds.merging(other.seconds, uniquingKeysWith: max))
            return all.seconds.count > Self.conversionCountMax ? all.unmeasured : all
        }
    }

    /// The steps that turn a column of another type, such as a number or a string, into a time.
    fileprivate struct Conversion: Hashable, Sendable {
        /// An expression of `placeholder`.
        let sql: String
        let timeZone: String

        static let placeholder: Column = String.columnPrefix + "0"
        /// Each step that uses its input twice doubles the expression.
        static let byteCountMax: Int = 16 << 10
    }

    private let plan: ViewPlan
    private let timeZone: String
    private let binder: Binder

    /// No retention period has to cover more than three centuries.
    private static let shiftSecondsMax: Double = 1e10

    /// - Parameter run: evaluates in `timeZone`, which is that of the plan.
    package init(_ plan: ViewPlan, timeZone: String, run: @escaping TextQuery) {
        (self.plan, self.timeZone, binder) = (plan, timeZone, Binder(run: run))
    }

    /// The columns from which the plan derives its column at a position.
    ///
    /// - Parameter paths: from that column to the traced time, which may be in a downstream view.
    package func shifts(ofColumn position: Int, continuing paths: Paths) async -> Shifts {
        var pending: [Node: [Column: Paths]] = [
            plan.root: [plan[plan.root].columns[position]: paths]
        ]
        var found: Shifts = [:]
        // An operator follows its inputs, so it is reached after all its readers.
        for node in plan.operators.indices.reversed() {
            for (column, later) in pending[node] ?? [:] {
                if case .source(let table, let names) = plan[node].kind, let name = names[column] {
                    found[table, default: [:]].merge([name: later]) { $0.merging($1) }
                }
                let sql: String = expression(of: column, in: node) ?? column
                let total: Paths = await extending(later, by: sql, as: column)
                for input in plan[node].inputs {
                    for own in sql.columns where plan[input].columns.contains(own) {
                        pending[input, default: [:]].merge([own: total]) { $0.merging($1) }
                    }
                }
            }
        }
        return found
    }

    /// The paths from the inputs of a column's expression. Steps are collected until their input is a time, and then
    /// measured together.
    private func extending(_ paths: Paths, by sql: String, as column: Column) async -> Paths {
        guard sql.columns.count == 1, let input = sql.columns.first else { return paths.unmeasured }
        var extended: Paths = Paths()
        for (conversion, later) in paths.seconds {
            var (next, total): (Conversion?, Double) = (nil, later)
            if conversion.map({ $0.timeZone == timeZone }) ?? plan.isTime(column) {
                let time: String =
                    conversion?.sql.substituting([Conversion.placeholder: sql]) ?? sql
                if plan.isTime(input) {
                    total += await shift(of: time, from: input)
                } else if time.utf8.count <= Conversion.byteCountMax {
                    next = Conversion(
                        sql: time.substituting([input: Conversion.placeholder]), timeZone: timeZone)
                }
            }
            extended = extended.merging(Paths(seconds: [next: total]))
        }
        return extended
    }

    /// Nil if the operator only passes the column on.
    private func expression(of column: Column, in node: Node) -> String? {
        switch plan[node].kind {
        case .project(_, let definitions, _): definitions.byColumn[column]
        case .aggregate(_, _, let states): states.first { $0.column == column }?.call
        case .window(let window): window.definitions.byColumn[column]
        case .source, .constant, .clock, .union, .join: nil
        }
    }

    /// The most that an expression advances a time, over the hours of the next year, which has each offset of a zone.
    ///
    /// It is 0 if the result can't be computed for those times.
    private func shift(of sql: String, from input: Column) async -> Double {
        guard !sql.isColumn else { return 0 }
        // The second after each hour tells a constant shift from a bucket, whose start the samples may miss.
        let second: String = "(epoch_us(now()) // 3600000000 + range // 2) * 3600 + range % 2"
        let times: String =
            "SELECT CAST(make_timestamp((\(second)) * 1000000) AS \(plan.type(of: input))) AS \(input) FROM range(2 * 366 * 24)"
        let shifts: String =
            "SELECT round(epoch(\(sql)) - epoch(\(input)), 3) AS s FROM (\(times)) GROUP BY \(input)"
        // The samples miss less than an hour of a shift that varies by a few days at most, as with a zone or a month.
        let bound = "CASE WHEN max(s) - min(s) <= 4 * 86400 THEN least(max(s) + 3600, 0) ELSE 0 END"
        let most = "CASE WHEN min(s) = max(s) THEN max(s) ELSE greatest(max(s), \(bound)) END"
        guard let text = try? await binder.value(of: "SELECT \(most) FROM (\(shifts))"),
            let seconds = Double(text), abs(seconds) <= Self.shiftSecondsMax
        else { return 0 }
        return seconds
    }
}
