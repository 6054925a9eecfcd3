/// The unit of times, timestamps and durations.
public enum ArrowTimeUnit: UInt8, Sendable, Hashable, CaseIterable {
    /// 1 s.
    case second
    /// 10⁻³ s.
    case millisecond
    /// 10⁻⁶ s.
    case microsecond
    /// 10⁻⁹ s.
    case nanosecond
}

/// The unit of a calendar interval.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum ArrowIntervalUnit: UInt8, Sendable, Hashable, CaseIterable {
    /// Months, as 32-bit integers; 12 are a year.
    case yearMonth
    /// Days and milliseconds, each a 32-bit integer.
    case dayTime
    /// Months and days, each a 32-bit integer, and nanoseconds, a 64-bit integer.
    case monthDayNano
}

/// The logical type of a column (Arrow columnar format 1.5, "Data Types"; Schema.fbs).
///
/// The names and metadata of nested fields are part of the type, and `==` compares them. To compare
/// only what affects the values, use `matches(_:)`.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum ArrowType: Sendable, Hashable {
    /// Every value is null.
    case null
    /// True or false, one bit each.
    case bool
    /// Signed integers.
    case int8, int16, int32, int64
    /// Unsigned integers.
    case uint8, uint16, uint32, uint64
    /// Numbers of half, single and double precision (IEEE 754).
    case float16, float32, float64
    /// Text and bytes with 32-bit offsets: at most 2 GiB in one array.
    case utf8, binary
    /// Text and bytes with 64-bit offsets.
    case largeUtf8, largeBinary
    /// Strings and binary values as 16-byte views, which store values of up to 12 bytes inline.
    case utf8View, binaryView
    /// Values of `byteWidth` bytes each, at least 1.
    case fixedSizeBinary(byteWidth: Int)
    /// Days since 1970-01-01.
    case date32
    /// Milliseconds since 1970-01-01, whole days.
    case date64
    /// Time since midnight, in seconds or milliseconds.
    case time32(ArrowTimeUnit)
    /// Time since midnight, in microseconds or nanoseconds.
    case time64(ArrowTimeUnit)
    /// Time since 1970-01-01T00:00:00: in UTC if the type has a time zone, and in an unspecified
    /// zone otherwise.
    case timestamp(ArrowTimeUnit, timezone: String?)
    /// An elapsed time, independent of the calendar.
    case duration(ArrowTimeUnit)
    /// A calendar interval.
    case interval(ArrowIntervalUnit)
    /// An exact number: a 32-bit integer divided by 10 to the power of `scale`.
    case decimal32(precision: Int, scale: Int)
    /// An exact number: a 64-bit integer divided by 10 to the power of `scale`.
    case decimal64(precision: Int, scale: Int)
    /// An exact number: a 128-bit integer divided by 10 to the power of `scale`.
    case decimal128(precision: Int, scale: Int)
    /// An exact number: a 256-bit integer divided by 10 to the power of `scale`.
    case decimal256(precision: Int, scale: Int)
    /// A variable-length list with 32-bit offsets.
    indirect case list(ArrowField)
    /// A variable-length list with 64-bit offsets.
    indirect case largeList(ArrowField)
    /// A list view, in which each list has a 32-bit offset and its own size.
    indirect case listView(ArrowField)
    /// A list view, in which each list has a 64-bit offset and its own size.
    indirect case largeListView(ArrowField)
    /// A list of exactly `size` values.
    indirect case fixedSizeList(ArrowField, size: Int)
    /// One value of each field.
    case `struct`([ArrowField])
    /// A map. `entries` is a struct of two fields, of which the first is the non-nullable key.
    indirect case map(entries: ArrowField, keysSorted: Bool)
    /// A value of one of several fields.
    indirect case union(ArrowUnionType)
    /// Dictionary-encoded values: indices into a dictionary. `index` is an integer type.
    indirect case dictionary(index: ArrowType, value: ArrowType, isOrdered: Bool)
    /// Run-end encoded values. `runEnds` is a non-nullable integer of 16, 32 or 64 bits.
    indirect case runEndEncoded(runEnds: ArrowField, values: ArrowField)
}

/// The fields, layout and type IDs of a union.
public struct ArrowUnionType: Sendable, Hashable {
    /// The memory layout of a union.
    public enum Mode: UInt8, Sendable, Hashable {
        /// Each field has as many values as the union.
        case sparse
        /// Each field stores only its own values, and the union stores offsets into them.
        case dense
    }

    /// The memory layout.
    public var mode: Mode
    /// The union's alternatives.
    public var fields: [ArrowField]
    /// The type ID of each field, from 0 to 127.
    public var typeIDs: [Int8]

    /// Creates a union type. By default, type IDs are assigned in field order from 0.
    public init(_ mode: Mode, _ fields: [ArrowField], typeIDs: [Int8]? = nil) {
        self.mode = mode
        self.fields = fields
        self.typeIDs = typeIDs ?? (0..<fields.count).map { Int8(clamping: $0) }
    }

    /// The index of the field with the given type ID, or nil if there is none.
    public func position(ofTypeID typeID: Int8) -> Int? {
        typeIDs.firstIndex(of: typeID)
    }
}
