internal import MarbleArrow
internal import MarbleQuery

/// A column whose stored values a scan compares exactly as DuckDB compares what it receives for them.
struct ScanColumn {
    let field: ArrowField
    /// Whether that also holds for `<` and `>`.
    let isOrdered: Bool

    /// The years 1 to 9999, which a condition can spell.
    private static let moments: Range<Int128> =
        -719_162 * ScanValue.nanosecondsPerDay..<2_932_897 * ScanValue.nanosecondsPerDay

    /// Nil for any other column.
    init?(_ field: ArrowField) {
        switch field.declaredType {
        case nil, .hugeint, .uuid: isOrdered = true
        case .enumeration, .json: isOrdered = false
        default: return nil
        }
        switch field.type {
        case .bool, .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64, .float32,
            .float64, .date32, .time32, .time64, .timestamp, .utf8, .largeUtf8, .utf8View, .binary,
            .largeBinary, .binaryView, .fixedSizeBinary:
            break
        case .decimal32(let precision, let scale), .decimal64(let precision, let scale),
            .decimal128(let precision, let scale):
            guard scale >= 0, scale <= precision else { return nil }
        default: return nil
        }
        self.field = field
    }

    private var isUUID: Bool { field.extensionName == "arrow.uuid" }

    /// The scale of an integer or decimal column; nil for others.
    private var scale: Int? {
        switch field.type {
        case .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64: 0
        case .decimal32(_, let scale), .decimal64(_, let scale), .decimal128(_, let scale): scale
        default: nil
        }
    }

    /// Whether DuckDB's vectors have the same integers or strings as the stored values, so that their bounds apply unchanged.
    var hasBounds: Bool {
        switch field.type {
        case .utf8, .largeUtf8: field.declaredType == nil
        case .date32, .timestamp(_, timezone: nil), .timestamp(.microsecond, _): true
        default: scale != nil
        }
    }

    // MARK: Conditions

    /// A comparison that is true for the same values, with a constant that a condition accepts for this column.
    func aligned(_ sign: ScanPredicate.Sign, _ value: ScanValue) -> (ScanPredicate.Sign, ScanValue)
    {
        guard field.type == .date32, case .moment(let moment) = value, sign != .notEqual else {
            return (sign, value)
        }
        let day: Int128 = ScanValue.nanosecondsPerDay
        let time: Int128 = (moment % day + day) % day
        guard time != 0, sign != .equal else { return (sign, value) }
        let isLower: Bool = sign == .greater || sign == .greaterOrEqual
        return (isLower ? .greater : .lessOrEqual, .moment(moment - time))
    }

    /// The value as a parameter of a condition; nil if it has none.
    func parameter(_ value: ScanValue) -> String? {
        switch (value, field.type) {
        case (.bool(let value), .bool): return value ? "true" : "false"
        case (.number(let number, 0), _) where scale != nil: return String(number)
        case (.number(let number, let digits), _) where scale != nil:
            return ArrowValueText.text(
                .decimal(ArrowInt256(number)), .decimal128(precision: 38, scale: digits))
        case (.float(let number), .float32), (.float(let number), .float64): return "\(number)"
        case (.float(let number), _) where scale == 0 && abs(number) < 0x1p53: return "\(number)"
        case (.moment(let moment), .date32) where Self.moments.contains(moment):
            let (days, rest) = moment.quotientAndRemainder(dividingBy: ScanValue.nanosecondsPerDay)
            return rest == 0 ? ArrowValueText.text(.int(Int64(days)), .date32) : nil
        case (.moment(let moment), .timestamp) where Self.moments.contains(moment):
            let day: Int128 = ScanValue.nanosecondsPerDay
            let time: Int128 = (moment % day + day) % day
            return ArrowValueText.text(.int(Int64((moment - time) / day)), .date32) + " "
                + ArrowValueText.text(.int(Int64(time)), .time64(.nanosecond))
        case (.clock(let time), .time32), (.clock(let time), .time64):
            guard (0..<ScanValue.nanosecondsPerDay).contains(time) else { return nil }
            return ArrowValueText.text(.int(Int64(time)), .time64(.nanosecond))
        case (.text(let bytes), _) where field.type.isText || isUUID:
            return String(decoding: bytes, as: UTF8.self)
        case (.bytes(let bytes), _) where isUUID:
            return bytes.count == 16 ? UUIDText.canonical(bytes: bytes) : nil
        case (.bytes(let bytes), .binary), (.bytes(let bytes), .largeBinary),
            (.bytes(let bytes), .binaryView), (.bytes(let bytes), .fixedSizeBinary):
            return "\\x" + BinaryText.hexadecimal(bytes)
        default: return nil
        }
    }

    // MARK: Keys

    /// The stored value that equals a value: `null` if the column can't have one, and nil if that is unknown.
    func stored(_ value: ScanValue) -> ArrowValue? {
        func count(_ nanoseconds: Int128, per unit: Int128, bitCount: Int) -> ArrowValue {
            guard nanoseconds.isMultiple(of: unit) else { return .null }
            return integer(nanoseconds / unit, bitCount: bitCount)
        }
        func integer(_ number: Int128, bitCount: Int) -> ArrowValue {
            let limit: Int128 = 1 << (bitCount - 1)
            return (-limit..<limit).contains(number) ? .int(Int64(number)) : .null
        }
        let bitCount: Int = 8 * (field.type.byteWidth ?? 0)
        switch (value, field.type) {
        case (.bool(let value), .bool): return .bool(value)
        case (.number(let number, 0), .int8), (.number(let number, 0), .int16),
            (.number(let number, 0), .int32), (.number(let number, 0), .int64):
            return integer(number, bitCount: bitCount)
        case (.number(let number, 0), .uint8), (.number(let number, 0), .uint16),
            (.number(let number, 0), .uint32), (.number(let number, 0), .uint64):
            return (0..<1 << bitCount).contains(number) ? .uint(UInt64(number)) : .null
        case (.number(let number, let digits), .decimal128(let precision, let scale))
        where digits == scale:
            let limit: UInt128 = (0..<precision).reduce(1) { product, _ in product * 10 }
            return number.magnitude < limit ? .decimal(ArrowInt256(number)) : nil
        case (.moment(let moment), .date32) where Self.moments.contains(moment):
            return count(moment, per: ScanValue.nanosecondsPerDay, bitCount: bitCount)
        case (.moment(let moment), .timestamp(let unit, _)) where Self.moments.contains(moment):
            return count(moment, per: Int128(1_000_000_000 / unit.perSecond), bitCount: bitCount)
        case (.text(let bytes), .utf8), (.text(let bytes), .largeUtf8):
            return .text(String(decoding: bytes, as: UTF8.self))
        case (.text(let bytes), _) where isUUID:
            return BinaryText.uuid(String(decoding: bytes, as: UTF8.self)).map(ArrowValue.bytes)
        case (.bytes(let bytes), .binary), (.bytes(let bytes), .largeBinary): return .bytes(bytes)
        case (.bytes(let bytes), .fixedSizeBinary(let width)):
            return bytes.count == width ? .bytes(bytes) : .null
        default: return nil
        }
    }
}
