internal import MarbleArrow
internal import MarbleConnector
internal import MarbleFiles

/// Chooses the encoders that write standard JSON, from which an import restores every value.
enum JSONEncoding {
    /// - Parameter column: the column that has these fields, unless they are columns themselves.
    static func record(_ fields: [ArrowField], column: String? = nil) throws -> RecordEncoder {
        RecordEncoder(
            fields: try fields.enumerated().map { position, field in
                let prefix = "\(position == 0 ? "{" : ",")\(JSONText.quoted(field.name)):"
                return RecordEncoder.Field(
                    prefix: Array(prefix.utf8),
                    encode: try optional(field, column: column ?? field.name))
            }, suffix: Array((fields.isEmpty ? "{}" : "}").utf8))
    }

    private static func optional(_ field: ArrowField, column: String) throws -> ValueEncoder {
        field.encoder(null: Array("null".utf8), present: nil, try value(field, column: column))
    }

    private static func value(_ field: ArrowField, column: String) throws -> ValueEncoder {
        let type = field.encodedType
        switch type {
        case _ where field.isOpaque: throw field.refusal(column: column, format: "JSON")
        case .bool: return { $2.append(text: $0.bool(at: $1) ? "true" : "false") }
        case .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32:
            return { $2.append(decimal: $0.int64(at: $1)) }
        case .uint64: return { $2.append(digits: $0.uint64(at: $1)) }
        case .float16, .float64: return { JSONScalars($2).append($0.double(at: $1)) }
        case .float32: return { JSONScalars($2).append(Float($0.double(at: $1))) }
        case .decimal32(_, let scale), .decimal64(_, let scale), .decimal128(_, let scale):
            guard (0...18).contains(scale) else { return exported }
            let unit = (0..<scale).reduce(UInt64(1)) { power, _ in power * 10 }
            return { array, row, buffer in
                guard let number = Int64(exactly: array.decimal128(at: row)) else {
                    return exported(array, row, buffer)
                }
                JSONScalars(buffer).append(unscaled: number, scale: scale, unit: unit)
            }
        case .utf8, .largeUtf8, .utf8View:
            return { array, row, buffer in
                array.withBytes(at: row) { JSONScalars(buffer).append(string: $0) }
            }
        case .binary, .largeBinary, .binaryView, .fixedSizeBinary:
            return { array, row, buffer in
                array.withBytes(at: row) { JSONScalars(buffer).append(binary: $0) }
            }
        case .date32: return time(type) { $0.append(day: $1) }
        case .time32(let unit), .time64(let unit), .duration(let unit):
            return time(type) { $0.append(clock: $1, unit) }
        case .timestamp(let unit, let zone):
            let hasZone = zone != nil
            return time(type) { $0.append(timestamp: $1, unit, hasZone: hasZone) }
        case .null, .decimal256, .date64, .interval: return exported
        case .struct(let fields): return try record(fields, column: column).append(struct:_:to:)
        case .map(let entries, _) where entries.type.children[0].type.isText:
            return try object(entries, column: column)
        case .list(let item), .largeList(let item), .listView(let item), .largeListView(let item),
            .fixedSizeList(let item, _), .map(let item, _):
            return list("[", try optional(item, column: column), "]")
        default: throw field.refusal(column: column, format: "JSON")
        }
    }

    /// The slower path, for rare types.
    private static func exported(_ array: ArrowArray, _ row: Int, _ buffer: MessageBuffer) {
        var text: [UInt8] = []
        JSONMessage.append(array.value(at: row), array.type, to: &text)
        buffer.append(text)
    }

    private static func time(_ type: ArrowType, _ append: @escaping (JSONScalars, Int64) -> Void)
        -> ValueEncoder
    {
        let infinity = InfiniteTime.positive.value(in: type)?.magnitude
        return { array, row, buffer in
            let value = array.int64(at: row)
            guard value.magnitude != infinity else { return exported(array, row, buffer) }
            buffer.append(ascii: "\"")
            append(JSONScalars(buffer), value)
            buffer.append(ascii: "\"")
        }
    }

    private static func object(_ entries: ArrowField, column: String) throws -> ValueEncoder {
        let parts = try entries.type.children.map { try optional($0, column: column) }
        let member = RecordEncoder(fields: [
            .init(encode: parts[0]), .init(prefix: Array(":".utf8), encode: parts[1]),
        ])
        return list("{", member.append(struct:_:to:), "}")
    }

    private static func list(
        _ open: Unicode.Scalar, _ encode: @escaping ValueEncoder, _ close: Unicode.Scalar
    ) -> ValueEncoder {
        { array, row, buffer in
            let items = array.list(at: row)
            buffer.append(ascii: open)
            for item in 0..<items.length {
                if item > 0 { buffer.append(ascii: ",") }
                try encode(items, item, buffer)
            }
            buffer.append(ascii: close)
        }
    }
}
