internal import Foundation
internal import MarbleArrow

/// The members of an object that may lack a field in its struct.
enum DroppedMembers: Sendable { case none, nulls, all }

/// How the values of one column are written, as far as the text of a single value doesn't show it.
struct ValueConventions: Sendable {
    var decimalMark = DecimalMark.point
    var allowsGroups = false
    /// Whether an integer of four or more digits may have leading zeros.
    var allowsLongPadding = true
    var dateOrder: DateOrder?
    var datePatterns: [DatePattern] = []
    /// The zone of timestamps without an offset; nil for UTC.
    var timeZone: TimeZone?
    /// The unit of numbers in a timestamp column.
    var epochUnit: ArrowTimeUnit?
    var roundsFloats = false
    var droppedMembers: DroppedMembers = .none
    /// Whether the field must get a type before it can have a JSON value.
    var isUntyped: Bool = false
    /// Whether a decimal can use all its 128 bits, which hold some numbers of 39 digits.
    var isHugeint: Bool = false
}

/// Converts text to values of one type without changing them. CSV and JSON share it, so both get the same checks.
final class ValueReader: Sendable {
    /// The type without its parameters' heap storage, for the innermost loop.
    private enum Kind: Sendable {
        case text, binary(width: Int?), bool
        case integer(ClosedRange<Int64>), unsigned
        case float64, float32, float16
        case decimal(precision: Int, scale: Int)
        case date(unitsPerDay: Int64), time(ArrowTimeUnit)
        case timestamp(ArrowTimeUnit, hasZone: Bool)
        case duration(ArrowTimeUnit), interval(ArrowIntervalUnit)
        case nested, null
    }

    let type: ArrowType
    /// Whether the empty string is a value of the type.
    let holdsEmpty: Bool
    private let kind: Kind
    private let conventions: ValueConventions
    /// The readers of a list's items, a map's keys and values, or the fields of a struct or union.
    private let children: [ValueReader]
    private let fields: [ArrowField]
    private let fieldPositions: [[UInt8]: Int]
    /// The memory of an item of a list, or an entry of a map.
    private let itemByteCount: Int

    /// - Parameter child: creates the reader of a nested field.
    init(
        _ type: ArrowType, _ conventions: ValueConventions,
        child: ((ArrowField) throws -> ValueReader)? = nil
    ) throws {
        let type = type.valueType
        self.type = type
        self.conventions = conventions
        holdsEmpty = type.isVariableLength
        kind = Self.kind(of: type)
        fields = type.valueFields
        children = try fields.map { try child?($0) ?? ValueReader($0.type, conventions) }
        itemByteCount = fields.reduce(0) { $0 + ReadingResources.slotByteCount(of: $1.type) }
        fieldPositions = Dictionary(
            fields.enumerated().map { (Array($1.name.utf8), $0) }, uniquingKeysWith: min)
    }

    private static func kind(of type: ArrowType) -> Kind {
        switch type {
        case .utf8, .largeUtf8, .utf8View: .text
        case .binary, .largeBinary, .binaryView: .binary(width: nil)
        case .fixedSizeBinary(let width): .binary(width: width)
        case .bool: .bool
        case .int8: .integer(-0x80...0x7F)
        case .int16: .integer(-0x8000...0x7FFF)
        case .int32: .integer(-0x8000_0000...0x7FFF_FFFF)
        case .int64: .integer(.min ... .max)
        case .uint8: .integer(0...0xFF)
        case .uint16: .integer(0...0xFFFF)
        case .uint32: .integer(0...0xFFFF_FFFF)
        case .uint64: .unsigned
        case .float64: .float64
        case .float32: .float32
        case .float16: .float16
        case .decimal32(let precision, let scale), .decimal64(let precision, let scale),
            .decimal128(let precision, let scale), .decimal256(let precision, let scale):
            .decimal(precision: precision, scale: scale)
        case .date32: .date(unitsPerDay: 1)
        case .date64: .date(unitsPerDay: 86_400_000)
        case .time32(let unit), .time64(let unit): .time(unit)
        case .timestamp(let unit, let zone): .timestamp(unit, hasZone: zone != nil)
        case .duration(let unit): .duration(unit)
        case .interval(let unit): .interval(unit)
        case .null: .null
        default: .nested
        }
    }

