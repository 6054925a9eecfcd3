extension ArrowType {
    /// Whether values are text that has to be valid UTF-8.
    public var isText: Bool {
        switch self {
        case .utf8, .largeUtf8, .utf8View: true
        default: false
        }
    }

    /// Whether values are bytes of any length: text or binary.
    public var isVariableLength: Bool {
        switch layout {
        case .variable32, .variable64, .view: true
        default: false
        }
    }

    /// Whether the type has child fields, or is dictionary-encoded or run-end encoded.
    public var isNested: Bool {
        switch layout {
        case .none, .bit, .fixedWidth, .variable32, .variable64, .view: false
        default: true
        }
    }

    /// The size of a value in bytes, or nil for bit-packed, variable-length and nested types.
    public var byteWidth: Int? {
        if case .fixedWidth(let width) = layout { width } else { nil }
    }

    /// Whether the type's values have an order, and are therefore supported by
    /// `ArrowArray.appendKeyBytes`.
    public var isOrdered: Bool {
        switch (self, physicalType) {
        // A month isn't always as long as so many days.
        case (.interval, _), (_, .nested): false
        default: true
        }
    }

    /// Whether the type can be used in a table's primary key. This is true for all ordered types
    /// except views, which tables store as plain strings and binary values.
    public var canBeKey: Bool {
        switch self {
        case .utf8View, .binaryView: false
        default: isOrdered
        }
    }

    /// The fields of a nested type, in the order of an array's children. A dictionary has none.
    public var children: [ArrowField] {
        switch self {
        case .list(let item), .largeList(let item), .listView(let item), .largeListView(let item),
            .fixedSizeList(let item, _):
            [item]
        case .struct(let fields): fields
        case .map(let entries, _): [entries]
        case .union(let union): union.fields
        case .runEndEncoded(let runEnds, let values): [runEnds, values]
        default: []
        }
    }

    /// Returns whether two types describe the same values. The names and metadata of nested fields
    /// are ignored, except for the names of struct and union fields.
    public func matches(_ other: ArrowType) -> Bool {
        matches(other, by: .all)
    }

    /// Like `matches(_:)`, but also ignores the nullability of nested fields. Use it if you
    /// validate the values yourself.
    public func hasSameValues(as other: ArrowType) -> Bool {
        matches(other, by: .zones)
    }

    /// As `hasSameValues(as:)`, but timestamps may have different time zones: a point in time is the
    /// same in all of them. With a zone and without one they aren't the same.
    package func hasSameBytes(as other: ArrowType) -> Bool {
        matches(other, by: [])
    }

    /// What is compared besides the kinds of the values.
    private struct Comparison: OptionSet {
        let rawValue: Int

        /// Whether nested fields may hold nulls.
        static let nullability = Comparison(rawValue: 1)
        /// Which time zone timestamps have.
        static let zones = Comparison(rawValue: 2)
        static let all: Comparison = [.nullability, .zones]
    }

    private func matches(_ other: ArrowType, by comparison: Comparison) -> Bool {
        func match(_ left: ArrowField, _ right: ArrowField, names: Bool) -> Bool {
            (!names || left.name.exact == right.name.exact)
                && (!comparison.contains(.nullability) || left.nullable == right.nullable)
                && left.type.matches(right.type, by: comparison)
        }
        func match(_ left: [ArrowField], _ right: [ArrowField]) -> Bool {
            left.count == right.count
                && zip(left, right).allSatisfy { match($0, $1, names: true) }
        }
        switch (self, other) {
        case (.list(let left), .list(let right)), (.largeList(let left), .largeList(let right)),
            (.listView(let left), .listView(let right)),
            (.largeListView(let left), .largeListView(let right)):
            return match(left, right, names: false)
        case (.fixedSizeList(let left, let size), .fixedSizeList(let right, let otherSize)):
            return size == otherSize && match(left, right, names: false)
        case (.struct(let left), .struct(let right)): return match(left, right)
        case (.map(let left, let sorted), .map(let right, let otherSorted)):
            let (ours, theirs) = (left.type.children, right.type.children)
            return sorted == otherSorted && ours.count == theirs.count
                && zip(ours, theirs).allSatisfy { match($0, $1, names: false) }
        case (.union(let left), .union(let right)):
            return left.mode == right.mode && left.typeIDs == right.typeIDs
                && match(left.fields, right.fields)
        case (
            .dictionary(let index, let value, let ordered),
            .dictionary(let otherIndex, let otherValue, let otherOrdered)
        ):
            return index == otherIndex && ordered == otherOrdered
                && value.matches(otherValue, by: comparison)
        case (.runEndEncoded(let ends, let values), .runEndEncoded(let otherEnds, let others)):
            return ends.type == otherEnds.type && match(values, others, names: false)
        case (.timestamp(let unit, _?), .timestamp(let otherUnit, _?))
        where !comparison.contains(.zones):
            return unit == otherUnit
        default: return self == other
        }
    }

    /// The type with every dictionary in it replaced by the type of its values.
    public var withoutDictionaries: ArrowType {
        func plain(_ field: ArrowField) -> ArrowField {
            var field = field
            field.type = field.type.withoutDictionaries
            return field
        }
        switch self {
        case .dictionary(_, let value, _): return value.withoutDictionaries
        case .list(let item): return .list(plain(item))
        case .largeList(let item): return .largeList(plain(item))
        case .listView(let item): return .listView(plain(item))
        case .largeListView(let item): return .largeListView(plain(item))
        case .fixedSizeList(let item, let size): return .fixedSizeList(plain(item), size: size)
        case .struct(let fields): return .struct(fields.map(plain))
        case .map(let entries, let sorted):
            return .map(entries: plain(entries), keysSorted: sorted)
        case .union(let union):
            return .union(
                ArrowUnionType(union.mode, union.fields.map(plain), typeIDs: union.typeIDs))
        case .runEndEncoded(let ends, let values):
            return .runEndEncoded(runEnds: ends, values: plain(values))
        default: return self
        }
    }

    /// The type with the other one's in place of each `null` in it, as far as both consist of the same.
    package func fillingNulls(from other: ArrowType) -> ArrowType {
        func fill(_ field: ArrowField, _ other: ArrowField?) -> ArrowField {
            var field = field
            if let other { field.type = field.type.fillingNulls(from: other.type) }
            return field
        }
        let item = other.itemField
        switch self {
        case .null: return other
        case .list(let field): return .list(fill(field, item))
        case .largeList(let field): return .largeList(fill(field, item))
        case .listView(let field): return .listView(fill(field, item))
        case .largeListView(let field): return .largeListView(fill(field, item))
        case .fixedSizeList(let field, let size):
            return .fixedSizeList(fill(field, item), size: size)
        case .map(let entries, let isSorted):
            return .map(entries: fill(entries, item), keysSorted: isSorted)
        case .struct(let fields):
            return .struct(
                fields.map { field in
                    fill(field, other.children.first { $0.name.exact == field.name.exact })
                })
        default: return self
        }
    }

    /// What a list, of any kind, or a map consists of.
    var itemField: ArrowField? {
        switch self {
        case .list(let item), .largeList(let item), .listView(let item), .largeListView(let item),
            .fixedSizeList(let item, _), .map(let item, _):
            item
        default: nil
        }
    }

    /// How many columns a column is made of, itself included.
    var columnCount: Int {
        children.reduce(1) { $0 + $1.type.columnCount }
    }

    /// How many dictionaries there are in the type, those of dictionaries' values included.
    var dictionaryCount: Int {
        if case .dictionary(_, let value, _) = self { return 1 + value.dictionaryCount }
        return children.reduce(0) { $0 + $1.type.dictionaryCount }
    }
}
