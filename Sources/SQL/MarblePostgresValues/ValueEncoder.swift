internal import MarbleArrow
internal import MarbleQuery

/// Writes single values of a field that has neither dictionaries nor runs.
final class ValueEncoder: Sendable {
    /// The binary formats that the kind doesn't imply.
    private enum Variant { case jsonb, objectID, numeric }

    let field: ArrowField
    let kind: ValueKind
    let children: [ValueEncoder]
    /// The type as which the value, or a list's innermost items, are written.
    private let elementOID: UInt32
    private let variant: Variant?

    /// - Parameter type: one with the same texts. For an array, lists of lists have several dimensions, instead of being JSON.
    init(_ field: ArrowField, as type: PostgresType? = nil) {
        let type = type ?? PostgresType(field)
        let isArray = type.elementOID != 0
        self.field = field
        kind = isArray && field.item != nil ? .array : ValueKind(field)
        children = field.type.children.map { ValueEncoder($0, as: isArray ? type : nil) }
        elementOID = isArray ? type.elementOID : type.oid
        variant =
            switch kind == .array ? 0 : elementOID {
            case PostgresType.jsonb.oid: .jsonb
            case PostgresType.objectID.oid: .objectID
            case PostgresType.numeric.oid: .numeric
            default: nil
            }
    }

    /// Writes a value's length and bytes, or the length -1 for a null.
    @inline(__always)
    func writeField(
        _ column: ArrowArray, _ row: Int, as format: ValueFormat, to output: inout ValueWriter
    ) throws(ValueFlaw) {
        output.write(binary: Int32(-1))
        guard column.nullCount == 0 || !column.isNull(row) else { return }
        let start = output.count
        if format == .text {
            try writeText(column, row, to: &output)
        } else {
            try writeBinary(column, row, to: &output)
        }
        output.setLength(before: start)
    }

    func writeText(_ column: ArrowArray, _ row: Int, to output: inout ValueWriter) throws(ValueFlaw)
    {
        switch kind {
        case .bool: output.write(column.bool(at: row) ? "t" : "f")
        case .integer: output.write(integer: column.int64(at: row))
        case .unsigned: output.write(digits: column.uint64(at: row))
        case .float4: output.write(float: column.double(at: row), isSingle: true)
        case .float8: output.write(float: column.double(at: row), isSingle: false)
        case .decimal(_, let scale): output.write(decimal: column.decimal256(at: row), scale: scale)
        case .hugeint: output.write(decimal: column.decimal256(at: row), scale: 0)
        case .bignum: column.withBytes(at: row) { output.write(bignum: $0) }
        case .text, .json, .uuid, .zonedTime: column.withBytes(at: row) { output.write($0) }
        case .bytes:
            output.write("\\x")
            column.withBytes(at: row) { output.write(hexadecimal: $0) }
        case .bits: column.withBytes(at: row) { output.write(bits: $0, as: .text) }
        case .date(let unitsPerDay):
            let day = column.int64(at: row).floorDivided(by: unitsPerDay).quotient
            guard day.magnitude != Int32.max else {
                return output.write(day < 0 ? "-infinity" : "infinity")
            }
            output.write(day: day)
        case .time(let stored):
            let (count, unit) = output.truncated(column.int64(at: row), stored)
            output.write(clock: count.magnitude, unit)
        case .timestamp(let stored, let isZoned):
            let (count, unit) = output.truncated(column.int64(at: row), stored)
            guard count.magnitude != Int64.max else {
                return output.write(count < 0 ? "-infinity" : "infinity")
            }
            output.write(timestamp: count, unit, isZoned: isZoned)
        case .interval:
            let value = column.interval(at: row)
            try output.write(
                months: value.months, days: value.days, time: value.nanoseconds, .nanosecond,
                as: .text)
        case .duration(let unit): try output.write(time: column.int64(at: row), unit, as: .text)
        case .array: try children[0].writeText(items: column.list(at: row), to: &output)
        case .document: try JSONDocument.write(column, row, by: self, to: &output)
        }
    }

