/// An aggregate function over the rows of a group. See `ArrowRecordBatch.grouped(by:aggregating:)`.
///
/// Nulls are ignored, except by `count`. If a group has no non-null values, the result is null, or
/// 0 for a count.
public struct ArrowAggregate: Sendable, Hashable {
    enum Kind: Sendable, Hashable {
        case rowCount, valueCount, distinctCount, sum, mean, min, max, first, last
    }

    let kind: Kind
    /// The name of the column that is looked at; empty for `count`.
    let column: String

    /// The number of rows.
    public static let count = ArrowAggregate(kind: .rowCount, column: "")

    /// The number of non-null values in a column.
    public static func count(_ column: String) -> ArrowAggregate {
        ArrowAggregate(kind: .valueCount, column: column)
    }

    /// The number of distinct values in a column.
    public static func distinctCount(_ column: String) -> ArrowAggregate {
        ArrowAggregate(kind: .distinctCount, column: column)
    }

    /// The sum of a column's values. The result is int64 or uint64 for integers, float64 for
    /// floating-point numbers, and uint64 (the number of true values) for booleans. Decimals and
    /// durations sum to the same kind of type.
    public static func sum(_ column: String) -> ArrowAggregate {
        ArrowAggregate(kind: .sum, column: column)
    }

    /// The mean of a column's values, as float64. For durations and timestamps, the result has the
    /// column's type and is rounded to its unit.
    public static func mean(_ column: String) -> ArrowAggregate {
        ArrowAggregate(kind: .mean, column: column)
    }

    /// The minimum of a column of any sortable type. NaN is ignored unless all values are NaN.
    public static func min(_ column: String) -> ArrowAggregate {
        ArrowAggregate(kind: .min, column: column)
    }

    /// The maximum of a column. Otherwise behaves like `min`.
    public static func max(_ column: String) -> ArrowAggregate {
        ArrowAggregate(kind: .max, column: column)
    }

    /// The first value of a column, in the order of the rows.
    public static func first(_ column: String) -> ArrowAggregate {
        ArrowAggregate(kind: .first, column: column)
    }

    /// The last value of a column, in the order of the rows.
    public static func last(_ column: String) -> ArrowAggregate {
        ArrowAggregate(kind: .last, column: column)
    }
}

extension ArrowRecordBatch {
    /// Groups the rows by the key columns, and returns one row per group with its keys and
    /// aggregates.
    ///
    /// ```swift
    /// let cities = try orders.grouped(
    ///     by: "city", aggregating: ["orders": .count, "revenue": .sum("amount"), "largest": .max("amount")])
    /// ```
    ///
    /// Groups are returned in order of first appearance. Null keys are equal to each other.
    ///
    /// Throws `invalidArgument` if a column does not exist or its values cannot be summed or
    /// compared, and `limitExceeded` if a sum overflows its type.
    public func grouped(
        by keys: String..., aggregating aggregates: KeyValuePairs<String, ArrowAggregate>
    ) throws(ArrowError) -> ArrowRecordBatch {
        try grouped(by: keys, aggregating: aggregates.map { (name: $0.key, aggregate: $0.value) })
    }

    /// Groups and aggregates by columns that are determined at run time. If `keys` is empty, all
    /// rows form one group, even if the batch is empty.
    public func grouped(
        by keys: [String], aggregating aggregates: [(name: String, aggregate: ArrowAggregate)]
    ) throws(ArrowError) -> ArrowRecordBatch {
        var positions: [Int] = []
        for key in keys { positions.append(try schema.requiredIndex(of: key)) }
        let groups = ArrowGroups(positions.map { columns[$0] }, rowCount: rowCount)
        var fields = positions.map { schema.fields[$0] }
        var made: [ArrowArray] = []
        for position in positions {
            made.append(
                try columns[position].taking(
                    groups.firstRows.map { Int($0) }, name: schema.fields[position].name))
        }
        for (name, aggregate) in aggregates {
            let column =
                aggregate.kind == .rowCount ? nil : try requiredColumn(aggregate.column)
            do throws(ArrowError) {
                let values = try groups.aggregate(aggregate.kind, column)
                fields.append(ArrowField(name, values.type, nullable: !aggregate.kind.isCount))
                made.append(values)
            } catch {
                throw ArrowError(error.code, "column \"\(aggregate.column)\": \(error.message)")
            }
        }
        return ArrowRecordBatch(
            checked: ArrowSchema(fields, metadata: [:]), rowCount: groups.count, columns: made)
    }

    /// Aggregates all rows into one row: `try orders.aggregated(["revenue": .sum("amount")])`.
    /// Otherwise behaves like `grouped`.
    public func aggregated(
        _ aggregates: KeyValuePairs<String, ArrowAggregate>
    ) throws(ArrowError) -> ArrowRecordBatch {
        try grouped(by: [], aggregating: aggregates.map { (name: $0.key, aggregate: $0.value) })
    }
}

extension ArrowAggregate.Kind {
    fileprivate var isCount: Bool {
        switch self {
        case .rowCount, .valueCount, .distinctCount: true
        default: false
        }
    }
}
