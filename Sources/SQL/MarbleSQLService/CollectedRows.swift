internal import MarbleArrow
internal import MarbleFlight

/// Collects a result of the SQL process into one batch.
struct CollectedRows {
    private var byteCountMax: Int
    /// The size of the rows since the last `take`.
    private(set) var byteCount: Int = 0
    private var decoder = FlightBatchDecoder(validation: .structure)
    private var batches: [ArrowRecordBatch] = []

    init(byteCountMax: Int) { self.byteCountMax = byteCountMax }

    /// False if the rows exceed the limit.
    mutating func append(_ data: FlightData) throws -> Bool {
        guard let batch = try decoder.decode(data), batch.rowCount > 0 else { return true }
        byteCount += batch.byteCount
        batches.append(batch)
        return byteCount <= byteCountMax
    }

    /// Returns the rows so far, and starts again with another limit.
    mutating func take(byteCountMax: Int) throws -> ArrowRecordBatch {
        defer { (batches, byteCount, self.byteCountMax) = ([], 0, byteCountMax) }
        return try batch()
    }

    func batch() throws -> ArrowRecordBatch {
        guard let schema = decoder.schema else {
            throw FlightError(.internal, "the SQL process returned no result")
        }
        return batches.isEmpty ? .empty(schema) : try .concatenate(batches)
    }
}
