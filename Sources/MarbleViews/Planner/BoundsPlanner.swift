internal import MarbleJSON

/// Finds the bounds that a condition such as `a.time <= b.time + INTERVAL 1 HOUR` sets for each of its two columns.
struct BoundsPlanner {
    /// A column with the constants that are added to it or subtracted, in order.
    private struct Side {
        let column: Column
        var offsets: [(offset: Offset, isAdded: Bool)] = []
    }

    let builder: PlanBuilder

    /// Each has one limit. They hold for all rows that meet the condition.
    func bounds(of condition: Syntax) async throws -> [Bounds] {
        var bounds: [Bounds] = []
        for given in Comparison.all(in: condition) where given.sign != .equal {
            let comparison = given.left.contains("COLUMN_REF") ? given : given.reversed
            guard let (left, right) = try await sides(of: comparison), left.column != right.column
            else { continue }
            for (own, other, isUpper) in [
                (left, right, comparison.sign.isLess), (right, left, comparison.sign.isGreater),
            ]
            where builder.isComparable(own.column, with: other.column) {
                let steps = other.offsets + own.offsets.reversed().map { ($0.offset, !$0.isAdded) }
                let plan = builder.plan
                // Only a date takes a number of days, and hours after a date depend on the zone.
                guard
                    steps.isEmpty
                        || plan.type(of: own.column) == plan.type(of: other.column)
                            && steps.count == 1
                        || ![own, other].contains(where: { plan.type(of: $0.column) == "DATE" })
                else { continue }
                let sql = steps.reduce(other.column) {
                    $1.offset.bound($0, adding: $1.isAdded, isUpper: isUpper)
                }
                bounds.append(
                    Bounds(column: own.column, low: isUpper ? nil : sql, high: isUpper ? sql : nil))
            }
        }
        return bounds
    }

    private func sides(of comparison: Comparison) async throws -> (left: Side, right: Side)? {
        if !comparison.right.contains("COLUMN_REF") {
            // A difference counts a month as 30 days, which no slack covers.
            let columns = comparison.left.arguments.compactMap(\.name)
            guard comparison.left.function == "-", columns.count == 2,
                let offset = try await Offset(comparison.right, for: columns[1], by: builder),
                offset.slack == nil
            else { return nil }
            return (Side(column: columns[0]), Side(column: columns[1], offsets: [(offset, true)]))
        }
        guard let left = try await side(comparison.left),
            let right = try await side(comparison.right)
        else { return nil }
        return (left, right)
    }

    private func side(_ expression: Syntax) async throws -> Side? {
        if let column = expression.name { return Side(column: column) }
        var operands = expression.arguments
        guard ["+", "-", "date_add"].contains(expression.function), operands.count == 2 else {
            return nil
        }
        if expression.function == "+", !operands[0].contains("COLUMN_REF") { operands.reverse() }
        guard var side = try await side(operands[0]),
            let offset = try await Offset(operands[1], for: side.column, by: builder)
        else { return nil }
        side.offsets.append((offset, expression.function != "-"))
        return side
    }
}
