internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleQuery
internal import NIOCore

/// Turns the values of one parameter into the columns that a statement is run with.
struct TypedParameter: Sendable {
    /// What the client is told, and sends.
    let oid: UInt32
    let field: ArrowField
    private let kind: ValueKind
    /// That of the items of a list, or else of the value.
    private let leafKind: ValueKind
    /// Whether the client sends text in both formats.
    private let isString: Bool
    /// The same for the items of an array that is cast to `numeric[]`.
    private let hasStringItems: Bool
    private let context: ArrowField
    private let hasKnownFormat: Bool
    /// Whether DuckDB may refuse a decimal in its place.
    private let isForInteger: Bool
    /// Whether a value is compared or computed with, so that rounding it would change the result.
    var isOperand: Bool = false
    var isFactor: Bool = false
    var isOnlyInArithmetic: Bool = false
    /// Whether DuckDB casts a value to the type of its context.
    var isConverted: Bool = false

    /// - Parameters:
    ///   - oid: the type that the client has declared or cast it to.
    ///   - context: the type that its place in the statement requires.
    init(oid: UInt32?, context: ArrowField, isCastToNumeric: Bool) {
        let (given, natural) = (oid.flatMap(PostgresType.init(oid:)), PostgresType(context))
        let contextKind = ValueKind(context)
        self.oid = oid ?? natural.oid
        hasKnownFormat = oid == nil || given != nil
        isString = given.map { ValueKind($0.field) == .text } ?? false
        hasStringItems = isCastToNumeric && given?.field.item.map { ValueKind($0) } == .text
        self.context = context
        if let given {
            // DuckDB's casts from strings would read other spellings than PostgreSQL's.
            let followsContext =
                switch contextKind {
                case .array, .document:
                    isString || hasStringItems || given.field.declaredType == .json
                case .bytes, .date, .timestamp, .interval: isString
                default: isString && isCastToNumeric
                }
            field = followsContext ? context : given.field
        } else {
            // A narrower type than the announced one would round or refuse a value that is only compared.
            field =
                switch contextKind {
                case .integer, .timestamp(.second, _), .timestamp(.millisecond, _): natural.field
                default: context
                }
        }
        isForInteger =
            ValueKind(context.leaf) == .bignum || contextKind == .unsigned
            || contextKind == .hugeint
        (kind, leafKind) = (ValueKind(field), ValueKind(field.leaf))
    }

    var isNumeric: Bool { leafKind.isNumeric }

    /// The memory of an array's item while the array is converted.
    static let itemByteCount: Int = 128

    /// At least the number of items and inner arrays in an array's text.
    static func itemCount(inText bytes: some Sequence<UInt8>) -> Int {
        bytes.count { $0 == UInt8(ascii: ",") || $0 == UInt8(ascii: "{") }
    }

    /// The same for a binary array, which declares each dimension's length and lower bound after 12 bytes.
    private static func itemCount(inBinary array: ByteBuffer) -> Int {
        var bytes = array
        guard let (dimensionCount, _) = bytes.readMultipleIntegers(as: (UInt32, UInt64).self),
            dimensionCount <= ArrayValue.depthMax
        else { return 0 }
        var sum = 0
        var count = 1
        for _ in 0..<dimensionCount {
            guard let (length, _) = bytes.readMultipleIntegers(as: (UInt32, UInt32).self) else {
                break
            }
            // Each item has a length of 4 bytes.
            count = min(count * Int(length), array.readableBytes / 4)
            sum += count
        }
        return sum
    }

    /// Estimates the memory that `column` needs.
    func byteCount(toConvert value: ParameterValue) -> Int {
        guard let bytes = value.bytes else { return 0 }
        guard kind.isNested else { return 2 * bytes.readableBytes }
        let itemCount = bytes.withUnsafeReadableBytes { Self.itemCount(inText: $0) }
        let binaryItemCount =
            isString || value.format == .text ? 0 : Self.itemCount(inBinary: bytes)
        return 3 * bytes.readableBytes + (isNumeric ? 3 : 1) * Self.itemByteCount
            * max(itemCount, binaryItemCount)
    }

