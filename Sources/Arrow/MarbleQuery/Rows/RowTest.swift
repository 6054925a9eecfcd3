/// A condition that is bound to a table's columns: true, false or null for each row.
///
/// What negates a comparison is `not`. A test that says so is never null.
indirect enum RowTest: Sendable {
    case constant(Bool?)
    /// Null where the column is.
    case column(ColumnTest)
    /// Null where one of the two columns is.
    case pair(ColumnPair)
    /// Whether a column is null. Never null itself.
    case isNull(Int)
    case not(RowTest)
    /// Joined with `and`, the fastest ones first.
    case all([RowTest])
    /// Joined with `or`, the fastest ones first.
    case any([RowTest])
    /// Whether a test is true, neither false nor null. Never null itself.
    case isTrue(RowTest)
    /// Whether a test is null. Never null itself.
    case isUnknown(RowTest)
    /// How two tests stand to each other, false before true. Null if one of them is.
    case comparison(RowTest, ValueOrders, RowTest)
    /// Whether two tests give the same, null included. Never null itself.
    case isSame(RowTest, RowTest)
}

extension RowTest {
    /// Joins tests with `and`. Ranges of one column become one range.
    static func all(joining tests: [RowTest]) -> RowTest {
        var joined: [RowTest] = []
        var columns: [Int: Int] = [:]
        for test in tests {
            switch test {
            case .constant(true): continue
            case .constant(false): return test
            case .column(let test):
                if let index = columns[test.column], case .column(let other) = joined[index],
                    let both = test.intersection(other)
                {
                    joined[index] = .column(both)
                    continue
                }
                columns[test.column] = joined.count
            default: break
            }
            joined.append(test)
        }
        return joined.count == 1
            ? joined[0] : joined.isEmpty ? .constant(true) : .all(sorted(joined))
    }

    /// Joins tests with `or`. Values that one column is compared with become a list.
    static func any(joining tests: [RowTest]) -> RowTest {
        var joined: [RowTest] = []
        var lists: [Int: (index: Int, values: [[ColumnValue]])] = [:]
        for test in tests {
            switch test {
            case .constant(false): continue
            case .constant(true): return test
            case .column(let test):
                guard let values = test.values.items else { break }
                lists[test.column, default: (joined.count, [])].values.append(values)
                if lists[test.column]?.index != joined.count { continue }
            default: break
            }
            joined.append(test)
        }
        for (index, values) in lists.values where values.count > 1 {
            guard case .column(let test) = joined[index] else { continue }
            let all = ValueSet(values.flatMap { $0 }, type: test.type)
            joined[index] = .column(ColumnTest(column: test.column, type: test.type, values: all))
        }
        return joined.count == 1
            ? joined[0] : joined.isEmpty ? .constant(false) : .any(sorted(joined))
    }

    private static func sorted(_ tests: [RowTest]) -> [RowTest] {
        // Tests that cost the same stay as they were written.
        tests.map { (test: $0, cost: $0.cost) }.enumerated()
            .sorted { ($0.element.cost, $0.offset) < ($1.element.cost, $1.offset) }
            .map(\.element.test)
    }

    /// The test negated.
    var negated: RowTest {
        switch self {
        case .constant(let value): .constant(value.map { !$0 })
        case .not(let test): test
        default: .not(self)
        }
    }

    /// About how much time a row takes, compared with other tests.
    private var cost: Int {
        switch self {
        case .constant, .isNull: 0
        case .column(let test): test.values.cost
        case .pair: 8
        case .not(let test), .isTrue(let test), .isUnknown(let test): test.cost
        case .all(let tests), .any(let tests): tests.reduce(0) { min($0 + $1.cost, 1 << 32) }
        case .comparison(let left, _, let right), .isSame(let left, let right):
            left.cost + right.cost
        }
    }

    /// Adds the positions of the columns that are looked at.
    func addColumns(to columns: inout Set<Int>) {
        switch self {
        case .constant: break
        case .column(let test): columns.insert(test.column)
        case .pair(let pair): columns.formUnion([pair.left.column, pair.right.column])
        case .isNull(let column): columns.insert(column)
        case .not(let test), .isTrue(let test), .isUnknown(let test): test.addColumns(to: &columns)
        case .all(let tests), .any(let tests): for test in tests { test.addColumns(to: &columns) }
        case .comparison(let left, _, let right), .isSame(let left, let right):
            left.addColumns(to: &columns)
            right.addColumns(to: &columns)
        }
    }
}

extension ValueSet {
    fileprivate var cost: Int {
        switch self {
        case .numbers: 1
        case .numberTable: 3
        case .bytes: 5
        case .byteTable: 10
        case .pattern: 20
        }
    }
}
