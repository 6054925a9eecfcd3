/// The position of nulls in a sort order.
public enum ArrowNullPlacement: Sendable, Hashable {
    /// Before all values.
    case first
    /// After all values.
    case last
}

/// A sort column and direction: a column name alone, or `.descending("name")`.
public struct ArrowSortKey: Sendable, Hashable, ExpressibleByStringLiteral {
    /// The column's name.
    public var column: String
    /// Whether the greatest value comes first.
    public var isDescending: Bool
    /// The position of nulls, regardless of the direction.
    public var nulls: ArrowNullPlacement

    /// Sorts a column in ascending order.
    public static func ascending(
        _ column: String, nulls: ArrowNullPlacement = .last
    ) -> ArrowSortKey {
        ArrowSortKey(column: column, isDescending: false, nulls: nulls)
    }

    /// Sorts a column in descending order.
    public static func descending(
        _ column: String, nulls: ArrowNullPlacement = .last
    ) -> ArrowSortKey {
        ArrowSortKey(column: column, isDescending: true, nulls: nulls)
    }

    public init(stringLiteral column: String) { self = .ascending(column) }

    private init(column: String, isDescending: Bool, nulls: ArrowNullPlacement) {
        self.column = column
        self.isDescending = isDescending
        self.nulls = nulls
    }
}

extension ArrowRecordBatch {
    /// Returns the rows sorted by the given keys. Later keys break ties.
    ///
    /// ```swift
    /// let ranking = try results.sorted(by: .descending("points"), "name")
    /// ```
    ///
    /// The sort is stable. Strings are compared by their UTF-8 bytes, and NaN sorts after all
    /// numbers. Throws `invalidArgument` if a column does not exist or has an unordered type, such
    /// as a list.
    public func sorted(by keys: ArrowSortKey...) throws(ArrowError) -> ArrowRecordBatch {
        try sorted(by: keys)
    }

    /// Returns the rows sorted by keys that are determined at run time.
    public func sorted(by keys: [ArrowSortKey]) throws(ArrowError) -> ArrowRecordBatch {
        var columns: [ArrowRowSort.Column] = []
        for key in keys {
            let column = try requiredColumn(key.column)
            do throws(ArrowError) {
                columns.append(
                    try ArrowRowSort.Column(
                        column, isDescending: key.isDescending, nullsFirst: key.nulls == .first))
            } catch {
                throw ArrowError(error.code, "column \"\(key.column)\": \(error.message)")
            }
        }
        return columns.isEmpty ? self : try selecting(ArrowRowSort(columns).order)
    }
}

extension ArrowArray {
    /// Returns the sorted values. Otherwise behaves like `ArrowRecordBatch.sorted(by:)`.
    public func sorted(
        descending: Bool = false, nulls: ArrowNullPlacement = .last
    ) throws(ArrowError) -> ArrowArray {
        let column = try ArrowRowSort.Column(
            self, isDescending: descending, nullsFirst: nulls == .first)
        return try gathering(ArrowRowSort([column]).order, name: "\(type)")
    }
}
