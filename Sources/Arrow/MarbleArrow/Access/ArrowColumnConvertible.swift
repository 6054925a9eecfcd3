/// A type that can become a column of a record batch: a Swift array of `ArrowConvertible` values,
/// or an Arrow array.
public protocol ArrowColumnConvertible {
    /// Returns the values as an Arrow array, with a field that describes them.
    func arrowColumn(
        _ name: String
    ) throws(ArrowError) -> (field: ArrowField, values: ArrowArray)
}

extension Array: ArrowColumnConvertible where Element: ArrowConvertible {
    public func arrowColumn(
        _ name: String
    ) throws(ArrowError) -> (field: ArrowField, values: ArrowArray) {
        (Element.arrowField(name), try ArrowArray(self))
    }
}

extension ArrowArray: ArrowColumnConvertible {
    public func arrowColumn(_ name: String) -> (field: ArrowField, values: ArrowArray) {
        (ArrowField(name, type), self)
    }
}

extension ArrowColumn: ArrowColumnConvertible {
    public func arrowColumn(_ name: String) -> (field: ArrowField, values: ArrowArray) {
        array.arrowColumn(name)
    }
}

extension ArrowRecordBatch {
    /// Creates a record batch from named columns, in the given order.
    ///
    /// ```swift
    /// let batch = try ArrowRecordBatch(["id": [1, 2, 3], "name": ["one", nil, "three"]])
    /// ```
    ///
    /// | Swift | Arrow |
    /// |---|---|
    /// | `Bool`, `String` | bool, utf8 |
    /// | `Int`, `Int8` … `UInt64`, `Float`, `Double` | int64, int8 … uint64, float32, float64 |
    /// | `Date`, `Duration` | timestamp[us, UTC], duration[ns] |
    /// | `[UInt8]`, `Data` | binary |
    /// | `UUID` | fixed_size_binary[16], marked as `arrow.uuid` |
    /// | `Decimal` | decimal128(38, 18) |
    /// | arrays of these | lists |
    /// | optionals of these | a column that may hold nulls; others may not |
    ///
    /// To choose a different Arrow type, pass an Arrow array:
    /// `"at": ArrowArray(dates, as: .date32)`.
    ///
    /// Throws `invalidArgument`, naming the column, if its length differs from the other columns or
    /// a value does not fit its type.
    public init(
        _ columns: KeyValuePairs<String, any ArrowColumnConvertible>, metadata: ArrowMetadata = [:]
    ) throws(ArrowError) {
        try self.init(columns.map { (name: $0.key, values: $0.value) }, metadata: metadata)
    }

    /// Creates a record batch from columns whose names are determined at run time. Otherwise
    /// behaves like the initializer that takes a dictionary literal.
    public init(
        _ columns: [(name: String, values: any ArrowColumnConvertible)],
        metadata: ArrowMetadata = [:]
    ) throws(ArrowError) {
        var fields: [ArrowField] = []
        var arrays: [ArrowArray] = []
        for (name, values) in columns {
            let column: (field: ArrowField, values: ArrowArray)
            do throws(ArrowError) {
                column = try values.arrowColumn(name)
            } catch {
                throw ArrowError(error.code, "column \"\(name)\": \(error.message)")
            }
            if let first = arrays.first, first.length != column.values.length {
                throw ArrowError(
                    .invalidArgument,
                    "column \"\(name)\" has \(column.values.length) values, but "
                        + "\"\(fields[0].name)\" has \(first.length): all columns of a batch must have "
                        + "the same length")
            }
            fields.append(column.field)
            arrays.append(column.values)
        }
        try self.init(schema: ArrowSchema(fields, metadata: metadata), columns: arrays)
    }
}
