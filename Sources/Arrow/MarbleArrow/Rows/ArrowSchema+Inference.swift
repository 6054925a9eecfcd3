extension ArrowSchema {
    /// Infers a schema from a row type, by running its decoding logic without input data.
    ///
    /// | Swift | Arrow |
    /// |---|---|
    /// | `Bool`, `String` | bool, utf8 |
    /// | `Int`, `Int8` … `UInt64` | int64, int8 … uint64 |
    /// | `Float`, `Double` | float32, float64 |
    /// | `Date`, `Duration` | timestamp[us, UTC], duration[ns] |
    /// | `Data`, `[UInt8]` | binary |
    /// | `UUID`, `URL` | utf8 |
    /// | `Decimal` | decimal128(38, 18) |
    /// | `Int128`, `UInt128` | decimal128(38, 0) |
    /// | `Optional` | a column that may hold nulls; others may not |
    /// | `Array`, a struct, a dictionary with keys of `String` or `Int` | list, struct, map |
    /// | an enum with a raw value, if it is `CaseIterable` | its raw value's |
    ///
    /// Throws `unsupportedType`, naming the property, if a type is recursive or its decoding
    /// depends on the values that it reads. Provide an explicit schema for such types.
    public init<Row: Decodable>(inferredFrom type: Row.Type) throws(ArrowError) {
        let shape = RowShape()
        do {
            _ = try RowShapeDecoder.decode(type, shape, [])
        } catch {
            throw error as? ArrowError
                ?? ArrowError(
                    .unsupportedType, "no schema can be inferred for \(type): \(error)",
                    cause: error)
        }
        guard case .struct(let fields)? = shape.type else {
            throw ArrowError(
                .unsupportedType, "\(type) has no properties that could be columns; give a schema")
        }
        self.init(fields)
    }
}
