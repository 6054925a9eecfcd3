internal import MarbleArrow

/// Writes values as the text that `ValueReader` converts back to the same values.
struct ValueWriter {
    var bytes: [UInt8] = []

    /// Appends a value that is not null, as in a CSV field. Nested values are written in JSON.
    mutating func append(_ value: ArrowValue, _ type: ArrowType) {
        switch value {
        case .text(let text): bytes += text.utf8
        case .bytes(let value): value.withUnsafeBytes { BinaryEscapes.append($0, to: &bytes) }
        case .int(let value): append(integer: value, type.valueType)
        case .interval(let value): append(value)
        case .double(let value):
            bytes += (type.valueType == .float32 ? "\(Float(value))" : "\(value)").utf8
        case .list, .structure, .map, .union: append(json: value, type)
        default: bytes += ArrowValueText.text(value, type).utf8
        }
    }

    /// Appends a value in JSON. NaN and the infinities are written as Python and DuckDB write them.
    mutating func append(json value: ArrowValue, _ type: ArrowType) {
        let type = type.valueType
        switch value {
        case .double(let value) where !value.isFinite:
            bytes += (value.isNaN ? "NaN" : value < 0 ? "-Infinity" : "Infinity").utf8
        case .null, .bool, .uint, .double, .decimal: append(value, type)
        case .int where [.int8, .int16, .int32, .int64].contains(type): append(value, type)
        case .list(let items):
            let item = type.valueFields[0].type
            join(items, in: "[]") { $0.append(json: $1, item) }
        case .structure(let values):
            join(zip(type.valueFields, values), in: "{}") { $0.append(member: $1.0, $1.1) }
        case .union(let typeID, let value):
            guard case .union(let union) = type, let position = union.position(ofTypeID: typeID)
            else { return append(json: .null, type) }
            join([value], in: "{}") { $0.append(member: union.fields[position], $1) }
        case .map(let entries):
            let fields = type.valueFields
            // An object can't repeat a key.
            guard Set(entries.map(\.key)).count == entries.count else {
                return join(entries, in: "[]") { writer, entry in
                    writer.join(zip(fields, [entry.key, entry.value]), in: "{}") {
                        $0.append(member: $1.0, $1.1)
                    }
                }
            }
            join(entries, in: "{}") { writer, entry in
                writer.append(string: entry.key, fields[0].type)
                writer.bytes.append(UInt8(ascii: ":"))
                writer.append(json: entry.value, fields[1].type)
            }
        default: append(string: value, type)
        }
    }

    private mutating func append(member field: ArrowField, _ value: ArrowValue) {
        bytes += field.name.quoted.utf8
        bytes.append(UInt8(ascii: ":"))
        append(json: value, field.type)
    }

    private mutating func append(string value: ArrowValue, _ type: ArrowType) {
        bytes.append(0x22)
        let start = bytes.count
        append(value, type)
        if bytes[start...].contains(where: JSONText.needsEscape) {
            let text = String(decoding: bytes[start...], as: UTF8.self)
            bytes.replaceSubrange((start - 1)..., with: text.quoted.utf8)
        } else {
            bytes.append(0x22)
        }
    }

    private mutating func join<Items: Sequence>(
        _ items: Items, in brackets: String, _ body: (inout ValueWriter, Items.Element) -> Void
    ) {
        bytes += brackets.utf8.prefix(1)
        for (position, item) in items.enumerated() {
            if position > 0 { bytes.append(UInt8(ascii: ",")) }
            body(&self, item)
        }
        bytes += brackets.utf8.suffix(1)
    }

    // MARK: Dates and times

    private mutating func append(integer value: Int64, _ type: ArrowType) {
        if let infinity = InfiniteTime(value, of: type) {
            bytes += infinity.text.utf8
            return
        }
        switch type {
        case .date32: append(day: value)
        case .date64: append(day: value.floorDivided(by: 86_400_000).quotient)
        case .time32(let unit), .time64(let unit), .duration(let unit): append(clock: value, unit)
        case .timestamp(let unit, let zone):
            let (day, time) = value.floorDivided(by: unit.perSecond * 86_400)
            append(day: day)
            bytes.append(0x20)
            append(clock: time, unit)
            if zone != nil { bytes += "+00".utf8 }
        case .interval: append(ArrowInterval(months: Int32(truncatingIfNeeded: value)))
        default:
            if value < 0 { bytes.append(0x2D) }
            append(value.magnitude, digitCount: 1)
        }
    }

    private mutating func append(day: Int64) {
        let date = ArrowCalendar.date(ofDay: day)
        if date.year < 0 { bytes.append(0x2D) }
        append(date.year.magnitude, digitCount: 4)
        append(date.month.magnitude, digitCount: 2, after: "-")
        append(date.day.magnitude, digitCount: 2, after: "-")
    }

    private mutating func append(clock value: Int64, _ unit: ArrowTimeUnit) {
        if value < 0 { bytes.append(0x2D) }
        let (seconds, fraction) = value.magnitude.quotientAndRemainder(
            dividingBy: UInt64(unit.perSecond))
        append(seconds / 3600, digitCount: 2)
        append(seconds / 60 % 60, digitCount: 2, after: ":")
        append(seconds % 60, digitCount: 2, after: ":")
        guard fraction > 0 else { return }
        append(fraction, digitCount: unit.fractionDigits, after: ".")
        while bytes.last == 0x30 { bytes.removeLast() }
    }

    private mutating func append(_ value: ArrowInterval) {
        let counts = [
            (value.months / 12, "year"), (value.months % 12, "month"), (value.days, "day"),
        ]
        let parts = counts.filter { $0.0 != 0 }.map { Int($0.0).counting($0.1) }
        bytes += parts.joined(separator: " ").utf8
        guard value.nanoseconds != 0 || parts.isEmpty else { return }
        if !parts.isEmpty { bytes.append(0x20) }
        append(clock: value.nanoseconds, .nanosecond)
    }

    private mutating func append(_ number: UInt64, digitCount: Int, after: Unicode.Scalar? = nil) {
        if let after { bytes.append(UInt8(ascii: after)) }
        let start = bytes.count
        var rest = number
        while rest > 0 || bytes.count - start < digitCount {
            bytes.append(0x30 + UInt8(truncatingIfNeeded: rest % 10))
            rest /= 10
        }
        bytes[start...].reverse()
    }
}
