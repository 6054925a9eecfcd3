#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// A Swift type that `Codable` would take apart, but whose values are one value each in Arrow.
///
/// `type` is never a dictionary or runs here, but what they stand for.
protocol RowWholeValue {
    /// The type of a column for such values.
    static var columnType: ArrowType { get }
    /// Any value, to go on with while a schema is inferred.
    static var sample: Self { get }
    /// The value for a column of a type, not yet checked to fit; nil if the column takes what `Codable` makes of it.
    func value(for type: ArrowType) throws -> ArrowValue?
    /// Makes a value of a column's, which isn't null; nil to leave it to `Codable`.
    init?(_ value: ArrowValue, of type: ArrowType) throws
}

extension RowWholeValue {
    fileprivate func unfitting(_ type: ArrowType) -> RowCodingError {
        RowCodingError("is a \(Self.self), which a column of \(type) can't hold")
    }
}

// MARK: Times

extension Date: RowWholeValue {
    static var columnType: ArrowType { .timestamp(.microsecond, timezone: "UTC") }
    static var sample: Date { Date(timeIntervalSince1970: 0) }

    func value(for type: ArrowType) throws -> ArrowValue? {
        .int(try count(for: type))
    }

    /// The value of a column of a type.
    func count(for type: ArrowType) throws(RowCodingError) -> Int64 {
        let count: Double
        switch type {
        case .timestamp(let unit, _): count = timeIntervalSince1970 * Double(unit.perSecond)
        case .date32: count = (timeIntervalSince1970 / 86_400).rounded(.down)
        case .date64: count = (timeIntervalSince1970 / 86_400).rounded(.down) * 86_400_000
        default: throw unfitting(type)
        }
        guard let whole = Int64(exactly: count.rounded()) else {
            throw RowCodingError("is a Date outside of what \(type) can hold")
        }
        return whole
    }

    init?(_ value: ArrowValue, of type: ArrowType) {
        guard case .int(let count) = value else { return nil }
        self.init(count: count, of: type)
    }

    /// The reverse of `count(for:)`; nil for types that hold no points in time.
    init?(count: Int64, of type: ArrowType) {
        switch type {
        case .timestamp(let unit, _):
            let (seconds, rest) = count.floorDivided(by: unit.perSecond)
            self.init(
                timeIntervalSince1970: Double(seconds) + Double(rest) / Double(unit.perSecond))
        case .date32: self.init(timeIntervalSince1970: Double(count) * 86_400)
        case .date64: self.init(timeIntervalSince1970: Double(count) / 1000)
        default: return nil
        }
    }
}

extension Duration: RowWholeValue {
    static var columnType: ArrowType { .duration(.nanosecond) }
    static var sample: Duration { .zero }

    func value(for type: ArrowType) throws -> ArrowValue? {
        switch type {
        case .duration(let unit):
            // Rounded to the nearest, as points in time are.
            let step = Int128(1_000_000_000_000_000_000 / unit.perSecond)
            let (quotient, rest) = wholeAttoseconds.quotientAndRemainder(dividingBy: step)
            let rounded = quotient + (rest.magnitude * 2 >= step.magnitude ? rest.signum() : 0)
            guard let count = Int64(exactly: rounded) else {
                throw RowCodingError("is a Duration outside of what \(type) can hold")
            }
            return .int(count)
        case .list, .largeList, .listView, .largeListView, .fixedSizeList: return nil
        default: throw unfitting(type)
        }
    }

    private var wholeAttoseconds: Int128 {
        let (seconds, attoseconds) = components
        return Int128(seconds) * 1_000_000_000_000_000_000 + Int128(attoseconds)
    }

    init?(_ value: ArrowValue, of type: ArrowType) {
        guard case .int(let count) = value, case .duration(let unit) = type else { return nil }
        let (seconds, rest) = count.floorDivided(by: unit.perSecond)
        self.init(
            secondsComponent: seconds,
            attosecondsComponent: rest * (1_000_000_000_000_000_000 / unit.perSecond))
    }
}

// MARK: Bytes

extension Data: RowWholeValue {
    static var columnType: ArrowType { .binary }
    static var sample: Data { Data() }

    func value(for type: ArrowType) -> ArrowValue? { .bytes([UInt8](self)) }

    init?(_ value: ArrowValue, of type: ArrowType) {
        guard case .bytes(let bytes) = value else { return nil }
        self.init(bytes)
    }
}

extension Array: RowWholeValue where Element == UInt8 {
    static var columnType: ArrowType { .binary }
    static var sample: [UInt8] { [] }

    func value(for type: ArrowType) -> ArrowValue? { type.isBinary ? .bytes(self) : nil }

    init?(_ value: ArrowValue, of type: ArrowType) {
        guard case .bytes(let bytes) = value else { return nil }
        self = bytes
    }
}

