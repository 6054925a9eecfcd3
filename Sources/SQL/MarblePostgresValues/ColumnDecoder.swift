package import MarbleArrow

/// Builds a column from values in one of PostgreSQL's formats. It must not be used after an error.
package struct ColumnDecoder {
    private let type: ArrowType
    private let format: ValueFormat
    private let values: ValueDecoder

    /// - Parameter checksJSON: whether it refuses the JSON that only DuckDB accepts.
    package init(
        _ field: ArrowField, format: ValueFormat, style: TextStyle, checksJSON: Bool = false
    ) throws {
        let plain = field.plain
        (type, self.format) = (field.type, format)
        values = ValueDecoder(
            plain, ArrowColumnBuilder(plain.type), style: style, checksJSON: checksJSON)
    }

    @inline(__always)
    package func append(_ bytes: UnsafeRawBufferPointer) throws {
        do throws(ValueFlaw) {
            if format == .text {
                try values.append(text: bytes)
            } else {
                try values.append(binary: bytes)
            }
        } catch { throw error.error(values.field, format: format, reading: bytes) }
    }

    package func appendNull() { values.builder.appendNull() }

    /// Returns the values so far, and begins the next column.
    package func finish() throws -> ArrowArray {
        try values.finish().converted(to: type, name: values.field.name)
    }
}

extension ValueDecoder {
    package func finish() throws -> ArrowArray {
        do { return try builder.makeArray() } catch {
            throw WireError(.dataException, error.message)
        }
    }
}

extension ValueFlaw {
    package func error(
        _ field: ArrowField, format: ValueFormat, reading bytes: UnsafeRawBufferPointer
    )
        -> WireError
    {
        error(
            field, format: format,
            shown: format == .text
                ? "\"\(String(decoding: bytes.prefix(100), as: UTF8.self))\"" : "a value")
    }
}

extension ArrowArray {
    /// The same values in another type.
    package func converted(to target: ArrowType, name: String) throws -> ArrowArray {
        guard type != target else { return self }
        guard let conversion = ArrowConversion(from: type, to: target) else {
            throw WireError.changedResult
        }
        var byteCountMax = 1 << 30
        do { return try conversion.convert(self, name: name, byteCountMax: &byteCountMax) } catch {
            throw WireError(.numericValueOutOfRange, error.message)
        }
    }
}

extension WireError {
    /// Drivers recognize this message, and prepare the statement again.
    static var changedResult: WireError {
        WireError(.featureNotSupported, "cached plan must not change result type")
    }
}