    // MARK: Text

    /// Appends the value that UTF-8 text represents. Nested values are written in JSON.
    func append(_ text: Bytes, to builder: ArrowColumnBuilder) throws(ValueFlaw) {
        if case .text = kind { return builder.append(bytes: text) }
        let bytes = text.withoutBlanks
        switch kind {
        case .text, .null: throw flaw(text)
        case .binary(let width):
            guard let value = BinaryEscapes.bytes(text, width: width) else {
                throw flaw(text, "write bytes as \\x00\\xFF")
            }
            builder.append(value)
        case .bool:
            guard let value = Self.bool(bytes) else { throw flaw(bytes, "write true or false") }
            builder.append(value)
        case .integer(let range): builder.append(try integer(bytes, in: range))
        case .unsigned:
            guard let value = try number(bytes).scaled(by: 0)?.int128.flatMap(UInt64.init(exactly:))
            else { throw flaw(bytes) }
            builder.append(value)
        case .float64: builder.append(try rounded(number(bytes).double, bytes))
        case .float32:
            let (value, isExact) = try number(bytes).float
            builder.append(try rounded((Double(value), isExact), bytes))
        case .float16: builder.append(try rounded(number(bytes).half, bytes))
        case .decimal(let precision, let scale):
            let number = try number(bytes)
            let isHugeint = conventions.isHugeint && precision == 38
            let digitCountMax = isHugeint ? 39 : precision
            guard number.digitCount == 0 || number.magnitude + scale <= digitCountMax,
                let value = number.scaled(by: scale), !isHugeint || value.int128 != nil
            else {
                throw flaw(
                    bytes,
                    "the column holds \(precision - scale) digits before the decimal point and \(scale) after it, so round or correct the value, or change the column's type"
                )
            }
            builder.append(decimal: value)
        case .date(let unitsPerDay):
            if let value = infinity(bytes) { return builder.append(value) }
            builder.append(try days(bytes) * unitsPerDay)
        case .timestamp(let unit, let hasZone):
            builder.append(try timestamp(bytes, unit, hasZone: hasZone))
        case .time(let unit):
            // SQL's TIME includes the end of the day.
            if unit == .microsecond || unit == .nanosecond, bytes.elementsEqual("24:00:00".utf8) {
                return builder.append(86_400 * unit.perSecond)
            }
            var cursor = ByteCursor(bytes)
            guard let time = cursor.timeOfDay(), cursor.isAtEnd else { throw flaw(bytes) }
            builder.append(try count(Int128(time), unit, bytes))
        case .duration(let unit):
            guard let length = WrittenInterval(bytes), length.months == 0 else {
                throw flaw(bytes, "write a duration such as 01:30:00 or 90 s")
            }
            builder.append(try count(length.days * TimeText.day + length.nanoseconds, unit, bytes))
        case .interval(let unit): builder.append(try interval(bytes, unit))
        case .nested:
            var tokens = JSONTokens(bytes)
            guard bytes.first == 0x5B || bytes.first == 0x7B,
                (try? tokens.takeValue(depth: 0)) != nil, tokens.byte == nil
            else { throw flaw(bytes, "write nested values in JSON") }
            try append(json: bytes, to: builder)
        }
    }

    /// Whether the values have 64 bits, and `word` can read them.
    var readsWords: Bool {
        if case .timestamp = kind { true } else { type == .int64 || type == .float64 }
    }

    /// The form of values that `ColumnBuffer` may convert itself, because no convention affects them.
    var plainForm: ColumnBuffer.PlainForm? {
        switch kind {
        case .integer where type == .int64: .integer
        case .float64 where conventions.decimalMark == .point: .double
        case .timestamp(.microsecond, _)
        where conventions.datePatterns.isEmpty && conventions.timeZone == nil:
            .timestamp
        default: nil
        }
    }

    /// The bits of the value that text without surrounding blanks represents. Requires `readsWords`.
    func word(_ bytes: Bytes) throws(ValueFlaw) -> Int64 {
        switch kind {
        case .integer(let range): try integer(bytes, in: range)
        case .float64: Int64(bitPattern: try rounded(number(bytes).double, bytes).bitPattern)
        case .timestamp(let unit, let hasZone): try timestamp(bytes, unit, hasZone: hasZone)
        default: preconditionFailure("\(type) has no 64-bit values")
        }
    }

