package import MarbleArrow
internal import MarbleQuery

/// Appends single values to the builder of a field that has neither dictionaries nor runs. An error leaves the builder unusable.
package final class ValueDecoder {
    package let field: ArrowField
    package let kind: ValueKind
    let builder: ArrowColumnBuilder
    let children: [ValueDecoder]
    private let checksJSON: Bool
    private let limits: ClosedRange<Int64>
    /// The type of a list's innermost items; nil for other values.
    private let elementOID: UInt32?
    /// Nil if the session's zone is unknown.
    private var zone: ZoneRules?

    private static let truths: [String: Bool] = [
        "t": true, "true": true, "y": true, "yes": true, "on": true, "1": true,
        "f": false, "false": false, "n": false, "no": false, "off": false, "0": false,
    ]

    package init(
        _ field: ArrowField, _ builder: ArrowColumnBuilder, style: TextStyle,
        checksJSON: Bool = false
    ) {
        (self.field, self.builder, kind, self.checksJSON) = (
            field, builder, ValueKind(field), checksJSON
        )
        children = zip(field.type.children, builder.children).map {
            ValueDecoder($0, $1, style: style, checksJSON: checksJSON)
        }
        limits = field.type.integerLimits ?? 0...0
        elementOID = field.item.map { PostgresType($0.leaf).oid }
        switch kind {
        case .timestamp(_, isZoned: true), .zonedTime: zone = ZoneRules(style.timeZone)
        default: break
        }
    }

    package func append(text: UnsafeRawBufferPointer) throws(ValueFlaw) {
        var reader = ValueReader(trimming: text)
        switch kind {
        case .json where checksJSON && !StrictJSON.isValid(text): throw .malformed
        case .text, .json: return try append(string: text)
        case .bool where text.count == 1 && (text[0] == 0x74 || text[0] == 0x66):
            return builder.append(text[0] == 0x74)
        case .bool:
            guard let value = Self.truths[reader.text().lowercased()] else { throw .malformed }
            builder.append(value)
        case .integer:
            try append(integer: Int64(fitting: Int128(reader.sign()) &* Int128(reader.digits())))
        case .float4: builder.append(try reader.float(isSingle: true))
        case .float8: builder.append(try reader.float(isSingle: false))
        case .decimal, .unsigned, .hugeint, .bignum:
            guard append(short: reader.shortNumber()) else {
                return try append(NumericValue(text, format: .text))
            }
        case .uuid: append(uuid: try reader.uuid())
        case .bytes:
            var decoded = ValueWriter(capacity: text.count)
            reader = ValueReader(text)
            try reader.bytea(into: &decoded)
            decoded.append(to: builder)
        case .bits: builder.append(try reader.bits(.text))
        case .date, .timestamp, .time, .zonedTime:
            if let sign = reader.infinity() {
                try append(infinity: sign)
            } else {
                try append(DateTimeText(&reader))
            }
        case .interval: builder.append(try IntervalText(&reader).interval())
        case .duration(let unit): builder.append(try IntervalText(&reader).duration(in: unit))
        case .array, .document:
            guard let elementOID, reader.next == 0x7B else {
                return try JSONDocument.append(reader.bytes, to: self)
            }
            return try append(ArrayValue(text, format: .text, of: elementOID), as: .text)
        }
        guard reader.isAtEnd else { throw .malformed }
    }

    package func append(binary bytes: UnsafeRawBufferPointer) throws(ValueFlaw) {
        var reader = ValueReader(bytes)
        switch kind {
        case .text: return try append(string: bytes)
        case .bytes: return builder.append(bytes: bytes)
        case .bool: builder.append(try reader.binary(UInt8.self) != 0)
        case .integer(2): try append(integer: Int64(reader.binary(Int16.self)))
        case .integer(4): try append(integer: Int64(reader.binary(Int32.self)))
        // This is an `oid`.
        case .integer where bytes.count == 4 && field.type == .uint32:
            builder.append(try reader.binary(UInt32.self))
        case .integer: try append(integer: reader.binary(Int64.self))
        case .float4: builder.append(Double(Float(bitPattern: try reader.binary(UInt32.self))))
        case .float8: builder.append(Double(bitPattern: try reader.binary(UInt64.self)))
        case .decimal, .unsigned, .hugeint, .bignum:
            guard append(short: try reader.shortNumeric()) else {
                return try append(NumericValue(bytes, format: .binary))
            }
        case .uuid: append(uuid: try reader.binary(UInt128.self))
        case .bits: builder.append(try reader.bits(.binary))
        case .date(let unitsPerDay):
            let day = try reader.binary(Int32.self)
            if day == .min || day == .max {
                try append(infinity: Int64(day))
            } else {
                try append(day: Int64(day) + PostgresEpoch.day, unitsPerDay)
            }
        case .timestamp(let unit, _):
            let count = try reader.binary(Int64.self)
            if count == .min || count == .max {
                try append(infinity: count)
            } else {
                builder.append(
                    try unit.count(
                        microseconds: Int64(
                            fitting: Int128(count) + Int128(PostgresEpoch.microsecond))))
            }
        case .time, .zonedTime:
            let count = try reader.binary(Int64.self)
            guard (0...86_400_000_000).contains(count) else { throw .outOfRange }
            try append(
                time: count * 1000,
                offset: kind == .zonedTime ? -Int64(reader.binary(Int32.self)) : nil)
        case .interval: builder.append(try IntervalText(binary: &reader).interval())
        case .duration(let unit):
            builder.append(try IntervalText(binary: &reader).duration(in: unit))
        case .json, .array, .document:
            if let elementOID, bytes.first == 0 {
                return try append(ArrayValue(bytes, format: .binary, of: elementOID), as: .binary)
            }
            // The text of a `jsonb` follows its version.
            return try append(text: bytes.part((bytes.first == 1 ? 1 : 0)..<bytes.count))
        }
        guard reader.isAtEnd else { throw .malformed }
    }

    package func append(_ value: ArrayValue, as format: ValueFormat) throws(ValueFlaw) {
        switch value {
        case .null: builder.appendNull()
        case .element(let bytes): try bytes.read(format == .text ? append(text:) : append(binary:))
        case .list(let items):
            guard elementOID != nil else { throw .malformed }
            try builder.appendList { (_) throws(ValueFlaw) in
                for item in items { try children[0].append(item, as: format) }
            }
        }
    }

    private func append(string bytes: UnsafeRawBufferPointer) throws(ValueFlaw) {
        var union: UInt8 = 0
        for index in 0..<bytes.count { union |= bytes[index] }
        guard
            union < 0x80
                || !transcode(
                    bytes.makeIterator(), from: UTF8.self, to: UTF8.self, stoppingOnError: true,
                    into: { _ in })
        else { throw .invalidUTF8 }
        builder.append(bytes: bytes)
    }

    private func append(uuid: UInt128) {
        var text = ValueWriter()
        text.write(uuid: uuid)
        text.append(to: builder)
    }

    // MARK: Numbers

    private func append(integer: Int64) throws(ValueFlaw) {
        guard limits.contains(integer) else { throw .outOfRange }
        builder.append(integer)
    }

    /// Returns false, and appends nothing, unless a decimal holds the number without rounding.
    private func append(short number: (unscaled: Int64, scale: Int)?) -> Bool {
        guard let number, case .decimal(let precision, let scale) = kind,
            case let shift = scale - number.scale, (0...min(precision, 18)).contains(shift),
            precision - shift >= 18 || abs(number.unscaled) < .powerOfTen(precision - shift)
        else { return false }
        builder.append(decimal: Int128(number.unscaled) &* Int128(Int64.powerOfTen(shift)))
        return true
    }

    private func append(_ number: NumericValue) throws(ValueFlaw) {
        switch kind {
        case .decimal(let precision, let scale):
            builder.append(decimal: try number.unscaled(precision: precision, scale: scale))
        case .bignum: builder.append(try number.bignum())
        case .unsigned:
            builder.append(try UInt64(fitting: number.unscaled(precision: 20, scale: 0).low))
        default:
            let value = try number.unscaled(precision: 39, scale: 0)
            guard
                field.type == DeclaredType.unsignedHugeintStorage
                    ? value.high == 0 : value.int128 != nil
            else { throw .outOfRange }
            builder.append(decimal: value)
        }
    }

    // MARK: Times

    /// As in PostgreSQL, the parts that the type lacks are ignored.
    private func append(_ text: DateTimeText) throws(ValueFlaw) {
        switch (kind, text.day, text.nanoseconds) {
        case (.date(let unitsPerDay), let day?, _): try append(day: day, unitsPerDay)
        case (.timestamp(let unit, let isZoned), let day?, let time):
            guard let offset = isZoned ? text.offset ?? zone?.offset(ofLocal: text.localSeconds) : 0
            else { throw .unknownZone }
            builder.append(try unit.count(seconds: day * 86_400 - offset, nanoseconds: time ?? 0))
        case (.time, _, let time?), (.zonedTime, _, let time?):
            try append(time: time, offset: text.offset ?? (zone?.isUTC == true ? 0 : nil))
        default: throw .malformed
        }
    }

    private func append(infinity sign: Int64) throws(ValueFlaw) {
        guard let value = (sign < 0 ? InfiniteTime.negative : .positive).value(in: field.type)
        else { throw .malformed }
        builder.append(value)
    }

    private func append(day: Int64, _ unitsPerDay: Int64) throws(ValueFlaw) {
        guard day.magnitude < Int32.max else { throw .outOfRange }
        builder.append(day * unitsPerDay)
    }

    private func append(time nanoseconds: Int64, offset: Int64?) throws(ValueFlaw) {
        if case .time(let unit) = kind {
            return builder.append(try unit.count(nanoseconds: nanoseconds))
        }
        guard let offset else { throw .unknownZone }
        guard offset.magnitude <= ZonedTime.offsetMax else { throw .outOfRange }
        let microseconds = try ArrowTimeUnit.microsecond.count(nanoseconds: nanoseconds)
        builder.append(ZonedTime(microseconds: Int(microseconds), offsetSeconds: Int(offset)).text)
    }
}

extension ValueWriter {
    fileprivate func append(to builder: ArrowColumnBuilder) { builder.append(bytes: bytes()) }
}
