/// What a condition says about the keys of the rows that it is true for.
extension RowTest {
    /// Where a column's values are in the rows for which the test gives `outcome`.
    func keyRange(column: Int, outcome: Bool) -> KeyRange {
        switch self {
        case .constant(let value): return value == outcome ? .all : .none
        case .column(let test):
            guard test.column == column else { return .all }
            return outcome ? test.keys : test.keys.complement
        case .not(let test): return test.keyRange(column: column, outcome: !outcome)
        case .all(let tests): return Self.join(tests, column, outcome, needsAll: outcome)
        case .any(let tests): return Self.join(tests, column, outcome, needsAll: !outcome)
        case .isTrue(let test): return outcome ? test.keyRange(column: column, outcome: true) : .all
        case .pair, .isNull, .isUnknown, .comparison, .isSame: return .all
        }
    }

    private static func join(
        _ tests: [RowTest], _ column: Int, _ outcome: Bool, needsAll: Bool
    ) -> KeyRange {
        let ranges = tests.map { $0.keyRange(column: column, outcome: outcome) }
        return needsAll ? ranges.reduce(.all) { $0.intersection($1) } : KeyRange.around(ranges)
    }
}

/// What a condition can give in some rows, as far as their statistics tell.
struct PossibleOutcomes: OptionSet {
    let rawValue: UInt8

    static let isTrue = PossibleOutcomes(rawValue: 1)
    static let isFalse = PossibleOutcomes(rawValue: 2)
    static let isNull = PossibleOutcomes(rawValue: 4)
    static let known: PossibleOutcomes = [.isTrue, .isFalse]
    static let any: PossibleOutcomes = [.isTrue, .isFalse, .isNull]
}

extension RowTest {
    /// What the test can give in rows with these statistics, by column; those of some may be missing.
    func outcomes(_ statistics: [ColumnStatistics?]) -> PossibleOutcomes {
        func known(_ column: Int) -> ColumnStatistics? {
            column < statistics.count ? statistics[column] : nil
        }
        switch self {
        case .constant(let value): return value.map { $0 ? .isTrue : .isFalse } ?? .isNull
        case .column(let test): return known(test.column).map { test.keys.outcomes($0) } ?? .any
        case .pair(let pair):
            let sides = [known(pair.left.column), known(pair.right.column)].compactMap { $0 }
            if sides.contains(where: { $0.nullCount == $0.rowCount }) { return .isNull }
            return sides.count == 2 && sides.allSatisfy { $0.nullCount == 0 } ? .known : .any
        case .isNull(let column):
            guard let known = known(column) else { return .known }
            return known.nullCount == 0
                ? .isFalse : known.nullCount == known.rowCount ? .isTrue : .known
        case .not(let test):
            let inner = test.outcomes(statistics)
            var outcomes = inner.intersection(.isNull)
            if inner.contains(.isTrue) { outcomes.insert(.isFalse) }
            if inner.contains(.isFalse) { outcomes.insert(.isTrue) }
            return outcomes
        case .all(let tests):
            return Self.join(tests, statistics, decisive: .isFalse, other: .isTrue)
        case .any(let tests):
            return Self.join(tests, statistics, decisive: .isTrue, other: .isFalse)
        case .isTrue(let test): return test.outcomes(statistics).asked(.isTrue)
        case .isUnknown(let test): return test.outcomes(statistics).asked(.isNull)
        case .comparison, .isSame: return .any
        }
    }

    /// - Parameter decisive: what one of the tests gives all of them together then give.
    private static func join(
        _ tests: [RowTest], _ statistics: [ColumnStatistics?], decisive: PossibleOutcomes,
        other: PossibleOutcomes
    ) -> PossibleOutcomes {
        var joined: PossibleOutcomes = other
        for test in tests {
            let outcomes = test.outcomes(statistics)
            if !outcomes.contains(other) { joined.remove(other) }
            joined.formUnion(outcomes.intersection([decisive, .isNull]))
            // Then nothing else is possible for all of them.
            if outcomes == decisive { return decisive }
        }
        return joined
    }
}

extension PossibleOutcomes {
    /// What the question gives whether it is one of them: true, false, or either.
    fileprivate func asked(_ outcome: PossibleOutcomes) -> PossibleOutcomes {
        var answers: PossibleOutcomes = []
        if contains(outcome) { answers.insert(.isTrue) }
        if !subtracting(outcome).isEmpty { answers.insert(.isFalse) }
        return answers
    }
}

extension KeyRange {
    /// What a test of these values can give in rows with these statistics.
    fileprivate func outcomes(_ statistics: ColumnStatistics) -> PossibleOutcomes {
        if statistics.nullCount == statistics.rowCount { return .isNull }
        var outcomes: PossibleOutcomes = statistics.nullCount > 0 ? .isNull : []
        let (minimum, maximum) = (statistics.minimum, statistics.maximum)
        let isBehind = maximum.map { ByteOrder.isLess($0, lower) } ?? false
        let isBefore = upper.map { !ByteOrder.isLess(minimum ?? [], $0) } ?? false
        if !isBehind && !isBefore && hasPoint(from: minimum ?? [], to: maximum) {
            outcomes.insert(.isTrue)
        }
        let isAll =
            isFilled && !ByteOrder.isLess(minimum ?? [], lower)
            && upper.map { upper in maximum.map { ByteOrder.isLess($0, upper) } ?? false } ?? true
        if !isAll { outcomes.insert(.isFalse) }
        return outcomes
    }

    /// Whether one of the points, if they are known, is between these bytes.
    private func hasPoint(from minimum: [UInt8], to maximum: [UInt8]?) -> Bool {
        guard let points else { return true }
        let position = points.firstPosition { !ByteOrder.isLess($0, minimum) }
        guard position < points.count else { return false }
        return maximum.map { !ByteOrder.isLess($0, points[position]) } ?? true
    }
}
