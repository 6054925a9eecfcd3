internal import MarbleArrow

/// The columns by which the rows of a table without a primary key are assigned to shards (`docs/formats/shards.md`).
///
/// Identical rows share a shard, so a delete concerns only that shard. The columns can have nulls.
package struct RowHash: Sendable, Equatable {
    package static let columnCountMax: Int = 16

    /// Each write copies its table's `Partitioning`, which therefore holds no reference.
    private var positions: SIMD16<UInt16> = .zero
    private let count: UInt8
    /// Whether the values are hashed like a whole primary key, so that the rows share the shards of such a table.
    package let keepsBlocks: Bool
    /// Whether the database has chosen the columns, for `PARTITIONED BY (*)`. It affects only how the table is described.
    package var isDerived: Bool = false

    package init(columns: [Int], keepsBlocks: Bool = false) {
        precondition(
            (1...Self.columnCountMax).contains(columns.count), "a row hash has 1 to 16 columns")
        (count, self.keepsBlocks) = (UInt8(columns.count), keepsBlocks)
        for (place, column) in columns.enumerated() { positions[place] = UInt16(column) }
    }

    /// Positions in the table, in the order in which they are hashed.
    package var columns: [Int] { (0..<Int(count)).map { Int(positions[$0]) } }

    /// The hashed bytes of each row. A null contributes none.
    func keys(of batch: ArrowRecordBatch) -> ChunkKeys {
        let arrays = columns.map { batch.columns[$0] }
        guard arrays.contains(where: { $0.nullCount > 0 }) else {
            return ChunkKeys(of: batch, columns: columns)
        }
        var builder = ChunkKeysBuilder()
        builder.reserve(rowCount: batch.rowCount)
        for row in 0..<batch.rowCount {
            for array in arrays where !array.isNull(row) {
                array.appendKeyBytes(row, to: &builder.bytes)
            }
            builder.endKey()
        }
        return builder.finish()
    }
}
