package import MarbleArrow

/// A condition in SQL's expression syntax (`docs/reference/conditions.md`), bound to a table's columns.
///
/// ```swift
/// let condition = try RowCondition("price > ?", parameters: [.number("100")], schema: schema)
/// let rows = condition.select(in: batch)
/// ```
package struct RowCondition: Sendable {
    private let test: RowTest
    private let types: [ArrowType]

    /// The positions of the columns that it looks at, ascending.
    package let columns: [Int]

    /// Reads a condition. Throws an error that says where it is wrong.
    ///
    /// - Parameters:
    ///   - parameters: a value for each `?`, in their order, or for `$1`, `$2` and so on.
    ///   - schema: the table's columns.
    package init(
        _ text: String, parameters: [QueryParameter] = [], schema: ArrowSchema
    ) throws(QueryError) {
        try self.init(ParsedCondition(text), parameters: parameters, schema: schema)
    }

    /// Binds a condition that was read before. Throws and takes the same.
    package init(
        _ condition: ParsedCondition, parameters: [QueryParameter], schema: ArrowSchema
    ) throws(QueryError) {
        var binder = ConditionBinder(
            text: condition.text, parameters: parameters, schema: schema)
        test = try binder.bind(condition.syntax)
        types = schema.fields.map(\.type)
        var columns: Set<Int> = []
        test.addColumns(to: &columns)
        self.columns = columns.sorted()
    }

    /// The rows for which the condition is true: neither false nor null. The batch must have the
    /// schema's columns.
    package func select(in batch: ArrowRecordBatch) -> RowSelection {
        for column in columns {
            precondition(
                batch.columns[column].type.hasSameBytes(as: types[column]),
                "the condition was compiled for a different schema")
        }
        var rows = RowBits(all: batch.rowCount)
        test.keep(&rows, outcome: true, in: batch)
        return RowSelection(rows)
    }

    /// False only if the condition is true for none of some rows.
    ///
    /// - Parameter statistics: of the rows, by the column's position; nil where nothing is known.
    package func mayMatch(_ statistics: [ColumnStatistics?]) -> Bool {
        test.outcomes(statistics).contains(.isTrue)
    }

    /// Where the keys of the rows are for which the condition is true.
    ///
    /// - Parameter keyColumns: the positions of the key's columns, in the key's order.
    package func keyBounds(_ keyColumns: [Int]) -> KeyBounds {
        if keyColumns.count > 1, let points = listedKeys(keyColumns) {
            return KeyBounds(points: points)
        }
        return keyBounds(keyColumns, of: test)
    }

    /// The keys of alternatives such as `(a = 1 and b = 2) or (a = 3 and b = 4)`, which are fewer than all combinations.
    private func listedKeys(_ keyColumns: [Int]) -> [[UInt8]]? {
        var conjuncts: [RowTest] = [test]
        if case .all(let tests) = test { conjuncts = tests }
        alternatives: for case .any(let branches) in conjuncts {
            var keys: [[UInt8]] = []
            for branch in branches {
                guard let points = keyBounds(keyColumns, of: branch).points,
                    keys.count + points.count <= QueryLimits.keyPointCountMax
                else { continue alternatives }
                keys += points
            }
            return keys.sorted(by: ByteOrder.isLess).removingRepeated(by: ==)
        }
        return nil
    }

    private func keyBounds(_ keyColumns: [Int], of test: RowTest) -> KeyBounds {
        KeyBounds(
            keyColumns.map { column in
                let range = test.keyRange(column: column, outcome: true)
                // Keys have not-a-number with a minus sign before all other floats.
                let hasNoOrder = ValueKind(types[column]) == .float && range.upper == nil
                return hasNoOrder ? .all : range
            })
    }
}
