/// Makes a column of values that are written as text.
final class TextColumn {
    let field: ArrowField
    let builder: ArrowColumnBuilder
    /// What the column's values, or those of its dictionary, are.
    private let type: ArrowType
    private let kind: Kind

    /// How values are read, without the parts that types have.
    private enum Kind {
        case text
        case integer(ClosedRange<Int64>)
        case unsigned(max: UInt64)
        case float
        case timestamp(ArrowTimeUnit)
        case date(perDay: Int64)
        case rare

        init(_ type: ArrowType) {
            switch type {
            case .utf8, .largeUtf8, .utf8View: self = .text
            case .int8: self = .integer(Int64(Int8.min)...Int64(Int8.max))
            case .int16: self = .integer(Int64(Int16.min)...Int64(Int16.max))
            case .int32: self = .integer(Int64(Int32.min)...Int64(Int32.max))
            case .int64: self = .integer(.min ... .max)
            case .uint8: self = .unsigned(max: UInt64(UInt8.max))
            case .uint16: self = .unsigned(max: UInt64(UInt16.max))
            case .uint32: self = .unsigned(max: UInt64(UInt32.max))
            case .uint64: self = .unsigned(max: .max)
            case .float16, .float32, .float64: self = .float
            case .timestamp(let unit, _): self = .timestamp(unit)
            case .date32: self = .date(perDay: 1)
            case .date64: self = .date(perDay: 86_400_000)
            default: self = .rare
            }
        }
    }

    /// Throws `unsupportedType` if values of the field's type can't be read from text. `builder` is for values that are parts
    /// of others.
    init(_ field: ArrowField, _ builder: ArrowColumnBuilder? = nil) throws(ArrowError) {
        if let flaw = field.type.flaw {
            throw ArrowError(.invalidArgument, "column \"\(field.name)\": \(flaw)")
        }
        type = field.type.valueType
        kind = Kind(type)
        isText = type.isText
        holdsEmpty = type.isVariableLength
        if case .interval = type { throw Self.unsupported(field) }
        if type.isNested { throw Self.unsupported(field) }
        self.field = field
        self.builder = builder ?? ArrowColumnBuilder(field.type)
    }

    private static func unsupported(_ field: ArrowField) -> ArrowError {
        ArrowError(
            .unsupportedType,
            "column \"\(field.name)\": values of \(field.type) can't be read from text")
    }

    /// Whether what is read is text, so that every value but an absent one is.
    let isText: Bool

    /// Whether a value without a single byte is one.
    let holdsEmpty: Bool

    /// Appends a value; returns false, and appends nothing, if the text is no value of the type.
    func append(_ bytes: UnsafeRawBufferPointer) -> Bool {
        switch kind {
        case .text:
            guard UTF8Check.isValid(bytes) else { return false }
            builder.append(bytes: bytes)
        case .integer(let range):
            guard let value = TextNumber.integer(bytes.trimmed), range.contains(value) else {
                return false
            }
            builder.append(signed: value)
        case .unsigned(let max):
            guard let value = TextNumber.unsigned(bytes.trimmed), value <= max else { return false }
            builder.append(unsigned: value)
        case .float:
            guard let value = TextNumber.double(bytes.trimmed) else { return false }
            builder.append(value)
        case .timestamp(let unit):
            guard let count = Self.count(bytes.trimmed, unit) else {
                return append(infinity: bytes)
            }
            builder.append(signed: count)
        case .date(let perDay):
            guard let seconds = Self.count(bytes.trimmed, .second), seconds % 86_400 == 0 else {
                return append(infinity: bytes)
            }
            builder.append(signed: seconds / 86_400 * perDay)
        case .rare: return append(rare: String(decoding: bytes.trimmed, as: UTF8.self))
        }
        return true
    }

    private func append(infinity bytes: UnsafeRawBufferPointer) -> Bool {
        guard let value = InfiniteTime(bytes.trimmed)?.value(in: type) else { return false }
        builder.append(signed: value)
        return true
    }

    private static func count(_ bytes: UnsafeRawBufferPointer, _ unit: ArrowTimeUnit) -> Int64? {
        if let moment = TextMoment(bytes) { return moment.count(unit) }
        return count(TimeText.moment(String(decoding: bytes, as: UTF8.self)), unit)
    }

    /// So many nanoseconds in a unit; nil if something would be lost.
    private static func count(_ nanoseconds: Int128?, _ unit: ArrowTimeUnit) -> Int64? {
        let step = Int128(1_000_000_000 / unit.perSecond)
        guard let nanoseconds, nanoseconds.isMultiple(of: step) else { return nil }
        return Int64(exactly: nanoseconds / step)
    }

    private func append(rare text: String) -> Bool {
        switch type {
        case .bool:
            guard let value = Self.bool(text) else { return false }
            builder.append(value)
        case .time32(let unit), .time64(let unit):
            guard let count = Self.count(TimeText.time(text), unit) else { return false }
            builder.append(count)
        case .duration(let unit):
            guard let count = Self.count(TimeText.duration(text), unit) else { return false }
            builder.append(count)
        case .decimal32(let precision, let scale), .decimal64(let precision, let scale),
            .decimal128(let precision, let scale), .decimal256(let precision, let scale):
            guard case .at(let value)? = ExactNumber(text)?.place(scale: scale) else {
                return false
            }
            let limit = ArrowInt256.powerOfTen(precision)
            guard limit.negated < value, value < limit else { return false }
            builder.append(decimal: value)
        case .binary, .largeBinary, .binaryView, .fixedSizeBinary:
            let isUUID = type == .fixedSizeBinary(byteWidth: 16)
            let bytes =
                (isUUID ? BinaryText.uuid(text) : nil) ?? BinaryText.bytes(hexadecimal: text)
            guard let bytes, type.byteWidth ?? bytes.count == bytes.count else { return false }
            builder.append(bytes)
        default: return false
        }
        return true
    }

    private static func bool(_ text: String) -> Bool? {
        switch text.lowercased() {
        case "true", "t", "yes", "y", "1": true
        case "false", "f", "no", "n", "0": false
        default: nil
        }
    }
}

extension UnsafeRawBufferPointer {
    /// Without the spaces and tabs around.
    var trimmed: UnsafeRawBufferPointer {
        var (start, end) = (0, count)
        while start < end, self[start] == 0x20 || self[start] == 0x09 { start += 1 }
        while start < end, self[end - 1] == 0x20 || self[end - 1] == 0x09 { end -= 1 }
        return end - start == count ? self : UnsafeRawBufferPointer(rebasing: self[start..<end])
    }
}