    @inline(never)
    private func flaw(
        _ text: Bytes, _ remedy: String = "correct the value, or change the column's type",
        csv csvRemedy: ValueFlaw.CSVRemedy? = nil
    ) -> ValueFlaw {
        ValueFlaw(
            message: "has \(text.shown), which is not a valid \(type); \(remedy)",
            csvRemedy: NullMarkers.contains(text) ? .null(text.string) : csvRemedy)
    }

    @inline(never)
    private func excessPrecision(_ text: Bytes, _ unit: ArrowTimeUnit) -> ValueFlaw {
        flaw(
            text,
            "the column holds \(unit.fractionDigits) fractional digits of a second, so round the value, or change the column's type"
        )
    }

    private static func bool(_ bytes: Bytes) -> Bool? {
        switch bytes.count {
        case 1 where bytes[0] == 0x31 || bytes.spells("t") || bytes.spells("y"): true
        case 1 where bytes[0] == 0x30 || bytes.spells("f") || bytes.spells("n"): false
        case 2 where bytes.spells("no"), 5 where bytes.spells("false"): false
        case 3 where bytes.spells("yes"), 4 where bytes.spells("true"): true
        default: nil
        }
    }

    // MARK: Numbers

    @inline(__always)
    private func integer(_ bytes: Bytes, in range: ClosedRange<Int64>) throws(ValueFlaw) -> Int64 {
        let number = try number(bytes)
        guard let value = number.int64, range.contains(value) else { throw flaw(bytes) }
        if number.isPadded, number.wholeCount >= 4, !conventions.allowsLongPadding {
            throw flaw(
                bytes, "its leading zeros suggest a code, so use a VARCHAR column", csv: .integer)
        }
        return value
    }

    @inline(__always)
    private func number(_ bytes: Bytes) throws(ValueFlaw) -> WrittenNumber {
        guard let number = WrittenNumber(bytes, mark: conventions.decimalMark),
            number.groupSeparator == 0 || conventions.allowsGroups
        else {
            guard WrittenNumber(bytes, mark: .point) ?? WrittenNumber(bytes, mark: .comma) != nil
            else { throw flaw(bytes) }
            throw flaw(
                bytes,
                "specify the number format with \(Wording.csv("decimal_separator=','")) or \"thousands=','\""
            )
        }
        return number
    }

    @inline(__always)
    private func rounded(
        _ number: (value: Double, isExact: Bool), _ bytes: Bytes
    ) throws(ValueFlaw) -> Double {
        if number.isExact { return number.value }
        guard number.value.isFinite else { throw flaw(bytes) }
        guard conventions.roundsFloats else {
            throw flaw(
                bytes,
                "it would be rounded, so use a DECIMAL column or specify \(Wording.option("round-floats"))"
            )
        }
        return number.value
    }

    // MARK: Dates and times

    @inline(__always)
    private func date(_ bytes: Bytes) throws(ValueFlaw) -> (date: WrittenDate, days: Int)? {
        guard let date = conventions.datePatterns.date(bytes) else { return nil }
        let order = conventions.dateOrder ?? .dayFirst
        guard !date.hasShortYear,
            date.ambiguousSeparator == 0 || conventions.dateOrder != nil || date.day == date.month,
            date.isValid(order)
        else { throw flaw(bytes, Self.dateRemedy) }
        return (date, date.days(order))
    }

    private static var dateRemedy: String {
        "correct the value, or specify its format, such as \(Wording.option("date-format", "%m/%d/%y"))"
    }

    /// Nil unless the text is `infinity` or `-infinity`.
    private func infinity(_ bytes: Bytes) -> Int64? { InfiniteTime(bytes)?.value(in: type) }

    private func days(_ bytes: Bytes) throws(ValueFlaw) -> Int64 {
        guard let (date, days) = try date(bytes) else { throw flaw(bytes, Self.dateRemedy) }
        guard date.time ?? 0 == 0, date.offset ?? 0 == 0, Int32(exactly: days) != nil else {
            throw flaw(bytes)
        }
        return Int64(days)
    }

