import MarbleArrow

/// Encodes keys that can have nulls and any types, or no columns. Two encodings are equal exactly if the values are identical.
enum NullableKeys {
    static let field: ArrowField = ArrowField("marble:key", .binary, nullable: false)

    private typealias Column = (values: ArrowArray, isOrdered: Bool)

    /// A digest has up to this many bytes of an encoding, and a hash in place of any further ones.
    private static let exactByteCountMax: Int = 32

    /// For each change, its key and then the digest of its other values; and the sizes of the keys.
    static func sortKeys(of changes: RowChanges, key: [Int]?) throws(ArrowError) -> (
        sortKeys: ArrowArray, keyByteCounts: ArrowArray
    ) {
        let all: [Column] = changes.values.map { ($0, $0.type.isOrdered) }
        let keyColumns = (key ?? []).map { all[$0] }
        let others = all.indices.filter { key?.contains($0) != true }.map { all[$0] }
        var counts: [Int64] = []
        let sortKeys = try array(count: changes.count) { row, bytes in
            let start = bytes.count
            append(row, of: keyColumns, to: &bytes)
            counts.append(Int64(bytes.count - start))
            // Without a key, the exact bytes keep neighboring rows together, which speeds up sorting.
            appendDigest(row, of: others, keeping: key == nil ? exactByteCountMax : 0, to: &bytes)
        }
        return (sortKeys, try ArrowArray(counts))
    }

    /// Short substitutes for the encodings of rows. They are valid only in this process.
    static func digests(of rows: ArrowRecordBatch) throws(ArrowError) -> ArrowArray {
        let columns: [Column] = rows.columns.map { ($0, $0.type.isOrdered) }
        return try array(count: rows.rowCount) { appendDigest($0, of: columns, to: &$1) }
    }

    static func array(count: Int, _ appendRow: (Int, inout [UInt8]) -> Void) throws(ArrowError)
        -> ArrowArray
    {
        var (offsets, bytes): ([Int32], [UInt8]) = ([0], [])
        for row in 0..<count {
            appendRow(row, &bytes)
            guard let end = Int32(exactly: bytes.count) else {
                throw ArrowError(.limitExceeded, "the keys of a change are too large for one batch")
            }
            offsets.append(end)
        }
        return try ArrowArray(
            type: field.type, length: count, validity: nil,
            buffers: [offsets.withUnsafeBytes { ArrowBuffer(copying: $0) }, ArrowBuffer(bytes)])
    }

    /// The hash has 128 bits and a secret seed, so no writer can cause a collision.
    private static func appendDigest(
        _ row: Int, of columns: [Column], keeping byteCount: Int = exactByteCountMax,
        to bytes: inout [UInt8]
    ) {
        let end = bytes.count + byteCount
        append(row, of: columns, to: &bytes)
        guard bytes.count > end else { return }
        var first = Hasher()
        bytes[end...].withUnsafeBytes { first.combine(bytes: $0) }
        var second = first
        second.combine(UInt8(1))
        bytes.removeSubrange(end...)
        ArrowKeyBytes.append(Int64(first.finalize()), to: &bytes)
        ArrowKeyBytes.append(Int64(second.finalize()), to: &bytes)
    }

    private static func append(_ row: Int, of columns: [Column], to bytes: inout [UInt8]) {
        for (column, isOrdered) in columns {
            if isOrdered, !column.isNull(row) {
                bytes.append(1)
                column.appendKeyBytes(row, to: &bytes)
            } else {
                append(column.value(at: row), to: &bytes)
            }
        }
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
