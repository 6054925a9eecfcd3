internal import MarbleArrow
internal import MarbleDB
internal import MarbleReplication
internal import NIOCore

/// Supplies a merge with the rows of a journal's shards, from this node or from their holders
/// (`docs/formats/change-journal.md`). No node keeps any state for it between two reads.
enum JournalReader {
    private static let pollInterval: Duration = .milliseconds(50)

    /// Waits until this node has written the earlier commits in parts to a table's journal.
    ///
    /// - Returns: false if it can't write files now.
    static func waitUntilWritten(_ table: String, on node: NodeContext) async throws -> Bool {
        while node.database.changes.isWritingJournal(of: table) {
            guard node.database.storage.filesFailure == nil else { return false }
            try await node.runtime.sleep(for: pollInterval)
        }
        return true
    }

    /// Reads what the merge demands.
    ///
    /// - Returns: the shards that no node has supplied; nil, after a pause, if their rows are still being written.
    static func fill(_ merge: inout JournalMerge, _ search: inout ShardSearch) async throws
        -> ShardSet?
    {
        let database: Database = search.context.database
        guard !merge.demand.isEmpty else { return [] }
        var found: ShardSet = []
        for rows in try localRows(in: merge.range, at: merge.demand, of: database) {
            found[rows.shard] = true
            merge.add(rows)
        }
        search.askAgain()
        while database.isDistributed {
            let (range, schema) = (merge.range, merge.schema)
            let demand: [JournalPosition] = merge.demand.filter { !found[$0.shard] }
            if demand.isEmpty { break }
            let answers = try await search.ask(
                .journal, for: ShardSet(shards: demand.map(\.shard)),
                request: { shards in request(range, at: demand.filter { shards[$0.shard] }) },
                decode: { try decode($0, schema) })
            guard let answers else { break }
            for rows in answers.flatMap(\.answer)
            where demand.contains(where: { $0.shard == rows.shard }) {
                found[rows.shard] = true
                merge.add(rows)
            }
        }
        let missing: ShardSet = ShardSet(shards: merge.demand.map(\.shard)).subtracting(found)
        guard missing.isEmpty, !merge.demand.isEmpty else { return missing }
        try await search.context.runtime.sleep(for: pollInterval)
        return nil
    }

    /// Omits the shards whose next rows this node can't write, so that another holder supplies them.
    private static func localRows(
        in range: JournalRange, at positions: [JournalPosition], of database: Database
    ) throws -> [JournalRows] {
        try database.changes.journalRows(in: range, at: positions).filter {
            $0.isAll || !$0.batches.isEmpty || !database.isDistributed
                || database.storage.filesFailure == nil
        }
    }

    private static func request(_ range: JournalRange, at positions: [JournalPosition])
        -> ByteBuffer
    {
        var request = ByteBuffer()
        request.writeMultipleIntegers(
            range.segmentID, range.end, UInt8(positions.count), endianness: .little)
        for position in positions {
            request.writeMultipleIntegers(
                UInt8(position.shard), position.index, UInt64(position.offset), endianness: .little)
        }
        for column in range.columns { request.writeInteger(UInt16(column), endianness: .little) }
        return request
    }

    private static func decode(_ messages: [StreamMessage], _ schema: ArrowSchema) throws
        -> [JournalRows]
    {
        var found: [JournalRows] = []
        for message in messages {
            var metadata: ByteBuffer = message.appMetadata
            if let (shard, isAll) = metadata.readMultipleIntegers(as: (UInt8, UInt8).self) {
                found.append(JournalRows(shard: Int(shard), batches: [], isAll: isAll != 0))
                continue
            }
            let rows: ArrowRecordBatch = try message.batch(of: schema)
            guard !found.isEmpty, rows.rowCount > 0 else {
                throw EngineError.malformedHistoryMessage
            }
            found[found.count - 1].batches.append(rows)
        }
        return found
    }

    /// Sends the next rows of those requested shards that this node has, once it has applied their entries.
    static func answer(_ request: ByteBuffer, _ node: NodeContext, to sink: any MessageSink)
        async throws
    {
        var request: ByteBuffer = request
        guard
            let (segmentID, end, count) = request.readMultipleIntegers(
                endianness: .little, as: (UInt64, UInt64, UInt8).self)
        else { throw EngineError.malformedHistoryMessage }
        var positions: [JournalPosition] = []
        for _ in 0..<count {
            guard
                let (shard, index, offset) = request.readMultipleIntegers(
                    endianness: .little, as: (UInt8, UInt64, UInt64).self), offset < 1 << 48
            else { throw EngineError.malformedHistoryMessage }
            positions.append(JournalPosition(shard: Int(shard), index: index, offset: Int(offset)))
        }
        var range = JournalRange(segmentID: segmentID, end: end, columns: [])
        while let column = request.readInteger(endianness: .little, as: UInt16.self) {
            range.columns.append(Int(column))
        }
        try await node.barrier.reach(committed: end, in: node.database)
        guard end <= node.appliedIndex, request.readableBytes == 0 else {
            throw EngineError.malformedHistoryMessage
        }
        for rows in try localRows(in: range, at: positions, of: node.database) {
            let metadata = ByteBuffer(bytes: [UInt8(rows.shard), rows.isAll ? 1 : 0])
            try await sink.gather(StreamMessage(appMetadata: metadata))
            for batch in rows.batches { try await sink.gather(StreamMessage(batch: batch)) }
        }
    }
}