    private func timestamp(
        _ bytes: Bytes, _ unit: ArrowTimeUnit, hasZone: Bool
    ) throws(ValueFlaw) -> Int64 {
        guard let (date, days) = try date(bytes) else {
            if let value = infinity(bytes) { return value }
            return try epoch(bytes, unit)
        }
        var offset = date.offset ?? 0
        guard hasZone || offset == 0 else {
            throw flaw(bytes, "the offset would be lost, so use a TIMESTAMPTZ column")
        }
        let time = date.time ?? 0
        if hasZone, date.offset == nil, let zone = conventions.timeZone {
            let local = Double(days) * 86_400 + Double(time / 1_000_000_000)
            guard let found = zone.offset(ofLocalTime: local) else {
                throw flaw(
                    bytes,
                    "this time is skipped or repeated in \(zone.identifier), so add its UTC offset")
            }
            offset = found
        }
        // Division by a constant is compiled to a multiplication.
        let (count, rest) =
            switch unit {
            case .second: (time / 1_000_000_000, time % 1_000_000_000)
            case .millisecond: (time / 1_000_000, time % 1_000_000)
            case .microsecond: (time / 1000, time % 1000)
            case .nanosecond: (time, 0)
            }
        let whole = (Int128(days) &* 86_400 &- Int128(offset)) &* Int128(unit.perSecond)
        guard rest == 0 else { throw excessPrecision(bytes, unit) }
        guard let value = Int64(exactly: whole &+ Int128(count)) else {
            throw flaw(bytes)
        }
        return value
    }

    private func epoch(_ bytes: Bytes, _ unit: ArrowTimeUnit) throws(ValueFlaw) -> Int64 {
        guard let number = WrittenNumber(bytes, mark: conventions.decimalMark),
            number.groupSeparator == 0
        else { throw flaw(bytes, Self.dateRemedy) }
        guard let written = conventions.epochUnit else {
            throw flaw(
                bytes,
                "if it is Unix time, specify the unit with \(Wording.option("epoch")) s, ms, us or ns"
            )
        }
        let scale = unit.fractionDigits - written.fractionDigits
        guard let value = number.scaled(by: scale)?.int128.flatMap(Int64.init(exactly:)) else {
            throw flaw(bytes)
        }
        return value
    }

    private func count(
        _ nanoseconds: Int128, _ unit: ArrowTimeUnit, _ bytes: Bytes
    ) throws(ValueFlaw) -> Int64 {
        let step = Int128(1_000_000_000 / unit.perSecond)
        guard nanoseconds.isMultiple(of: step) else { throw excessPrecision(bytes, unit) }
        guard let count = Int64(exactly: nanoseconds / step)
        else { throw flaw(bytes) }
        return count
    }

    private func interval(
        _ bytes: Bytes, _ unit: ArrowIntervalUnit
    ) throws(ValueFlaw) -> ArrowInterval {
        guard let length = WrittenInterval(bytes), let months = Int32(exactly: length.months),
            let days = Int32(exactly: length.days), let time = Int64(exactly: length.nanoseconds)
        else { throw flaw(bytes, "write an interval such as 1 month 2 days 03:00:00") }
        let isMilliseconds = time % 1_000_000 == 0 && Int32(exactly: time / 1_000_000) != nil
        guard unit != .yearMonth || days == 0 && time == 0,
            unit != .dayTime || months == 0 && isMilliseconds
        else { throw flaw(bytes) }
        return ArrowInterval(months: months, days: days, nanoseconds: time)
    }

    // MARK: JSON

    /// Appends a JSON value whose syntax has been checked. A text column receives the content of a string, and the
    /// source text of any other value.
    func append(json: Bytes, to builder: ArrowColumnBuilder) throws(ValueFlaw) {
        switch (json[0], kind) {
        case (0x6E, _): builder.appendNull()
        case _ where conventions.isUntyped:
            throw ValueFlaw(
                message: "has \(json.shown), and has no type yet; give it one with ALTER TABLE")
        case (0x22, _):
            let content = json.part(1..<json.count - 1)
            guard content.contains(0x5C) else { return try append(content, to: builder) }
            try append(try JSONValues.content(content), to: builder)
        case (0x5B, .nested), (0x7B, .nested): try append(container: json, to: builder)
        case (_, .binary): throw flaw(json)
        case _ where conventions.decimalMark == .comma && json.contains(0x2E):
            throw flaw(json, "other values of the column have a decimal comma; use one notation")
        default: try append(json, to: builder)
        }
    }

