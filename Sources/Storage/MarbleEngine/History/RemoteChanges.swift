internal import MarbleArrow
internal import MarbleDB
internal import MarbleJSON
internal import MarbleReplication
internal import NIOCore

/// Fetches the rows of changes that are in other nodes' shards.
///
/// A request is `first:u64 last:u64 shards:u64`, followed by the subscription's ticket. The response has a message without a body
/// for each change, with `index:u64 position:u32 shards:u64` as its metadata. The batches of the change follow that message, each
/// with `shard:u8` as its metadata.
enum RemoteChanges {
    /// Asks nodes until the window is complete, or no node is left.
    static func fill(
        _ window: inout ChangeWindow, of subscription: ChangeSubscription,
        _ search: inout ShardSearch
    ) async throws {
        // The name identifies the table, because a truncation changes its ID, and the other node may have applied one already.
        var ticket = ChangesRequest(table: subscription.table)
        ticket.columns = subscription.columnNames
        while let gap = window.gap {
            let answers = try await search.ask(.changes, for: gap.shards) { shards in
                var request = ByteBuffer()
                request.writeMultipleIntegers(
                    gap.entries.lowerBound, gap.entries.upperBound, shards.rawValue,
                    endianness: .little)
                request.writeImmutableBuffer(ticket.json)
                return request
            } decode: {
                try decode($0, subscription.columns)
            }
            guard let answers else { return }
            window.fill(with: answers.flatMap(\.answer))
        }
    }

    private static func decode(_ messages: [StreamMessage], _ schema: ArrowSchema) throws
        -> [ShardChange]
    {
        var changes: [ShardChange] = []
        for message in messages {
            var metadata = message.appMetadata
            if message.header.readableBytes == 0,
                let (index, position, shards) = metadata.readMultipleIntegers(
                    endianness: .little, as: (UInt64, UInt32, UInt64).self)
            {
                changes.append(
                    ShardChange(
                        id: ChangeID(index: index, position: position),
                        shards: ShardSet(rawValue: shards)))
                continue
            }
            guard !changes.isEmpty, let shard = metadata.readInteger(as: UInt8.self) else {
                throw EngineError.malformedHistoryMessage
            }
            let rows = try message.batch(of: schema)
            changes[changes.count - 1].pieces.append((Int(shard), rows))
        }
        return changes
    }

    /// Sends what this node retains of the requested rows, once it has applied their entries.
    static func answer(
        _ request: ByteBuffer, from requester: SocketAddress?, _ node: NodeContext,
        to sink: any MessageSink
    )
        async throws
    {
        var request = request
        guard
            let (first, last, shards) = request.readMultipleIntegers(
                endianness: .little, as: (UInt64, UInt64, UInt64).self), first <= last
        else { throw EngineError.malformedHistoryMessage }
        let subject = "the subscription"
        let subscription = try ChangesRequest(
            JSONObjectReader(JSONValue(parsing: request, subject: subject), subject: subject))
        try await node.barrier.waitUntilApplied(last)
        let gap = ChangeGap(entries: first...last, shards: ShardSet(rawValue: shards))
        let (source, table, columns) = (
            node.database.changes, subscription.table, subscription.columns
        )
        try await send(source.shardChanges(of: table, filling: gap, columns: columns), to: sink)
        guard let logged = source.loggedChanges(of: table, filling: gap) else { return }
        // Another node's reads are counted but never refused, so only one at a time may hold entries of the log.
        try await node.logAnswerTurns.run(for: requester) {
            var reader = LoggedChangeReader(
                logged, memory: ChangeMemory(allowance: sink.allowance, isNetted: false), on: node)
            while let window = try await reader.next() {
                try await send(
                    logged.shardChanges(in: window, of: gap.shards, columns: columns), to: sink)
            }
        }
    }

    private static func send(_ changes: [ShardChange], to sink: any MessageSink) async throws {
        for change in changes {
            var metadata = ByteBuffer()
            metadata.writeMultipleIntegers(
                change.id.index, change.id.position, change.shards.rawValue, endianness: .little)
            try await sink.gather(StreamMessage(appMetadata: metadata))
            for piece in change.pieces {
                let shard = ByteBuffer(integer: UInt8(piece.shard))
                try await sink.gather(StreamMessage(batch: piece.rows, appMetadata: shard))
            }
        }
    }
}
