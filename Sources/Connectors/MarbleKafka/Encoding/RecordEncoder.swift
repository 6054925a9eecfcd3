internal import MarbleArrow
internal import MarbleConnector
internal import MarbleQuery

/// Appends one row of an array. It is chosen once for a column, so that no value needs a decision about its type.
typealias ValueEncoder = (ArrowArray, Int, MessageBuffer) throws -> Void

/// The encoders of a row or struct, and the constant bytes around its values.
struct RecordEncoder {
    struct Field {
        var prefix: [UInt8] = []
        let encode: ValueEncoder
    }

    let fields: [Field]
    var suffix: [UInt8] = []

    func append(struct array: ArrowArray, _ row: Int, to buffer: MessageBuffer) throws {
        for (field, child) in zip(fields, array.children) {
            buffer.append(field.prefix)
            try field.encode(child, array.offset + row, buffer)
        }
        buffer.append(suffix)
    }
}

extension ArrowField {
    /// Whether the stored bytes mean something only to DuckDB.
    var isOpaque: Bool { declaredType == .bit || declaredType == .bignum }

    func refusal(column: String, format: String) -> ConnectorError {
        ConnectorError(
            "column \"\(column)\" has values of type \(sqlTypeName ?? "\(type)"), which the sink can't write in \(format); deliver a materialized view that casts or omits the column"
        )
    }

    /// Extends an encoder of this field's values to nulls and dictionaries.
    ///
    /// - Parameter present: precedes each value that is not null.
    func encoder(null: [UInt8], present: UInt8?, _ encode: @escaping ValueEncoder) -> ValueEncoder {
        let plain: ValueEncoder = { array, row, buffer in
            guard array.nullCount == 0 || !array.isNull(row) else { return buffer.append(null) }
            if let present { buffer.append(byte: present) }
            try encode(array, row, buffer)
        }
        guard case .dictionary = type else { return plain }
        return { array, row, buffer in
            guard !array.isNull(row), let values = array.dictionary else {
                return buffer.append(null)
            }
            try plain(values, array.dictionaryNumber(at: row), buffer)
        }
    }

    /// The type that `encoder` passes on.
    var encodedType: ArrowType {
        if case .dictionary(_, let value, _) = type { value } else { type }
    }
}
