import MarbleArrow

/// What one node has of one shard of a partitioned table.
struct ShardCopy {
    /// Something that happens to all copies of a shard, at the same point of the log.
    enum Step {
        case write(ArrowRecordBatch, StagedChange, version: UInt64)
        /// Rows that have only some columns, for a copy whose other values this node doesn't have yet.
        case merge(ArrowRecordBatch, RowMerge, version: UInt64)
        /// A delete from a table without a key.
        case remove(RowMultiset, version: UInt64)
        case expire(RowExpiry, version: UInt64)
        case rewrite([RunAddress])
        case seal
        case compact

        /// Returns how many rows were written; for a delete, how many of them existed. An insert has been checked before.
        func apply(to store: any ShardStore) throws(StoreError) -> Int {
            switch self {
            case .write(let rows, .delete(let keyColumns), let version):
                return try store.delete(rows, keyColumns: keyColumns, version: version)
            case .write(let rows, _, let version):
                store.upsert(rows, version: version)
                return rows.rowCount
            case .merge(let batch, let merge, let version):
                for (rows, byteCount) in try merge.rows(forAccepted: batch, in: store) {
                    store.upsert(
                        JoinedRows(shard: 0, rows: rows, byteCount: byteCount, version: version))
                }
                return batch.rowCount
            case .remove(let rows, let version):
                return try (store as? AppendTable)?.remove(rows, version: version) ?? 0
            case .expire(let expiry, let version): return try store.expire(expiry, version: version)
            case .rewrite(let runs): store.rewrite(runs)
            case .seal: store.seal()
            case .compact: store.compact()
            }
            return 0
        }
    }

    /// The steps that this node has seen while it fetches the shard from another.
    private struct Backlog {
        /// The table's step count when recording began.
        var start: UInt64
        var steps: [(number: UInt64, step: Step)] = []
        var byteCount = 0
    }

    /// The current rows; nil if this node doesn't have them.
    private(set) var store: (any ShardStore)?
    /// Rows that lack the writes from a log index on. Their files needn't be fetched again, and they are the last resort if all
    /// other copies are lost.
    private(set) var stale: (store: any ShardStore, index: UInt64)?
    private var backlog: Backlog?

    /// Past this, the fetch is given up, and repeated with the files that have come by then.
    private static let backlogByteCountMax = 128 << 20

    init(_ store: (any ShardStore)?) { self.store = store }

    /// Whether the copy needs the shard's steps.
    var isFollowing: Bool { store != nil || backlog != nil }

    /// - Parameter number: the table's step count, including this step.
    mutating func take(_ step: Step, number: UInt64) throws(StoreError) -> Int {
        if let store { return try step.apply(to: store) }
        backlog?.steps.append((number, step))
        if case .write(let rows, _, _) = step { backlog?.byteCount += rows.byteCount + 256 }
        if case .merge(let rows, _, _) = step { backlog?.byteCount += rows.byteCount + 256 }
        if case .remove(let rows, _) = step { backlog?.byteCount += rows.byteCount + 256 }
        if backlog?.byteCount ?? 0 > Self.backlogByteCountMax { backlog = nil }
        return 0
    }

    /// The copy after a change of columns. Only rows that are captured later can be installed, so the backlog begins again.
    func successor(with columns: ColumnHistory, stepCount: UInt64) -> ShardCopy {
        var next = ShardCopy(store?.successor(with: columns))
        next.stale = stale.map { ($0.store.successor(with: columns), $0.index) }
        if backlog != nil { next.setRecording(from: stepCount) }
        return next
    }

    /// The write at a log index had rows for the shard that this node didn't get.
    mutating func missWrite(at index: UInt64) {
        if let store = store.take() { stale = (store, index) }
        backlog = nil
    }

    /// Begins or ends recording the steps of a shard that this node doesn't have.
    mutating func setRecording(from stepCount: UInt64?) {
        backlog = store == nil ? stepCount.map { Backlog(start: $0) } : nil
    }

    /// Takes over another node's rows, and applies the steps since they were captured. False if not all of those were recorded.
    mutating func install(_ fetched: any ShardStore, stepCount: UInt64) throws(StoreError) -> Bool {
        guard let recorded = backlog.take(), recorded.start <= stepCount else { return false }
        for (number, step) in recorded.steps where number > stepCount {
            _ = try step.apply(to: fetched)
        }
        self = ShardCopy(fetched)
        return true
    }
}
