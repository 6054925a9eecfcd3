import MarbleArrow
import MarbleQuery

/// A condition that the scan's reader applies too. The reader maps table files and has several threads, so it gets a file's whole
/// batch unless selecting and copying the matches here is cheaper than decoding the other rows there.
struct LooseCondition {
    private let condition: RowCondition
    private let columns: [Int]
    /// Whether the columns outside the condition cost little to decode for all rows.
    private let isNarrow: Bool

    private static let narrowRowByteCountMax: Int = 48
    private static let sampleRowCount: Int = 1024
    /// Copying matches that are closer than this decompresses the whole batch anyway.
    private static let matchDistanceMax: Int = 512
    /// Dead rows that are closer than this divide a batch into stretches that would be copied.
    private static let deadDistanceMin: Int = 8192

    /// - Parameter columns: those that the scan returns; nil for all.
    init(_ condition: RowCondition, columns: [Int]?, of schema: ArrowSchema) {
        (self.condition, self.columns) = (condition, columns ?? Array(schema.fields.indices))
        let widths: [Int?] = Set(self.columns).subtracting(condition.columns).map {
            schema.fields[$0].type.byteWidth
        }
        isNarrow =
            !widths.contains(nil)
            && widths.compactMap(\.self).reduce(0, +) <= Self.narrowRowByteCountMax
    }

    /// The chunk with at least the matching rows.
    func narrow(_ chunk: RowChunk) throws(StoreError) -> RowChunk {
        guard chunk.rows.stored != nil else { return try chunk.selecting(condition) }
        if chunk.rowCount > Self.sampleRowCount, chunk.rows.storedPositions(of: columns) != nil,
            (chunk.rowCount - chunk.liveCount) * Self.deadDistanceMin <= chunk.rowCount,
            isNarrow ? true : try hasFrequentMatches(chunk)
        {
            return chunk
        }
        let selected: RowChunk = try chunk.selecting(condition)
        return selected.liveCount > chunk.liveCount / 8 ? chunk : selected
    }

    private func hasFrequentMatches(_ chunk: RowChunk) throws(StoreError) -> Bool {
        let first: Int = (chunk.rowCount - Self.sampleRowCount) / 2
        let sample: ArrowRecordBatch = try chunk.rows.read(
            columns: condition.columns, rows: first..<first + Self.sampleRowCount)
        return condition.select(in: sample).count * Self.matchDistanceMax >= Self.sampleRowCount
    }
}
