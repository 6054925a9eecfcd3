internal import MarbleJSON

extension Syntax {
    /// Conditions that are all true exactly if this one is. They expose the equalities that a join can use as keys.
    var conjuncts: [Syntax] {
        switch type {
        case "CONJUNCTION_AND": return arguments.flatMap(\.conjuncts)
        case "CONJUNCTION_OR":
            let branches: [[Syntax]] = arguments.map(\.conjuncts)
            if let equality = Self.nullSafeEquality(branches) { return [equality] }
            return (branches.first ?? []).filter { own in
                own.isEquality && !own.contains("SUBQUERY")
                    && branches.allSatisfy {
                        $0.contains { $0.type == own.type && $0.sides.matches(own.sides) }
                    }
            } + [self]
        case _
        where isEquality && sides.allSatisfy { $0.function == "row" } && !contains("SUBQUERY"):
            return zip(sides[0].arguments, sides[1].arguments).filter {
                $0.name != nil && $1.name != nil
            }.map {
                matchingNulls.setting("left", $0).setting("right", $1)
            } + [self]
        default: return [self]
        }
    }

    var isEquality: Bool { ["COMPARE_EQUAL", "COMPARE_NOT_DISTINCT_FROM"].contains(type) }

    /// The operands of a comparison.
    var sides: [Syntax] { ["left", "right"].compactMap(child) }

    private var matchingNulls: Syntax { setting("type", .string("COMPARE_NOT_DISTINCT_FROM")) }

    /// Recognizes the branches of `x = y OR x IS NULL AND y IS NULL`.
    private static func nullSafeEquality(_ branches: [[Syntax]]) -> Syntax? {
        guard branches.count == 2, let equality = branches.first(where: { $0.count == 1 })?[0],
            equality.isEquality,
            let nulls = branches.first(where: { $0.allSatisfy { $0.type == "OPERATOR_IS_NULL" } }),
            nulls.flatMap(\.arguments).matches(equality.sides)
        else { return nil }
        return equality.matchingNulls
    }
}

extension [Syntax] {
    /// Whether two pairs are equal in either order.
    fileprivate func matches(_ other: [Syntax]) -> Bool {
        self == other || self == other.reversed()
    }
}
