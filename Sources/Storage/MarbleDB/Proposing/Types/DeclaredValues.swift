import MarbleArrow
import MarbleJSON
import MarbleQuery

/// Validates the values of a column with declared types, and gives each its one stored spelling.
struct DeclaredValues: Sendable {
    /// A value that isn't one of its field's type.
    private struct Misfit: Error {
        var value: ArrowValue
        var type: DeclaredType
    }

    /// Whether bytes are a value's stored spelling.
    private typealias Test = @Sendable (UnsafeRawBufferPointer) -> Bool

    /// DuckDB prints a `BIGNUM` in quadratic time, and can't be interrupted meanwhile.
    private static let bignumByteCountMax: Int = 16 << 10

    private let conversion: LeafConversion<Misfit>
    /// For a flat column of strings or bytes, which is then copied only if a value fails it.
    private let isStoredForm: Test?

    /// Nil if all values of the column's Arrow type are valid.
    init?(_ field: ArrowField) {
        guard field.hasDeclaredTypes,
            let conversion = LeafConversion<Misfit>(field, { $0.declaredType.flatMap(Self.step) })
        else { return nil }
        self.conversion = conversion
        isStoredForm = field.declaredType.flatMap(Self.test)
    }

    /// The values as they are stored; nil if the array has them so.
    ///
    /// - Throws: an error with the reason `invalidValue`, naming the first row whose value is none of its type.
    func normalized(_ array: ArrowArray, table: String) throws(DatabaseError) -> ArrowArray? {
        if let isStoredForm,
            (0..<array.length).allSatisfy({ row in
                array.isNull(row) || array.withBytes(at: row) { isStoredForm($0) }
            })
        {
            return nil
        }
        var row: Int = 0
        let values: ArrowColumnBuilder
        do throws(Misfit) { values = try conversion.convert(array, row: &row) } catch {
            throw DatabaseError(
                .invalidArgument,
                "table \"\(table)\": column \"\(conversion.field.name)\": row \(row) (counted from 0) has \(Self.shown(error.value)), which is not \(Self.expectation(error.type))",
                reason: .invalidValue)
        }
        return try withTableErrors(table) { try values.makeArray() }
    }

    private static func step(_ type: DeclaredType) -> LeafConversion<Misfit>.Step? {
        let normalize: @Sendable (ArrowValue) -> ArrowValue?
        switch type {
        case .hugeint, .tuple: return nil
        case .uuid: normalize = { $0.text.flatMap(UUIDText.canonical).map { .text($0) } }
        case .timeWithZone: normalize = { $0.text.flatMap(ZonedTime.init).map { .text($0.text) } }
        case .unsignedHugeint:
            normalize = { if case .decimal(let number) = $0, number.high == 0 { $0 } else { nil } }
        case .json, .enumeration, .bignum, .bit, .geometry:
            guard let isValid = test(type) else { return nil }
            normalize = { value in value.bytes.withUnsafeBytes(isValid) ? value : nil }
        }
        return { (value) throws(Misfit) in
            guard let normal = normalize(value) else { throw Misfit(value: value, type: type) }
            return normal
        }
    }

    private static func test(_ type: DeclaredType) -> Test? {
        switch type {
        case .uuid: return { UUIDText.isCanonical($0) }
        case .json: return { JSONSyntax.isValid($0) }
        case .enumeration(let labels):
            let known: Set<[UInt8]> = Set(labels.map { Array($0.text.utf8) })
            return { known.contains(Array($0)) }
        case .bignum: return { isBignum($0) }
        case .bit: return { isBitString($0) }
        case .geometry: return { WellKnownBinary.isValid($0) }
        case .timeWithZone, .hugeint, .unsignedHugeint, .tuple: return nil
        }
    }

    /// All bits of a negative number are inverted.
    private static func isBignum(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard bytes.count > 3, bytes.count - 3 <= bignumByteCountMax else { return false }
        let sign: UInt8 = bytes[0] & 0x80 == 0 ? 0xFF : 0
        let count: Int = bytes[..<3].reduce(0) { $0 << 8 | Int($1 ^ sign) } & 0x7F_FFFF
        return count == bytes.count - 3 && (count == 1 || bytes[3] != sign)
    }

    /// The padding is at the beginning, and its bits are set.
    private static func isBitString(_ bytes: UnsafeRawBufferPointer) -> Bool {
        bytes.count > 1 && bytes[0] < 8 && (~bytes[1]).leadingZeroBitCount >= bytes[0]
    }

    private static func shown(_ value: ArrowValue) -> String {
        switch value {
        case .text(let text): JSONValue.quoted(String(text.unicodeScalars.prefix(100)))
        case .decimal(let number): number.description
        default: "\(value.bytes.count) bytes"
        }
    }

    private static func expectation(_ type: DeclaredType) -> String {
        switch type {
        case .uuid: "a UUID; send 32 hexadecimal digits, with or without hyphens"
        case .json: "valid JSON; send a serialized JSON value, with quotes around a string"
        case .enumeration:
            "a label of \(String(type.name.unicodeScalars.prefix(300))); send one of the labels, or change the column's type"
        case .timeWithZone: "a TIME WITH TIME ZONE; send a string such as 12:30:00+02:00"
        case .unsignedHugeint: "a UHUGEINT; send an integer from 0 to 2^128 - 1"
        case .geometry: "a GEOMETRY; send ISO well-known binary"
        case .bignum:
            "a BIGNUM of at most \(bignumByteCountMax) bytes in DuckDB's binary form; send bytes that a query returned, or insert a smaller value with SQL"
        case .bit, .hugeint, .tuple:
            "a \(type.name) in DuckDB's binary form; send bytes that a query returned, or insert the value with SQL"
        }
    }
}

extension ArrowValue {
    fileprivate var text: String? { if case .text(let text) = self { text } else { nil } }

    fileprivate var bytes: [UInt8] {
        if case .bytes(let bytes) = self { bytes } else { Array((text ?? "").utf8) }
    }
}
