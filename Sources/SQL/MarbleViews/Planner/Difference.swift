internal import MarbleJSON

/// A comparison of the distance between two values with a constant, such as `now() - time < INTERVAL 1 HOUR`.
struct Difference {
    /// How the query measures the distance.
    enum Measure: Equatable {
        case subtraction
        /// The `epoch` of a subtraction.
        case seconds
        /// The boundaries of a unit that `date_diff` counts.
        case boundaries(unit: Syntax)
    }

    let minuend: Syntax
    let subtrahend: Syntax
    let measure: Measure
    /// Whether `abs` is applied to it.
    let isAbsolute: Bool
    let sign: Comparison.Sign
    let limit: Syntax

    /// Nil for another comparison.
    init?(_ given: Comparison) {
        let comparison = given.left.contains("COLUMN_REF") ? given : given.reversed
        guard !comparison.right.contains("COLUMN_REF", "SUBQUERY"),
            !comparison.left.contains("SUBQUERY")
        else { return nil }
        (sign, limit) = (comparison.sign, comparison.right)
        var call = comparison.left
        isAbsolute = call.function == "abs" && call.arguments.count == 1
        if isAbsolute { call = call.arguments[0] }
        if ["date_diff", "datediff"].contains(call.function), call.arguments.count == 3 {
            (minuend, subtrahend, measure) = (
                call.arguments[2], call.arguments[1], .boundaries(unit: call.arguments[0])
            )
            return
        }
        let subtraction = Self.operand(ofEpoch: call) ?? call
        guard subtraction.function == "-", subtraction.arguments.count == 2 else { return nil }
        (minuend, subtrahend) = (subtraction.arguments[0], subtraction.arguments[1])
        measure = subtraction == call ? .subtraction : .seconds
    }

    /// The unit of `date_diff`, if it is a day or shorter. The counts of such boundaries add up.
    var unit: String? {
        guard case .boundaries(let unit) = measure, let name = unit.string?.lowercased() else {
            return nil
        }
        return ["millisecond", "second", "minute", "hour", "day"].first {
            name == $0 || name == $0 + "s"
        }
    }

    /// Nil unless a call converts its operand to seconds.
    static func operand(ofEpoch call: Syntax) -> Syntax? {
        call.function == "epoch"
            || call.function == "date_part" && call.arguments.first?.string?.lowercased() == "epoch"
            ? call.arguments.last : nil
    }
}
