import MarbleArrow
import MarbleRaft
import MarbleStore

/// Rows that a table has lost or gained without a write. A journal records them for sinks.
struct CapturedChange: Sendable {
    let operation: TableChange.Operation
    /// By shard; nil for a shard that this node doesn't have.
    private(set) var shards: [TableCapture?]
    /// The whole table, whose files the rows need.
    let source: TableCapture
    let failure: TableFailure?
    let isDistributed: Bool
    private let schema: ArrowSchema
    private let isKeyed: Bool

    /// All rows of a table.
    init(_ operation: TableChange.Operation, of table: Table) {
        let capture = table.store.capture()
        (self.operation, source, failure) = (operation, capture, table.failure)
        (isDistributed, schema, isKeyed) = (table.isDistributed, table.schema, table.isKeyed)
        shards = capture.shards.map { zip($0.captures, $0.held).map { $1 ? $0 : nil } } ?? [capture]
    }

    /// The rows that an expiry is about to remove.
    init(_ expiry: RowExpiry, of table: Table) throws(StoreError) {
        self.init(.expired, of: table)
        for shard in shards.indices { shards[shard] = try shards[shard]?.rows(selectedBy: expiry) }
    }

    /// This node's rows.
    var rowCount: Int { shards.reduce(0) { $0 + ($1?.rowCount ?? 0) } }

    /// The rows that one shard of a segment stores; nil if this node lacks some.
    func share(ofShard shard: Int, among count: Int) -> CapturedChange? {
        var share = self
        share.shards = stride(from: shard, to: shards.count, by: count).map { shards[$0] }
        return share.shards.contains { $0 == nil } ? nil : share
    }

    /// Whether each value converts to the type of the segment's column with its name. It reads rows only if a type differs.
    func fits(_ encoder: JournalEncoder) throws -> Bool {
        let isUnchanged = commonColumns(encoder).fields.allSatisfy { field in
            schema.index(of: field.name).map { schema.fields[$0].type } == field.type
        }
        do {
            return try isUnchanged || forEachPart(for: encoder) { _, _ in true }
        } catch is ArrowError {
            return false
        }
    }

    /// The rows by shard, and a size on which all replicas agree; nil if that exceeds a limit.
    func parts(for encoder: JournalEncoder, byteCountMax: Int) throws
        -> (parts: [(shard: Int, rows: ReplacedRows)], byteCount: Int)?
    {
        var (parts, byteCount): ([(shard: Int, rows: ReplacedRows)], Int) = ([], 0)
        let shardCount = encoder.segment.partitioning?.shardCount ?? 1
        let isAll = try forEachPart(for: encoder) { shard, part in
            // The measure of previous rows doesn't depend on how they are divided into batches.
            var measured = part
            (measured.previous, measured.existed) = (part.written, part.existed.map { _ in true })
            byteCount += measured.previousByteCount(blank: encoder.blank)
            parts.append((shard % shardCount, part))
            return byteCount <= byteCountMax
        }
        return isAll ? (parts, byteCount) : nil
    }

    /// The rows for a background job, which writes a gap instead if they don't fit the segment.
    func deferred(by encoder: JournalEncoder, at index: RaftIndex, time: CommitTime) throws
        -> DeferredRows
    {
        precondition(rowCount > 0, "a placeholder must stand for at least one row")
        let gap = try encoder.placeholder(at: index, time: time)
        return DeferredRows(
            placeholder: gap, sources: [source],
            byteCount: shards.reduce(0) { $0 + ($1?.byteCount ?? 0) }
        ) { sink in
            guard try fits(encoder) else { return try sink(gap) }
            let heading = try JournalEncoder.heading(
                operation, at: index, time: time, rowCount: min(encoder.blank.rowCount, rowCount))
            _ = try forEachPart(for: encoder) { _, part in
                try sink(encoder.rows(of: part, operation, heading: heading))
                return true
            }
        }
    }

    private func commonColumns(_ encoder: JournalEncoder) -> ArrowSchema {
        ArrowSchema(encoder.blank.schema.fields.filter { schema.index(of: $0.name) != nil })
    }

    /// Stops once `body` returns false, and returns whether it never did.
    private func forEachPart(
        for encoder: JournalEncoder, _ body: (_ shard: Int, ReplacedRows) throws -> Bool
    ) throws -> Bool {
        let conversion = try ArrowBatchConversion(from: schema, to: commonColumns(encoder))
        for case (let shard, let rows?) in shards.enumerated() {
            var scan = try rows.scanInOrder(schema: schema, isKeyed: isKeyed)
            while let batch = try scan.next() {
                for var part in ReplacedRows.none(of: batch, blank: encoder.blank) {
                    var budget = JournalWriter.previousByteCountMax
                    part.written = try conversion.convert(part.written, byteCountMax: &budget)
                    guard try body(shard, part) else { return false }
                }
            }
        }
        return true
    }
}
