import MarbleArrow

/// Encodes keys that can have nulls and any types, or no columns. Two encodings are equal exactly if the values are identical.
enum NullableKeys {
    static let field: ArrowField = ArrowField("marble:key", .binary, nullable: false)

    static func encode(_ positions: [Int], of rows: ArrowRecordBatch) throws(ArrowError)
        -> ArrowArray
    {
        let columns = positions.map { (rows.columns[$0], rows.columns[$0].type.isOrdered) }
        var (offsets, bytes): ([Int32], [UInt8]) = ([0], [])
        for row in 0..<rows.rowCount {
            if columns.isEmpty { bytes.append(0) }
            for (column, isOrdered) in columns {
                if isOrdered, !column.isNull(row) {
                    bytes.append(1)
                    column.appendKeyBytes(row, to: &bytes)
                } else {
                    append(column.value(at: row), to: &bytes)
                }
            }
            guard let end = Int32(exactly: bytes.count) else {
                throw ArrowError(.limitExceeded, "the keys of a change are too large for one batch")
            }
            offsets.append(end)
        }
        return try ArrowArray(
            type: field.type, length: rows.rowCount, validity: nil,
            buffers: [offsets.withUnsafeBytes { ArrowBuffer(copying: $0) }, ArrowBuffer(bytes)])
    }

    private static func append(_ value: ArrowValue, to bytes: inout [UInt8]) {
        bytes.append(value == .null ? 2 : 1)
        switch value {
        case .null: break
        case .bool(let flag): bytes.append(flag ? 1 : 0)
        case .int(let number): ArrowKeyBytes.append(number, to: &bytes)
        case .uint(let number): ArrowKeyBytes.append(number, to: &bytes)
        case .double(let number): ArrowKeyBytes.append(number.bitPattern, to: &bytes)
        case .decimal(let number): ArrowKeyBytes.append(number, to: &bytes)
        case .interval(let interval):
            ArrowKeyBytes.append(interval.months, to: &bytes)
            ArrowKeyBytes.append(interval.days, to: &bytes)
            ArrowKeyBytes.append(interval.nanoseconds, to: &bytes)
        case .text(let text): append(.bytes(Array(text.utf8)), to: &bytes)
        case .bytes(let own): own.withUnsafeBytes { ArrowKeyBytes.append(escaping: $0, to: &bytes) }
        case .list(let items), .structure(let items):
            for item in items { append(item, to: &bytes) }
            bytes.append(0)
        case .map(let entries): append(.list(entries.flatMap { [$0.key, $0.value] }), to: &bytes)
        case .union(let typeID, let member):
            ArrowKeyBytes.append(typeID, to: &bytes)
            append(member, to: &bytes)
        }
    }
}