    func column(of value: ParameterValue, style: TextStyle) throws -> ArrowArray {
        guard let bytes = value.bytes else { return try column(.null, of: field, style: style) }
        guard hasKnownFormat || value.format == .text else {
            throw WireError(
                .featureNotSupported,
                "the binary format of the type with OID \(oid) isn't supported; send the value as text"
            )
        }
        let format = isString ? .text : value.format
        return try bytes.withUnsafeReadableBytes { bytes in
            do { return try column(of: bytes, format: format, style: style) } catch let flaw
                as ValueFlaw
            {
                // DuckDB's literals have further spellings, such as `epoch` and `[a, b]`.
                let mayBeLiteral =
                    kind.isNested
                    ? bytes.first == 0x5B || bytes.contains(0x27)
                    : "DT".contains(PostgresType(field).category)
                if format == .text, flaw == .malformed, mayBeLiteral,
                    let text = try? column(
                        .element(Array(bytes)), of: PostgresType.text.field, style: style)
                {
                    return text
                }
                throw flaw.error(field, format: format, reading: bytes)
            }
        }
    }

    private func column(of bytes: UnsafeRawBufferPointer, format: ValueFormat, style: TextStyle)
        throws -> ArrowArray
    {
        let isArray =
            kind == .array
            && (format == .text ? ValueReader(trimming: bytes).next == 0x7B : bytes.first == 0)
        guard isArray || kind.isNumeric else {
            let decoder = ValueDecoder(
                field, ArrowColumnBuilder(field.type, expectedCount: 1), style: style)
            if format == .text {
                try decoder.append(text: bytes)
            } else {
                try decoder.append(binary: bytes)
            }
            return try bindable(decoder)
        }
        // PostgreSQL's types fix neither the dimensions of an array nor the digits of a number.
        var leaf = field.leaf
        var value =
            isArray
            ? try ArrayValue(
                bytes, format: format, of: (hasStringItems ? .text : PostgresType(leaf)).oid)
            : .element(Array(bytes))
        if isConverted { try value.checkCast(to: context) }
        if isNumeric {
            var numbers: [NumericValue] = []
            value = try value.map { (bytes) throws(ValueFlaw) in
                let number = try NumericValue(bytes, format: hasStringItems ? .text : format)
                numbers.append(number)
                return number.text
            }
            leaf = ArrowField("item", try type(for: numbers))
        }
        let whole = (0..<value.depth).reduce(leaf) { item, _ in ArrowField("item", .list(item)) }
        return try column(value, of: whole, as: isNumeric ? .text : format, style: style)
    }

    /// Without such a context, DuckDB may compare two long numbers as strings.
    private var hasWideContext: Bool {
        [.bignum, .hugeint, .unsigned, .float4, .float8].contains(ValueKind(context.leaf))
    }

    /// A type that keeps all digits. DuckDB casts a string to the type of its context.
    private func type(for numbers: [NumericValue]) throws -> ArrowType {
        if let (precision, scale) = NumericValue.digits(of: numbers) {
            if scale == 0, isForInteger || precision > 38 {
                guard !isOperand || isOnlyInArithmetic || hasWideContext else {
                    throw WireError.tooManyDigits
                }
                return precision <= 18 ? .int64 : .utf8
            }
            // DuckDB multiplies decimals of up to 18 digits in 64 bits.
            if precision <= 38 {
                return .decimal128(precision: max(precision, isFactor ? 19 : 0), scale: scale)
            }
        }
        guard isOperand else { return .utf8 }
        guard numbers.allSatisfy({ $0.exactDouble != nil }) else { throw WireError.tooManyDigits }
        return .float64
    }

    private func column(
        _ value: ArrayValue, of field: ArrowField, as format: ValueFormat = .text, style: TextStyle
    ) throws -> ArrowArray {
        let decoder = ValueDecoder(field, ArrowColumnBuilder(field.type), style: style)
        try decoder.append(value, as: format)
        return try bindable(decoder)
    }

    /// The values without declared types. DuckDB would take some stored forms for blobs or decimals, so those become strings.
    private func bindable(_ decoder: ValueDecoder) throws -> ArrowArray {
        var column = try decoder.finish()
        guard decoder.field.hasDeclaredTypes else { return column }
        let conversion = LeafConversion<Never>(decoder.field) { leaf in
            let kind = ValueKind(leaf)
            guard [.bits, .bignum, .hugeint].contains(kind) else { return nil }
            leaf.type = .utf8
            return { value in
                var text = ValueWriter()
                if case .decimal(let number) = value { text.write(decimal: number, scale: 0) }
                if case .bytes(let bytes) = value {
                    bytes.withUnsafeBytes {
                        if kind == .bits {
                            text.write(bits: $0, as: .text)
                        } else {
                            text.write(bignum: $0)
                        }
                    }
                }
                return .text(text.string)
            }
        }
        var row = 0
        if let conversion { column = try conversion.convert(column, row: &row).makeArray() }
        return try column.converted(
            to: ArrowField("", column.type).withoutDeclaredTypes.type, name: "")
    }
}