    func writeBinary(_ column: ArrowArray, _ row: Int, to output: inout ValueWriter)
        throws(ValueFlaw)
    {
        if variant == .jsonb { output.write(binary: UInt8(1)) }
        switch variant == .numeric ? .bignum : kind {
        case .integer where variant == .objectID:
            output.write(binary: try UInt32(fitting: column.int64(at: row)))
        case .bool: output.write(binary: UInt8(column.bool(at: row) ? 1 : 0))
        case .integer(2): output.write(binary: Int16(column.int64(at: row)))
        case .integer(4): output.write(binary: Int32(column.int64(at: row)))
        case .integer: output.write(binary: column.int64(at: row))
        case .float4: output.write(binary: Float(column.double(at: row)).bitPattern)
        case .float8: output.write(binary: column.double(at: row).bitPattern)
        case .unsigned, .decimal, .hugeint, .bignum:
            let start = output.count
            try writeText(column, row, to: &output)
            guard output.count - start < 4 * Int(Int16.max) else { throw .outOfRange }
            output.rewrite(from: start) { $1.write(numeric: $0) }
        case .text, .json, .bytes: column.withBytes(at: row) { output.write($0) }
        case .uuid, .zonedTime:
            try column.withBytes(at: row) { (text) throws(ValueFlaw) in
                var reader = ValueReader(text)
                guard kind == .zonedTime else { return output.write(binary: try reader.uuid()) }
                let time = try DateTimeText(&reader)
                output.write(binary: (time.nanoseconds ?? 0) / 1000)
                output.write(binary: -Int32(time.offset ?? 0))
            }
        case .bits: column.withBytes(at: row) { output.write(bits: $0, as: .binary) }
        case .date(let unitsPerDay):
            let day = try Int32(
                fitting: column.int64(at: row).floorDivided(by: unitsPerDay).quotient)
            output.write(binary: try Self.moved(day, to: Int32(PostgresEpoch.day)))
        case .time(let stored):
            let (count, unit) = output.truncated(column.int64(at: row), stored)
            output.write(binary: try unit.microseconds(count))
        case .timestamp(let stored, _):
            let (count, unit) = output.truncated(column.int64(at: row), stored)
            let microseconds = count.magnitude == Int64.max ? count : try unit.microseconds(count)
            output.write(binary: try Self.moved(microseconds, to: PostgresEpoch.microsecond))
        case .interval:
            let value = column.interval(at: row)
            try output.write(
                months: value.months, days: value.days, time: value.nanoseconds, .nanosecond,
                as: .binary)
        case .duration(let unit): try output.write(time: column.int64(at: row), unit, as: .binary)
        case .array: try writeBinary(array: column.list(at: row), to: &output)
        case .document: try writeText(column, row, to: &output)
        }
    }

    /// A count since 1970 as one since PostgreSQL's epoch, with its infinities.
    private static func moved<Count: FixedWidthInteger & SignedInteger>(
        _ count: Count, to epoch: Count
    ) throws(ValueFlaw) -> Count {
        if count == .max || count == -.max { return count < 0 ? .min : .max }
        guard count > .min + epoch else { throw .outOfRange }
        return count - epoch
    }

    private func writeText(items: ArrowArray, to output: inout ValueWriter) throws(ValueFlaw) {
        output.write("{")
        for row in 0..<items.length {
            if row > 0 { output.write(",") }
            guard !items.isNull(row) else {
                output.write("NULL")
                continue
            }
            let start = output.count
            try writeText(items, row, to: &output)
            guard kind != .array, ArrayValue.needsQuotes(output.bytes(from: start)) else {
                continue
            }
            output.quote(from: start, escapesControls: false)
        }
        output.write("}")
    }

    private func writeBinary(array: ArrowArray, to output: inout ValueWriter) throws(ValueFlaw) {
        var (lists, lengths, encoder) = ([array], [array.length], children[0])
        while encoder.kind == .array, array.length > 0 {
            guard lists.allSatisfy({ $0.nullCount == 0 }) else { throw .outOfRange }
            lists = lists.flatMap { list in (0..<list.length).map(list.list(at:)) }
            lengths.append(lists[0].length)
            guard lists.allSatisfy({ $0.length == lengths.last && $0.length > 0 }) else {
                throw .outOfRange
            }
            encoder = encoder.children[0]
        }
        output.write(binary: Int32(array.length == 0 ? 0 : lengths.count))
        output.write(binary: Int32(lists.contains { $0.nullCount > 0 } ? 1 : 0))
        output.write(binary: elementOID)
        for length in lengths where length > 0 {
            output.write(binary: try Int32(fitting: length))
            output.write(binary: Int32(1))
        }
        for list in lists {
            for row in 0..<list.length {
                try encoder.writeField(list, row, as: .binary, to: &output)
            }
        }
    }
}

extension ValueWriter {
    /// Encloses the bytes since `start` in double quotes, with backslashes as in arrays and JSON.
    package mutating func quote(from start: Int, escapesControls: Bool) {
        rewrite(from: start) { text, output in
            output.write("\"")
            for (index, byte) in text.enumerated() {
                if byte < 0x20, escapesControls {
                    output.write("\\u00")
                    output.write(hexadecimal: text.part(index..<index + 1))
                    continue
                }
                if byte == 0x22 || byte == 0x5C { output.write("\\") }
                output.write(binary: byte)
            }
            output.write("\"")
        }
    }
}