    func append(_ text: [UInt8], to builder: ArrowColumnBuilder) throws(ValueFlaw) {
        let flaw: ValueFlaw? = text.withUnsafeBytes { bytes in
            do throws(ValueFlaw) { try append(bytes, to: builder) } catch { return error }
            return nil
        }
        if let flaw { throw flaw }
    }

    private func append(container json: Bytes, to builder: ArrowColumnBuilder) throws(ValueFlaw) {
        switch (type, json[0] == 0x7B) {
        case (.struct, true):
            let values = try fieldValues(json)
            try builder.appendStruct { (builders) throws(ValueFlaw) in
                for (position, value) in values.enumerated() {
                    try append(value, toField: position, builders[position])
                }
            }
        case (.union(let union), true):
            let values = try fieldValues(json)
            guard values.count(where: { $0 != nil }) == 1,
                let position = values.firstIndex(where: { $0 != nil })
            else { throw flaw(json, "write a union as an object with one member") }
            try builder.appendUnion(typeID: union.typeIDs[position]) { (field) throws(ValueFlaw) in
                try append(values[position], toField: position, field)
            }
        case (.map, true):
            let members = try JSONValues.members(json)
            try ReadingResources.reserve(members.count, times: itemByteCount)
            try builder.appendMap { (keys, values) throws(ValueFlaw) in
                for (key, value) in members {
                    try children[0].append(key, to: keys)
                    try append(value, toField: 1, values)
                }
            }
        case (.map, false):
            try builder.appendMap { (keys, values) throws(ValueFlaw) in
                for item in JSONValues.items(json) {
                    guard item[0] == 0x7B else { throw flaw(json) }
                    try ReadingResources.reserve(itemByteCount)
                    let entry = try fieldValues(item)
                    try append(entry[0], toField: 0, keys)
                    try append(entry[1], toField: 1, values)
                }
            }
        case (.struct, false), (.union, false), (_, true): throw flaw(json)
        case (_, false):
            let items = JSONValues.items(json)
            if case .fixedSizeList(_, let size) = type, items.count != size { throw flaw(json) }
            try ReadingResources.reserve(items.count, times: itemByteCount)
            try builder.appendList { (builder) throws(ValueFlaw) in
                for item in items { try append(item, toField: 0, builder) }
            }
        }
    }

    private func append(
        _ json: Bytes?, toField position: Int, _ builder: ArrowColumnBuilder
    ) throws(ValueFlaw) {
        if let json, json[0] != 0x6E {
            return try children[position].append(json: json, to: builder)
        }
        guard fields[position].nullable else {
            throw ValueFlaw(
                message: "has no value for \(fields[position].name.quoted), which can't be null")
        }
        builder.appendNull()
    }

    /// The members of an object in the order of the type's fields.
    private func fieldValues(_ json: Bytes) throws(ValueFlaw) -> [Bytes?] {
        var values = [Bytes?](repeating: nil, count: fields.count)
        for (key, value) in try JSONValues.members(json) {
            let name = String(decoding: key, as: UTF8.self)
            guard let position = fieldPositions[key] ?? fields.position(matching: name) else {
                let dropped = conventions.droppedMembers
                if dropped == .all || dropped == .nulls && value[0] == 0x6E { continue }
                throw flaw(json, "the type has no field \(name.quoted)")
            }
            guard values[position] == nil else { throw JSONValues.duplicate(key) }
            values[position] = value
        }
        return values
    }
}

extension TimeZone {
    /// The offset of a wall-clock time, in seconds since 1970; nil if a change of the offset skips or repeats it.
    fileprivate func offset(ofLocalTime local: Double) -> Int? {
        func offset(at seconds: Double) -> Int {
            secondsFromGMT(for: Date(timeIntervalSince1970: seconds))
        }
        let (before, after) = (offset(at: local - 86_400), offset(at: local + 86_400))
        guard before != after else { return before }
        let valid = [before, after].filter { offset(at: local - Double($0)) == $0 }
        return valid.count == 1 ? valid[0] : nil
    }
}
