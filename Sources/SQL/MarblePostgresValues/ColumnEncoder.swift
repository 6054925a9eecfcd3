package import MarbleArrow
internal import MarbleQuery

/// Writes the values of a column in one of PostgreSQL's formats.
package struct ColumnEncoder: Sendable {
    package let field: ArrowField
    package let type: PostgresType
    package let format: ValueFormat
    private let style: TextStyle
    private let values: ValueEncoder

    /// - Parameter type: one with the same texts as the usual type.
    package init(
        _ field: ArrowField, as type: PostgresType? = nil, format: ValueFormat, style: TextStyle
    ) throws {
        guard !Self.hasVariant(field) else {
            throw WireError(
                .featureNotSupported,
                "column \"\(field.name)\" has a VARIANT, which PostgreSQL lacks; cast it to JSON")
        }
        (self.field, self.format, self.style) = (field, format, style)
        (self.type, values) = (type ?? PostgresType(field), ValueEncoder(field.plain, as: type))
    }

    private static func hasVariant(_ field: ArrowField) -> Bool {
        field.metadata[DeclaredType.metadataKey] == "VARIANT"
            || field.type.children.contains(where: hasVariant)
    }

    /// Writes the length and the bytes of each value.
    ///
    /// - Parameter actual: the column's own field. The values of parameters can give it another type than was described.
    package func write(_ column: ArrowArray, of actual: ArrowField, to output: inout ValueWriter)
        throws
    {
        guard column.nullCount < column.length else {
            return output.extend(by: 4 * column.length).update(
                repeating: 0xFF, count: 4 * column.length)
        }
        let isSame = actual.type == field.type && actual.metadata == field.metadata
        let own = isSame ? values : ValueEncoder(actual.plain, as: type)
        let plain = try column.converted(to: own.field.type, name: field.name)
        if format == .binary, type.oid == PostgresType.vector.oid {
            try writeVectors(plain, by: own, to: &output)
        } else if isSame || PostgresType(actual).oid == type.oid || hasSameItems(own)
            || own.kind == .json && values.kind == .json
        {
            try write(plain, by: own, as: format, to: &output)
        } else if values.kind.isNumeric, own.kind.isNumber || own.kind == .text {
            try writeNumerics(plain, by: own, to: &output)
        } else if own.kind == .text || own.kind.isNumber && type == .float8 {
            let decoder = try ColumnDecoder(values.field, format: .text, style: style)
            try forEachText(of: plain, by: own) {
                if let text = $0 { try decoder.append(text) } else { decoder.appendNull() }
            }
            try write(decoder.finish(), by: values, as: format, to: &output)
        } else {
            let target =
                values.kind == .document || values.kind.isNumeric
                ? values : ValueEncoder(type.field, as: type)
            try write(
                plain.converted(to: target.field.type, name: field.name), by: target, as: format,
                to: &output)
        }
    }

    private func write(
        _ column: ArrowArray, by encoder: ValueEncoder, as format: ValueFormat,
        to output: inout ValueWriter
    ) throws {
        do throws(ValueFlaw) {
            for row in 0..<column.length {
                try encoder.writeField(column, row, as: format, to: &output)
            }
        } catch {
            throw error.error(field, format: format, shown: "a value of column \"\(field.name)\"")
        }
    }

    /// A parameter's array may have more dimensions than were described, and strings for numbers that no decimal holds.
    private func hasSameItems(_ own: ValueEncoder) -> Bool {
        guard own.kind == .array, values.kind == .array else { return false }
        let (actual, described) = (ValueKind(own.field.leaf), ValueKind(field.leaf))
        return actual == described || described.isNumeric && (actual.isNumeric || actual == .text)
    }

    /// The binary format of `int2vector` is that of an array whose subscripts begin at 0.
    private func writeVectors(
        _ column: ArrowArray, by encoder: ValueEncoder, to output: inout ValueWriter
    ) throws {
        try forEachText(of: column, by: encoder) { text in
            guard let items = text?.split(separator: 0x20) else {
                return output.write(binary: Int32(-1))
            }
            for word in [20 + 6 * items.count, 1, 0, Int(PostgresType.int2.oid), items.count, 0] {
                output.write(binary: Int32(clamping: word))
            }
            for item in items {
                guard let number = Int16(String(decoding: item, as: UTF8.self)) else {
                    throw WireError.changedResult
                }
                output.write(binary: Int32(2))
                output.write(binary: number)
            }
        }
    }

    private func writeNumerics(
        _ column: ArrowArray, by encoder: ValueEncoder, to output: inout ValueWriter
    ) throws {
        try forEachText(of: column, by: encoder) { text in
            output.write(binary: Int32(-1))
            guard let text else { return }
            guard let number = try? NumericValue(text, format: .text) else {
                throw WireError.changedResult
            }
            let start = output.count
            output.write(string: number.text)
            if format == .binary { output.rewrite(from: start) { $1.write(numeric: $0) } }
            output.setLength(before: start)
        }
    }

    /// Passes the text of each value to `body`, and nil for a null.
    package func forEachText(
        of column: ArrowArray, _ body: (UnsafeRawBufferPointer?) throws -> Void
    ) throws {
        try forEachText(
            of: column.converted(to: values.field.type, name: field.name), by: values, body)
    }

    private func forEachText(
        of column: ArrowArray, by encoder: ValueEncoder,
        _ body: (UnsafeRawBufferPointer?) throws -> Void
    ) throws {
        var texts = ValueWriter()
        texts.adopt(style, zone: ZoneRules(style.timeZone) ?? .utc)
        try write(column, by: encoder, as: .text, to: &texts)
        try texts.withBytes { bytes in
            var reader = ValueReader(bytes)
            while !reader.isAtEnd {
                let length = try reader.binary(Int32.self)
                try body(length < 0 ? nil : reader.take(Int(length)))
            }
        }
    }
}
