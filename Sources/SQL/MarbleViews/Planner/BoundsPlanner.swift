internal import MarbleJSON

/// Finds the bounds that a condition such as `a.time <= b.time + INTERVAL 1 HOUR` sets for each of its two columns.
struct BoundsPlanner {
    /// A column with the constants that are added to it or subtracted, in order.
    private struct Side {
        let column: Column
        var offsets: [(offset: Offset, isAdded: Bool)] = []
    }

    private typealias Inequality = (left: Side, sign: Comparison.Sign, right: Side)

    let builder: PlanBuilder

    /// Each has one limit. They hold for all rows that meet the condition.
    func bounds(of condition: Syntax) async throws -> [Bounds] {
        var bounds: [Bounds] = []
        var inequalities: [Inequality] = []
        for comparison in Comparison.all(in: condition) where comparison.sign != .equal {
            if let difference = Difference(comparison) {
                inequalities += try await self.inequalities(of: difference)
            } else if let left = try await side(comparison.left),
                let right = try await side(comparison.right)
            {
                inequalities.append((left, comparison.sign, right))
            }
        }
        for (left, sign, right) in inequalities where left.column != right.column {
            for (own, other, isUpper) in [
                (left, right, sign.isLess), (right, left, sign.isGreater),
            ]
            where builder.isComparable(own.column, with: other.column) {
                let steps = other.offsets + own.offsets.reversed().map { ($0.offset, !$0.isAdded) }
                let types = [own, other].map { builder.plan.type(of: $0.column) }
                // Only a date takes a number of days, and an hour after a local time can be two hours later.
                guard
                    steps.isEmpty
                        || (types.contains("DATE")
                            ? types[0] == types[1] && steps.count == 1
                            : builder.isUTC
                                || types[0].contains("ZONE") == types[1].contains("ZONE"))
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

    private func inequalities(of difference: Difference) async throws -> [Inequality] {
        guard let one = difference.minuend.name, let other = difference.subtrahend.name,
            difference.sign.isLess || !difference.isAbsolute
        else { return [] }
        var limit = try await builder.binder.text(of: [difference.limit])[0]
        let margin = difference.sign.isLess ? "+ 1" : "- 1"
        switch difference.measure {
        case .subtraction: break
        case .seconds: limit = "to_seconds(CAST(\(limit) AS DOUBLE) \(margin))"
        case .boundaries:
            guard let unit = difference.unit else { return [] }
            limit = "TRY(to_\(unit)s(CAST(\(limit) AS INTEGER) \(margin)))"
        }
        // A subtraction counts a month as 30 days, which no slack covers, and subtracting NaN gives the greatest number.
        guard let offset = try await Offset(limit, for: other, by: builder),
            !offset.isRounded, offset.slack == nil || difference.measure != .subtraction
        else { return [] }
        return ([(one, other)] + (difference.isAbsolute ? [(other, one)] : [])).map {
            (Side(column: $0), difference.sign, Side(column: $1, offsets: [(offset, true)]))
        }
    }

    private func side(_ expression: Syntax) async throws -> Side? {
        if let column = expression.name { return Side(column: column) }
        var operands = expression.arguments
        guard ["+", "-", "date_add"].contains(expression.function), operands.count == 2 else {
            return nil
        }
        if expression.function == "+", !operands[0].contains("COLUMN_REF") { operands.reverse() }
        guard var side = try await side(operands[0]), side.offsets.count < 2,
            let offset = try await Offset(operands[1], for: side.column, by: builder)
        else { return nil }
        side.offsets.append((offset, expression.function != "-"))
        return side
    }
}
