/// A Swift type that converts to and from the values of a column.
///
/// Conforming types include numbers, `Bool`, `String`, `[UInt8]`, `Duration`, and Foundation's
/// `Date`, `Decimal`, `UUID` and `Data`. Optionals of these types represent nulls, and arrays
/// represent lists.
///
/// ```swift
/// let batch = try ArrowRecordBatch(["id": [1, 2], "name": ["one", nil]])
/// ```
public protocol ArrowConvertible: ArrowElement {
    /// Returns the field, with its Arrow type and nullability, for a column of this Swift type.
    static func arrowField(_ name: String) -> ArrowField

    /// Appends the value to a column. If the column cannot hold the value, its `makeArray` throws.
    func append(to column: ArrowColumnBuilder)
}

extension ArrowField {
    /// Creates a field for a Swift type: `ArrowField("id", of: Int.self)`. The field is nullable
    /// only if the type is an optional.
    public init(_ name: String, of type: (some ArrowConvertible).Type) {
        self = type.arrowField(name)
    }
}

extension ArrowArray {
    /// Creates an array from Swift values: `try ArrowArray([1, 2, nil])`.
    ///
    /// Pass `type` to override the default Arrow type, for example
    /// `.timestamp(.second, timezone: nil)` for dates. Throws `invalidArgument`, naming the row, if
    /// a value does not fit.
    public init<Value: ArrowConvertible>(
        _ values: [Value], as type: ArrowType? = nil
    ) throws(ArrowError) {
        let type = type ?? Value.arrowField("").type
        if let flaw = type.flaw { throw ArrowError(.invalidArgument, flaw) }
        if type.isStored(as: Value.self) {
            let buffer = values.withUnsafeBytes { ArrowBuffer(copying: $0) }
            self.init(
                type: type, length: values.count, nullCount: 0, validity: .empty, offsets: .empty,
                values: buffer)
            return
        }
        let builder = ArrowColumnBuilder(type, expectedCount: values.count)
        for value in values { value.append(to: builder) }
        self = try builder.makeArray()
    }
}

extension Array where Element: ArrowElement {
    /// Copies a column's values: `try [Int](column)`, or `try [Int?](column)` if there are nulls.
    ///
    /// Throws `invalidArgument` if the values cannot be read as the Swift type, or if a value is
    /// null and the type is not optional.
    public init(_ array: ArrowArray) throws(ArrowError) {
        if array.nullCount == 0, array.type.isStored(as: Element.self) {
            let byteCount = array.length * MemoryLayout<Element>.size
            self.init(unsafeUninitializedCapacity: array.length) { target, count in
                UnsafeMutableRawBufferPointer(target).copyMemory(
                    from: UnsafeRawBufferPointer(
                        start: array.valuesBase + array.offset * MemoryLayout<Element>.size,
                        count: byteCount))
                count = array.length
            }
            withExtendedLifetime(array.owner) {}
            return
        }
        let column = try ArrowColumn<Element>(array)
        self.init()
        reserveCapacity(array.length)
        for (row, value) in column.enumerated() {
            guard let value = value ?? Element.arrowNull else {
                throw ArrowError(
                    .invalidArgument, "row \(row) is null: read the values as \(Element.self)?")
            }
            append(value)
        }
    }
}

extension ArrowRecordBatch {
    /// Copies the values of the first column with the given name:
    /// `let ids: [Int] = try batch.values("id")`. Use an optional type to read nulls.
    ///
    /// Throws the same errors as the subscript, and `invalidArgument` if a value is null and the
    /// type is not optional.
    public func values<Value: ArrowElement>(
        _ name: String, as type: Value.Type = Value.self
    ) throws(ArrowError) -> [Value] {
        let column = try requiredColumn(name)
        do throws(ArrowError) {
            return try [Value](column)
        } catch {
            throw ArrowError(error.code, "column \"\(name)\": \(error.message)")
        }
    }

    /// The first column with the name. Throws `invalidArgument`, naming those that there are.
    func requiredColumn(_ name: String) throws(ArrowError) -> ArrowArray {
        columns[try schema.requiredIndex(of: name)]
    }
}

