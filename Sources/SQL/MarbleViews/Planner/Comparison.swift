internal import MarbleJSON

/// A comparison by order or equality.
struct Comparison {
    /// The raw values are also the stored format.
    enum Sign: String, Codable, Sendable {
        case less = "<", atMost = "<=", equal = "=", atLeast = ">=", greater = ">"

        var isGreater: Bool { self == .atLeast || self == .greater }
        var isLess: Bool { reversed.isGreater }
        var isStrict: Bool { self == .less || self == .greater }

        /// For the operands in the other order.
        var reversed: Sign {
            switch self {
            case .less: .greater
            case .atMost: .atLeast
            case .equal: .equal
            case .atLeast: .atMost
            case .greater: .less
            }
        }
    }

    var left: Syntax
    var sign: Sign
    var right: Syntax

    private static let signs: [String: Sign] = [
        "COMPARE_LESSTHAN": .less, "COMPARE_LESSTHANOREQUALTO": .atMost, "COMPARE_EQUAL": .equal,
        "COMPARE_GREATERTHANOREQUALTO": .atLeast, "COMPARE_GREATERTHAN": .greater,
    ]

    var reversed: Comparison { Comparison(left: right, sign: sign.reversed, right: left) }

    /// The comparisons that an expression consists of: two for `BETWEEN`, and none if it is no comparison.
    static func all(in node: Syntax) -> [Comparison] {
        if node.type == "COMPARE_BETWEEN", let input = node.child("input"),
            let lower = node.child("lower"), let upper = node.child("upper")
        {
            return [
                Comparison(left: input, sign: .atLeast, right: lower),
                Comparison(left: input, sign: .atMost, right: upper),
            ]
        }
        guard let sign = signs[node.type], node.sides.count == 2 else { return [] }
        return [Comparison(left: node.sides[0], sign: sign, right: node.sides[1])]
    }
}