extension ArrowType {
    fileprivate var isBinary: Bool {
        switch self {
        case .binary, .largeBinary, .binaryView, .fixedSizeBinary: true
        default: false
        }
    }
}

// MARK: Identifiers

extension UUID: RowWholeValue {
    static var columnType: ArrowType { .utf8 }
    static var sample: UUID { UUID(uuid: (0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)) }

    func value(for type: ArrowType) throws -> ArrowValue? {
        guard type.isBinary else {
            guard type.isText else { throw unfitting(type) }
            return .text(uuidString)
        }
        return .bytes(withUnsafeBytes(of: uuid) { [UInt8]($0) })
    }

    init?(_ value: ArrowValue, of type: ArrowType) throws {
        switch value {
        case .text(let text):
            guard let found = UUID(uuidString: text) else {
                throw RowCodingError("\"\(text)\" is not a valid UUID")
            }
            self = found
        case .bytes(let bytes):
            guard bytes.count == MemoryLayout<uuid_t>.size else {
                throw RowCodingError("\(bytes.count) bytes are not a valid UUID, which has 16")
            }
            self.init(uuid: bytes.withUnsafeBytes { $0.load(as: uuid_t.self) })
        default: return nil
        }
    }
}

extension URL: RowWholeValue {
    static var columnType: ArrowType { .utf8 }
    static var sample: URL { URL(filePath: "/") }

    func value(for type: ArrowType) throws -> ArrowValue? {
        if case .struct = type { return nil }
        guard type.isText else { throw unfitting(type) }
        return .text(absoluteString)
    }

    init?(_ value: ArrowValue, of type: ArrowType) throws {
        guard case .text(let text) = value else { return nil }
        guard let found = URL(string: text) else {
            throw RowCodingError("\"\(text)\" is not a valid URL")
        }
        self = found
    }
}

// MARK: Numbers

extension Decimal: RowWholeValue {
    static var columnType: ArrowType { .decimal128(precision: 38, scale: 18) }
    static var sample: Decimal { 0 }

    func value(for type: ArrowType) throws -> ArrowValue? {
        if case .struct = type { return nil }
        return try exactly("\(self)", type)
    }

    init?(_ value: ArrowValue, of type: ArrowType) throws {
        let text: String
        switch value {
        case .decimal(let number): text = ArrowValueText.decimal(number, type)
        case .int(let number): text = "\(number)"
        case .uint(let number): text = "\(number)"
        default: return nil
        }
        // A Decimal has 38 digits.
        guard let found = Decimal(string: text), let digits = type.decimalDigits,
            ArrowInt256(decimal: "\(found)", scale: digits.scale)
                == ArrowInt256(decimal: text, scale: digits.scale)
        else { throw RowCodingError("\(text) has more digits than a Decimal") }
        self = found
    }
}

extension RowWholeValue {
    /// A number in decimal digits as a column of decimals or integers has it.
    fileprivate func exactly(_ text: String, _ type: ArrowType) throws -> ArrowValue {
        guard let digits = type.decimalDigits else { throw unfitting(type) }
        if let number = ArrowInt256(decimal: text, scale: digits.scale),
            number.description.count(where: { $0 != "-" }) <= digits.precision
        {
            if type.isDecimal { return .decimal(number) }
            if let number = number.int128.flatMap({ Int64(exactly: $0) }) { return .int(number) }
            if let number = number.int128.flatMap({ UInt64(exactly: $0) }) { return .uint(number) }
        }
        throw RowCodingError("\(text) doesn't fit a column of \(type)")
    }
}

extension RowWholeValue where Self: FixedWidthInteger {
    static var columnType: ArrowType { .decimal128(precision: 38, scale: 0) }
    static var sample: Self { 0 }

    func value(for type: ArrowType) throws -> ArrowValue? {
        try exactly("\(self)", type)
    }

    init?(_ value: ArrowValue, of type: ArrowType) throws {
        let text = ArrowValueText.text(value, type)
        guard let found = Self(text) else {
            throw RowCodingError("\(text) can't be decoded as \(Self.self)")
        }
        self = found
    }
}

// `Codable` hands these to themselves.
extension Int128: RowWholeValue {}
extension UInt128: RowWholeValue {}

extension ArrowType {
    fileprivate var isDecimal: Bool {
        switch self {
        case .decimal32, .decimal64, .decimal128, .decimal256: true
        default: false
        }
    }

    /// How many digits a value has at most, and how many of them behind the point; nil for types that hold neither
    /// decimals nor integers.
    fileprivate var decimalDigits: (precision: Int, scale: Int)? {
        switch self {
        case .decimal32(let precision, let scale), .decimal64(let precision, let scale),
            .decimal128(let precision, let scale), .decimal256(let precision, let scale):
            (precision, scale)
        case .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64: (20, 0)
        default: nil
        }
    }
}
