internal import MarbleArrow
internal import MarbleDB
internal import MarbleStore

/// The rows that a source of a scan has returned, so that another replica can continue after them.
struct SourceProgress {
    /// The order of a source's rows.
    enum Order {
        /// By the key in these columns of the source's batches.
        case key(columns: [Int])
        /// By shard, and then in log order, as in a table without a primary key.
        case log
        /// As the replica stores the rows, which differs between replicas.
        case stored
    }

    private var rowCount = 0
    private var lastBatch: ArrowRecordBatch?

    /// - Parameter batch: must have at least one row.
    mutating func add(_ batch: ArrowRecordBatch) {
        rowCount += batch.rowCount
        lastBatch = batch
    }

    /// The request for the rows that the source has yet to return; nil if they can't be told from the others.
    func remainder(of request: ScanRequest, in order: Order) -> ScanRequest? {
        guard let lastBatch else { return request }
        var rest = request
        rest.limit = request.limit.map { max($0 - rowCount, 0) }
        switch order {
        case .stored: return nil
        case .log:
            rest.isUnordered = false
            rest.offset += rowCount
        case .key(let columns):
            var key: [UInt8] = []
            for column in columns {
                lastBatch.columns[column].appendKeyBytes(lastBatch.rowCount - 1, to: &key)
            }
            var (from, below): ([UInt8]?, [UInt8]?) = (nil, nil)
            if case .keys(let first, let end) = request.part { (from, below) = (first, end) }
            // No byte string is between a key and that key followed by a zero.
            if request.order == .keyDescending { below = key } else { from = key + [0] }
            rest.part = .keys(from: from, below: below)
        }
        return rest
    }
}
