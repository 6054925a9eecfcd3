/// One value of any type: for what isn't worth a column, and for types known only when running.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public indirect enum ArrowValue: Sendable, Hashable {
    /// A null value.
    case null
    /// A Boolean value.
    case bool(Bool)
    /// A signed integer, date, time, timestamp, duration or count of months, in the column's unit.
    case int(Int64)
    /// An unsigned integer.
    case uint(UInt64)
    /// A half-, single- or double-precision floating-point number.
    case double(Double)
    /// The unscaled value of a decimal.
    case decimal(ArrowInt256)
    /// A calendar interval with components other than months.
    case interval(ArrowInterval)
    /// A string.
    case text(String)
    /// A variable-size or fixed-size binary value.
    case bytes([UInt8])
    /// The items of a list of any kind.
    case list([ArrowValue])
    /// A struct's values in the order of its fields.
    case structure([ArrowValue])
    /// A map's entries, in order.
    case map([Entry])
    /// A union's value and the type ID of its field.
    case union(typeID: Int8, ArrowValue)

    /// A map's key and value.
    public struct Entry: Sendable, Hashable {
        /// The key.
        public var key: ArrowValue
        /// The value.
        public var value: ArrowValue

        /// Creates an entry.
        public init(key: ArrowValue, value: ArrowValue) {
            self.key = key
            self.value = value
        }
    }

    /// Whether two values are equal. Strings are equal only if their UTF-8 bytes are, as in Arrow; `String` itself also
    /// equates composed and decomposed accents.
    public static func == (left: ArrowValue, right: ArrowValue) -> Bool {
        switch (left, right) {
        case (.null, .null): true
        case (.bool(let left), .bool(let right)): left == right
        case (.int(let left), .int(let right)): left == right
        case (.uint(let left), .uint(let right)): left == right
        case (.double(let left), .double(let right)): left == right
        case (.decimal(let left), .decimal(let right)): left == right
        case (.interval(let left), .interval(let right)): left == right
        case (.text(let left), .text(let right)): left.exact == right.exact
        case (.bytes(let left), .bytes(let right)): left == right
        case (.list(let left), .list(let right)), (.structure(let left), .structure(let right)):
            left == right
        case (.map(let left), .map(let right)): left == right
        case (.union(let leftID, let left), .union(let rightID, let right)):
            leftID == rightID && left == right
        default: false
        }
    }
}

extension ArrowArray {
    /// Returns the value of a row of any type. Dictionary-encoded and run-end encoded values are
    /// decoded. Traps if the row is out of range.
    public func value(at row: Int) -> ArrowValue {
        checkRow(row)
        // The nulls of unions and runs are their values' own.
        if layout.hasValidity && isNullUnchecked(row) { return .null }
        switch physicalType {
        case .bit: return .bool(bool(at: row))
        case .int8, .int16, .int32, .int64: return .int(int64(at: row))
        case .uint8, .uint16, .uint32, .uint64: return .uint(uint64(at: row))
        case .float16, .float32, .float64: return .double(double(at: row))
        case .decimal32, .decimal64, .decimal128, .decimal256:
            return .decimal(decimal256(at: row))
        case .dayTime, .monthDayNano: return .interval(interval(at: row))
        case .fixedSizeBinary, .variable32, .variable64, .view:
            return type.isText ? .text(string(at: row)) : .bytes(bytes(at: row).bytes)
        case .nested: return nestedValue(row)
        }
    }

    private func nestedValue(_ row: Int) -> ArrowValue {
        switch layout {
        case .none: return .null
        case .structure:
            return .structure(children.map { $0.value(at: offset + row) })
        case .sparseUnion, .denseUnion:
            let (child, position) = unionValue(row)
            return .union(typeID: load(Int8.self, row), child.value(at: position))
        case .runEndEncoded: return children[1].value(at: run(of: row))
        case .dictionary: return dictionary?.value(at: dictionaryIndex(row)) ?? .null
        default:
            let items = children[0]
            guard case .map = type else { return .list(itemRange(row).map { items.value(at: $0) }) }
            return .map(
                itemRange(row).map { item in
                    ArrowValue.Entry(
                        key: items.children[0].value(at: items.offset + item),
                        value: items.children[1].value(at: items.offset + item))
                })
        }
    }
}

extension ArrowColumnBuilder {
    /// Appends a value of the column's type.
    public func append(_ value: ArrowValue) {
        if layout == .runEndEncoded { return appendRun(of: value) { $0.append(value) } }
        if value == .null { return appendNull() }
        if case .dictionary = layout { return appendNumber(of: value) { $0.append(value) } }
        switch value {
        case .null: break
        case .bool(let value): append(value)
        case .int(let value): append(value)
        case .uint(let value): append(value)
        case .double(let value):
            if physicalType == .float16 {
                append(halfPrecisionBits: value.halfPrecisionBits)
            } else {
                append(value)
            }
        case .decimal(let value): append(decimal: value)
        case .interval(let value): append(value)
        case .text(let value): append(value)
        case .bytes(let value): append(value)
        case .list(let items): appendList { builder in items.forEach { builder.append($0) } }
        case .structure(let values):
            appendStruct { fields in
                // Fields that get none, or more than one, are noticed.
                for (field, value) in zip(fields, values) { field.append(value) }
                for value in values.dropFirst(fields.count) { fields.last?.append(value) }
            }
        case .map(let entries):
            appendMap { keys, values in
                for entry in entries {
                    keys.append(entry.key)
                    values.append(entry.value)
                }
            }
        case .union(let typeID, let value): appendUnion(typeID: typeID) { $0.append(value) }
        }
    }
}
