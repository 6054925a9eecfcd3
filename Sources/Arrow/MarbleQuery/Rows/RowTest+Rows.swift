import MarbleArrow

/// Running a test over the rows of a batch.
///
/// Mostly it is enough to know the rows that are true, or those that are false: then each test looks
/// only at the rows that the ones before have left. Only where null matters as well are all three
/// kept apart, each part of the condition being looked at once in either way.
extension RowTest {
    /// Keeps the rows for which the test gives `outcome`, not those for which it gives null.
    func keep(_ rows: inout RowBits, outcome: Bool, in batch: ArrowRecordBatch) {
        switch self {
        case .constant(let value): if value != outcome { rows.removeAll() }
        case .column(let test):
            let column = batch.columns[test.column]
            column.keepValues(&rows)
            test.keep(&rows, outcome: outcome, in: column)
        case .pair(let pair):
            pair.keepValues(&rows, in: batch)
            pair.keep(&rows, outcome: outcome, in: batch)
        case .isNull(let position):
            let column = batch.columns[position]
            if outcome { column.keepNulls(&rows) } else { column.keepValues(&rows) }
        case .not(let test): test.keep(&rows, outcome: !outcome, in: batch)
        case .all(let tests):
            if outcome {
                for test in tests { test.keep(&rows, outcome: true, in: batch) }
            } else {
                Self.keepAny(&rows, of: tests, outcome: false, in: batch)
            }
        case .any(let tests):
            if outcome {
                Self.keepAny(&rows, of: tests, outcome: true, in: batch)
            } else {
                for test in tests { test.keep(&rows, outcome: false, in: batch) }
            }
        case .isTrue(let test):
            if outcome { return test.keep(&rows, outcome: true, in: batch) }
            var found = rows
            test.keep(&found, outcome: true, in: batch)
            rows.remove(found)
        case .isUnknown, .comparison, .isSame:
            let outcomes = outcomes(of: rows, in: batch)
            rows = outcome ? outcomes.isTrue : outcomes.isFalse
        }
    }

    /// Keeps the rows for which one of the tests gives `outcome`.
    private static func keepAny(
        _ rows: inout RowBits, of tests: [RowTest], outcome: Bool, in batch: ArrowRecordBatch
    ) {
        var open = rows
        for test in tests {
            var found = open
            test.keep(&found, outcome: outcome, in: batch)
            open.remove(found)
        }
        rows.remove(open)
    }

    /// Of some rows those that are true and those that are false; the others are null.
    private func outcomes(of rows: RowBits, in batch: ArrowRecordBatch) -> RowOutcomes {
        var outcomes = RowOutcomes(isTrue: rows, isFalse: rows)
        switch self {
        case .constant, .isNull, .isTrue:
            keep(&outcomes.isTrue, outcome: true, in: batch)
            if case .constant(nil) = self {
                outcomes.isFalse.removeAll()
            } else {
                outcomes.isFalse.remove(outcomes.isTrue)
            }
        case .column(let test):
            batch.columns[test.column].keepValues(&outcomes.isFalse)
            outcomes.isTrue = outcomes.isFalse
            test.keep(&outcomes.isTrue, outcome: true, in: batch.columns[test.column])
            outcomes.isFalse.remove(outcomes.isTrue)
        case .pair(let pair):
            pair.keepValues(&outcomes.isFalse, in: batch)
            outcomes.isTrue = outcomes.isFalse
            pair.keep(&outcomes.isTrue, outcome: true, in: batch)
            outcomes.isFalse.remove(outcomes.isTrue)
        case .not(let test):
            let inner = test.outcomes(of: rows, in: batch)
            outcomes = RowOutcomes(isTrue: inner.isFalse, isFalse: inner.isTrue)
        case .all(let tests):
            outcomes.isFalse = RowBits(noneOf: rows)
            for test in tests {
                let inner = test.outcomes(of: rows, in: batch)
                outcomes.isTrue.keep(inner.isTrue)
                outcomes.isFalse.insert(inner.isFalse)
            }
        case .any(let tests):
            outcomes.isTrue = RowBits(noneOf: rows)
            for test in tests {
                let inner = test.outcomes(of: rows, in: batch)
                outcomes.isTrue.insert(inner.isTrue)
                outcomes.isFalse.keep(inner.isFalse)
            }
        case .isUnknown(let test):
            let inner = test.outcomes(of: rows, in: batch)
            outcomes.isTrue.remove(inner.isTrue)
            outcomes.isTrue.remove(inner.isFalse)
            outcomes.isFalse.remove(outcomes.isTrue)
        case .comparison(let left, let orders, let right):
            let (left, right) = (
                left.outcomes(of: rows, in: batch), right.outcomes(of: rows, in: batch)
            )
            outcomes = left.compared(with: right) { orders.includes($0) }
        case .isSame(let left, let right):
            let (left, right) = (
                left.outcomes(of: rows, in: batch), right.outcomes(of: rows, in: batch)
            )
            // Neither both true, nor both false, nor both null.
            outcomes.isFalse.remove(left.compared(with: right) { $0 == 0 }.isTrue)
            var bothNull = outcomes.isFalse
            for known in [left.isTrue, left.isFalse, right.isTrue, right.isFalse] {
                bothNull.remove(known)
            }
            outcomes.isFalse.remove(bothNull)
            outcomes.isTrue.remove(outcomes.isFalse)
        }
        return outcomes
    }
}

/// The rows for which a test is true, and those for which it is false.
private struct RowOutcomes {
    var isTrue: RowBits
    var isFalse: RowBits

    /// True where both are known and stand to each other in one of the orders, false before true.
    func compared(with other: RowOutcomes, _ includes: (Int) -> Bool) -> RowOutcomes {
        var outcomes = RowOutcomes(
            isTrue: RowBits(noneOf: isTrue), isFalse: RowBits(noneOf: isTrue))
        for (left, leftRows) in [(0, isFalse), (1, isTrue)] {
            for (right, rightRows) in [(0, other.isFalse), (1, other.isTrue)] {
                var both = leftRows
                both.keep(rightRows)
                if includes(left - right) {
                    outcomes.isTrue.insert(both)
                } else {
                    outcomes.isFalse.insert(both)
                }
            }
        }
        return outcomes
    }
}

extension ArrowArray {
    /// Keeps the rows that aren't null.
    func keepValues(_ rows: inout RowBits) {
        keep(&rows, null: false)
    }

    /// Keeps the rows that are null.
    func keepNulls(_ rows: inout RowBits) {
        keep(&rows, null: true)
    }

    private func keep(_ rows: inout RowBits, null: Bool) {
        if nullCount == 0 || nullCount == length {
            if null != (nullCount == length) || length == 0 { rows.removeAll() }
        } else if let validity {
            rows.keep(BitmapReader(validity.stableBytes, offset: offset), set: !null)
            withExtendedLifetime(validity) {}
        } else {
            // Unions and runs have their nulls inside.
            rows.keep(NullPredicate(array: self), matching: null)
        }
    }
}

private struct NullPredicate: RowPredicate {
    static var isCheap: Bool { false }

    let array: ArrowArray

    func matches(_ row: Int) -> Bool { array.isNull(row) }
}
