package import MarbleArrow

/// A hash of bytes that is the same on every machine and in every version (FNV-1a, 64 bits).
package struct StableHash: Sendable {
    package private(set) var value: UInt64 = 0xCBF2_9CE4_8422_2325

    package init() {}

    @inline(__always)
    package mutating func combine(byte: UInt8) {
        value = (value ^ UInt64(byte)) &* 0x0000_0100_0000_01B3
    }

    package mutating func combine(_ bytes: UnsafeRawBufferPointer) {
        for byte in bytes { combine(byte: byte) }
    }

    package mutating func combine(_ number: UInt64) {
        withUnsafeBytes(of: number.littleEndian) { combine($0) }
    }

    /// The text with its length, so that neighbours don't run together.
    package mutating func combine(_ text: String) {
        var text = text
        combine(UInt64(text.utf8.count))
        text.withUTF8 { combine(UnsafeRawBufferPointer($0)) }
    }
}

extension TableCapture {
    /// A hash of the rows, however they are spread over chunks: in log order where the table has no
    /// key, in no order where it has one.
    package func contentHash(isKeyed: Bool) -> UInt64 {
        var sequence = StableHash()
        var sum: UInt64 = 0
        for chunk in chunks {
            // Without damaged rows the hash is another one, as it should be.
            guard let chunk, let batch = try? chunk.rows.read(columns: nil) else { continue }
            chunk.forEachLiveRun { rows in
                for row in rows {
                    let hash = Self.rowHash(batch, row)
                    if isKeyed { sum &+= hash } else { sequence.combine(hash) }
                }
            }
        }
        sequence.combine(sum)
        sequence.combine(UInt64(rowCount))
        return sequence.value
    }

    fileprivate static func rowHash(_ batch: ArrowRecordBatch, _ row: Int) -> UInt64 {
        var hash = StableHash()
        for column in batch.columns {
            if column.isNull(row) {
                hash.combine(byte: 0)
            } else if column.type == .bool {
                hash.combine(byte: column.bool(at: row) ? 2 : 1)
            } else if column.type.isNested {
                hash.combine(byte: 1)
                hash.combine(column.value(at: row))
            } else {
                hash.combine(byte: 1)
                column.withBytes(at: row) { bytes in
                    hash.combine(UInt64(bytes.count))
                    hash.combine(bytes)
                }
            }
        }
        return hash.value
    }
}

/// A fingerprint of some rows that doesn't depend on their order.
package struct RowDigest: Sendable, Equatable {
    private var rowCount: Int = 0
    private var sum: Int = 0

    package init() {}

    package mutating func add(_ batch: ArrowRecordBatch) { add(batch, rows: 0..<batch.rowCount) }

    /// Adds only the rows that a multiset has too.
    package mutating func add(_ batch: ArrowRecordBatch, among others: RowMultiset) {
        add(batch, rows: others.identicalRows(in: batch))
    }

    private mutating func add(_ batch: ArrowRecordBatch, rows: some Collection<Int>) {
        rowCount += rows.count
        // The differences of FNV hashes can cancel in a sum, so they are hashed again.
        for row in rows { sum &+= TableCapture.rowHash(batch, row).hashValue }
    }
}
