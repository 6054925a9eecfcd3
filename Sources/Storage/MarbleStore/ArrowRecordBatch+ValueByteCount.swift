import MarbleArrow

extension ArrowRecordBatch {
    /// The size of the values alone. Unlike `byteCount`, it doesn't depend on how they are laid out or divided among batches, so
    /// replicas agree on it for rows that they have gathered from different chunks.
    var valueByteCount: Int {
        columns.reduce(0) { sum, column in
            if let width = column.type.fixedValueByteCount { return sum + width * rowCount }
            var byteCount: Int = 4 * rowCount
            for row in 0..<rowCount where !column.isNull(row) {
                byteCount +=
                    column.type.isNested
                    ? column.value(at: row).byteCount : column.withBytes(at: row) { $0.count }
            }
            return sum + byteCount
        }
    }
}

extension ArrowType {
    /// The size of each value, if all have the same.
    package var fixedValueByteCount: Int? {
        switch self {
        case .null: 0
        case .bool: 1
        case .fixedSizeList(let item, let size): item.type.byteWidth.map { $0 * size }
        default: byteWidth
        }
    }
}

extension ArrowValue {
    fileprivate var byteCount: Int {
        switch self {
        case .text(let text): 4 + text.utf8.count
        case .bytes(let bytes): 4 + bytes.count
        case .list(let values), .structure(let values): values.reduce(4) { $0 + $1.byteCount }
        case .map(let entries): entries.reduce(4) { $0 + $1.key.byteCount + $1.value.byteCount }
        case .union(_, let value): 1 + value.byteCount
        case .null, .bool: 1
        case .int, .uint, .double: 8
        case .decimal, .interval: 16
        }
    }
}
