internal import MarbleArrow
internal import MarbleConnector
internal import MarbleQuery

/// Chooses Avro types and their encoders. Every field is optional, so that adding or dropping a column is fully compatible.
enum AvroEncoding {
    private typealias Typed = (schema: String, encode: ValueEncoder)

    /// The encoded branches of a union of null and a type.
    static let null: UInt8 = 0
    static let present: UInt8 = 2

    /// The nearest name that Avro allows.
    static func name(_ text: String) -> String {
        let name = String(text.map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "_" })
        return name.first?.isNumber == false ? name : "_" + name
    }

    /// - Parameters:
    ///   - path: the record's full name. Nested records are named after their fields, so that other fields don't affect them.
    ///   - column: the column that has these fields, unless they are columns themselves.
    static func record(_ fields: [ArrowField], path: String, column: String? = nil) throws -> (
        schema: String, encoder: RecordEncoder
    ) {
        let types = try fields.map { field in
            guard name(field.name) == field.name else {
                throw ConnectorError(
                    "column \"\(column ?? field.name)\" uses the name \"\(field.name)\", but Avro allows only ASCII letters, underscores and, after those, digits; rename it, or use --format json"
                )
            }
            return try optional(
                field, path: "\(path)_.\(field.name)_record", column: column ?? field.name)
        }
        let list = zip(fields, types).map {
            #"{"name":"\#($0.name)","type":\#($1.schema),"default":null}"#
        }
        return (
            #"{"type":"record","name":"\#(path)","fields":[\#(list.joined(separator: ","))]}"#,
            RecordEncoder(fields: types.map { RecordEncoder.Field(encode: $0.encode) })
        )
    }

    private static func optional(_ field: ArrowField, path: String, column: String) throws -> Typed
    {
        let (schema, encode) = try value(field, path: path, column: column)
        return (#"["null",\#(schema)]"#, field.encoder(null: [null], present: present, encode))
    }

    private static func value(_ field: ArrowField, path: String, column: String) throws -> Typed {
        switch field.encodedType {
        case .struct(let fields) where !fields.isEmpty:
            let (schema, encoder) = try record(fields, path: path, column: column)
            return (schema, encoder.append(struct:_:to:))
        case .map(let entries, _) where entries.type.children[0].type.isText:
            let (schema, encode) = try optional(
                entries.type.children[1], path: path, column: column)
            let entry = RecordEncoder(fields: [.init(encode: bytes), .init(encode: encode)])
            return (#"{"type":"map","values":\#(schema)}"#, list(entry.append(struct:_:to:)))
        case .list(let item), .largeList(let item), .listView(let item), .largeListView(let item),
            .fixedSizeList(let item, _), .map(let item, _):
            let (schema, encode) = try optional(item, path: path, column: column)
            return (#"{"type":"array","items":\#(schema)}"#, list(encode))
        default:
            guard !field.isOpaque,
                let typed = scalar(field) ?? time(field.encodedType, column: column)
            else {
                throw field.refusal(column: column, format: "Avro")
            }
            return typed
        }
    }

    private static func scalar(_ field: ArrowField) -> Typed? {
        // The labels of an ENUM are omitted, because they can change.
        let declared = field.declaredType.flatMap { $0.isEnum ? nil : $0 }
        func annotated(_ type: String, _ members: String = "") -> String {
            let all =
                members + (declared.map { #","\#(DeclaredType.metadataKey)":"\#($0.name)""# } ?? "")
            return all.isEmpty ? #""\#(type)""# : #"{"type":"\#(type)"\#(all)}"#
        }
        func decimal(_ precision: Int, _ scale: Int) -> String {
            annotated(
                "bytes", #","logicalType":"decimal","precision":\#(precision),"scale":\#(scale)"#)
        }
        switch field.encodedType {
        case .bool: return (annotated("boolean"), { $2.append(byte: $0.bool(at: $1) ? 1 : 0) })
        case .int8, .int16, .int32, .uint8, .uint16: return (annotated("int"), integer)
        case .int64, .uint32: return (annotated("long"), integer)
        case .uint64:
            return (decimal(20, 0), { append(ArrowInt256(Int128($0.uint64(at: $1))), to: $2) })
        case .float16, .float32:
            return (
                annotated("float"), { append(bits: Float($0.double(at: $1)).bitPattern, to: $2) }
            )
        case .float64:
            return (annotated("double"), { append(bits: $0.double(at: $1).bitPattern, to: $2) })
        case .decimal32(let precision, let scale), .decimal64(let precision, let scale),
            .decimal128(let precision, let scale), .decimal256(let precision, let scale):
            guard scale >= 0, scale <= precision else { return nil }
            return (
                decimal(declared == .hugeint ? 39 : precision, scale),
                { append($0.decimal256(at: $1), to: $2) }
            )
        case .utf8, .largeUtf8, .utf8View:
            return (annotated("string", declared == .uuid ? #","logicalType":"uuid""# : ""), bytes)
        case .binary, .largeBinary, .binaryView, .fixedSizeBinary:
            return (annotated("bytes"), bytes)
        default: return nil
        }
    }

    /// Debezium's types supply what Avro lacks.
    private static func time(_ type: ArrowType, column: String) -> Typed? {
        func logical(_ base: String, _ name: String) -> String {
            #"{"type":"\#(base)","logicalType":"\#(name)"}"#
        }
        func debezium(_ base: String, _ name: String) -> String {
            #"{"type":"\#(base)","connect.name":"io.debezium.time.\#(name)"}"#
        }
        let seconds: ValueEncoder = { array, row, buffer in
            let value = array.int64(at: row)
            let (product, overflows) = value.multipliedReportingOverflow(
                by: InfiniteTime(value, of: type) == nil ? 1000 : 1)
            guard !overflows else {
                throw ConnectorError(
                    "column \"\(column)\" has a time beyond Avro's range; use --format json")
            }
            buffer.append(zigzag: product)
        }
        switch type {
        case .date32: return (logical("int", "date"), integer)
        case .time32(let unit):
            return (logical("int", "time-millis"), unit == .second ? seconds : integer)
        case .time64(.microsecond): return (logical("long", "time-micros"), integer)
        case .time64: return (debezium("long", "NanoTime"), integer)
        case .timestamp(let unit, let zone):
            let suffix = unit == .nanosecond ? "nanos" : unit == .microsecond ? "micros" : "millis"
            return (
                logical("long", "\(zone == nil ? "local-" : "")timestamp-\(suffix)"),
                unit == .second ? seconds : integer
            )
        case .duration(.microsecond): return (debezium("long", "MicroDuration"), integer)
        case .duration(.nanosecond): return (debezium("long", "NanoDuration"), integer)
        case .interval: return (debezium("string", "Interval"), interval)
        default: return nil
        }
    }

    private static func integer(_ array: ArrowArray, _ row: Int, _ buffer: MessageBuffer) {
        buffer.append(zigzag: array.int64(at: row))
    }

    private static func bytes(_ array: ArrowArray, _ row: Int, _ buffer: MessageBuffer) {
        array.withBytes(at: row) { append(counted: $0, to: buffer) }
    }

    private static func interval(_ array: ArrowArray, _ row: Int, _ buffer: MessageBuffer) {
        let value = array.interval(at: row)
        let (minutes, rest) = value.nanoseconds.quotientAndRemainder(dividingBy: 60_000_000_000)
        let seconds = ArrowValueText.text(
            .decimal(ArrowInt256(Int128(rest))), .decimal128(precision: 11, scale: 9))
        append(
            string:
                "P\(value.months / 12)Y\(value.months % 12)M\(value.days)DT\(minutes / 60)H\(minutes % 60)M\(seconds)S",
            to: buffer)
    }

    private static func list(_ encode: @escaping ValueEncoder) -> ValueEncoder {
        { array, row, buffer in
            let items = array.list(at: row)
            if items.length > 0 { buffer.append(zigzag: Int64(items.length)) }
            for item in 0..<items.length { try encode(items, item, buffer) }
            buffer.append(zigzag: 0)
        }
    }

    static func append(string: String, to buffer: MessageBuffer) {
        buffer.append(zigzag: Int64(string.utf8.count))
        buffer.append(text: string)
    }

    private static func append(counted bytes: Bytes, to buffer: MessageBuffer) {
        buffer.append(zigzag: Int64(bytes.count))
        buffer.append(bytes)
    }

    private static func append(bits: some FixedWidthInteger, to buffer: MessageBuffer) {
        withUnsafeBytes(of: bits.littleEndian) { buffer.append($0) }
    }

    /// Writes the shortest two's complement, as Java does.
    private static func append(_ number: ArrowInt256, to buffer: MessageBuffer) {
        withUnsafeBytes(of: (number.high.bigEndian, number.low.bigEndian)) { bytes in
            var start = 0
            while start < 31, bytes[start] == (bytes[start + 1] < 0x80 ? 0 : 0xFF) { start += 1 }
            append(counted: Bytes(rebasing: bytes[start...]), to: buffer)
        }
    }
}