extension ArrowSchema {
    /// The position of the first column with the name. Throws `invalidArgument`, naming those that there are.
    func requiredIndex(of name: String) throws(ArrowError) -> Int {
        guard let position = index(of: name) else {
            throw ArrowError(
                .invalidArgument,
                "there is no column \"\(name)\"; there are: "
                    + fields.map(\.name).joined(separator: ", "))
        }
        return position
    }
}

extension ArrowType {
    /// Whether the bytes of a column's values are those of an array of Swift values.
    func isStored(as swift: Any.Type) -> Bool {
        switch physicalType {
        case .int8: swift == Int8.self
        case .int16: swift == Int16.self
        case .int32: swift == Int32.self
        case .int64: swift == Int64.self || swift == Int.self
        case .uint8: swift == UInt8.self
        case .uint16: swift == UInt16.self
        case .uint32: swift == UInt32.self
        case .uint64: swift == UInt64.self || swift == UInt.self
        case .float32: swift == Float.self
        case .float64: swift == Double.self
        default: false
        }
    }
}

// MARK: Values

extension Bool: ArrowConvertible {
    public static func arrowField(_ name: String) -> ArrowField {
        ArrowField(name, .bool, nullable: false)
    }

    public func append(to column: ArrowColumnBuilder) { column.append(self) }
}

extension ArrowConvertible where Self: FixedWidthInteger {
    public static func arrowField(_ name: String) -> ArrowField {
        let type: ArrowType =
            switch (bitWidth, isSigned) {
            case (8, true): .int8
            case (16, true): .int16
            case (32, true): .int32
            case (_, true): .int64
            case (8, false): .uint8
            case (16, false): .uint16
            case (32, false): .uint32
            case (_, false): .uint64
            }
        return ArrowField(name, type, nullable: false)
    }

    public func append(to column: ArrowColumnBuilder) { column.append(self) }
}

extension Int: ArrowConvertible {}
extension Int8: ArrowConvertible {}
extension Int16: ArrowConvertible {}
extension Int32: ArrowConvertible {}
extension Int64: ArrowConvertible {}
extension UInt: ArrowConvertible {}
extension UInt8: ArrowConvertible {}
extension UInt16: ArrowConvertible {}
extension UInt32: ArrowConvertible {}
extension UInt64: ArrowConvertible {}

extension Double: ArrowConvertible {
    public static func arrowField(_ name: String) -> ArrowField {
        ArrowField(name, .float64, nullable: false)
    }

    public func append(to column: ArrowColumnBuilder) { column.append(self) }
}

extension Float: ArrowConvertible {
    public static func arrowField(_ name: String) -> ArrowField {
        ArrowField(name, .float32, nullable: false)
    }

    public func append(to column: ArrowColumnBuilder) { column.append(Double(self)) }
}

extension String: ArrowConvertible {
    public static func arrowField(_ name: String) -> ArrowField {
        ArrowField(name, .utf8, nullable: false)
    }

    public func append(to column: ArrowColumnBuilder) { column.append(self) }
}

extension ArrowInterval: ArrowConvertible {
    public static func arrowField(_ name: String) -> ArrowField {
        ArrowField(name, .interval(.monthDayNano), nullable: false)
    }

    public func append(to column: ArrowColumnBuilder) { column.append(self) }
}

/// A null where there is no value.
extension Optional: ArrowConvertible where Wrapped: ArrowConvertible {
    public static func arrowField(_ name: String) -> ArrowField {
        var field = Wrapped.arrowField(name)
        field.nullable = true
        return field
    }

    public func append(to column: ArrowColumnBuilder) {
        if let self { self.append(to: column) } else { column.appendNull() }
    }
}

/// A list; `[UInt8]` is binary.
extension Array: ArrowConvertible where Element: ArrowConvertible {
    public static func arrowField(_ name: String) -> ArrowField {
        let type = Element.self == UInt8.self ? .binary : ArrowType.list(Element.arrowField("item"))
        return ArrowField(name, type, nullable: false)
    }

    public func append(to column: ArrowColumnBuilder) {
        if column.type.itemField == nil, let bytes = self as? [UInt8] {
            return column.append(bytes)
        }
        column.appendList { items in
            for element in self { element.append(to: items) }
        }
    }
}
