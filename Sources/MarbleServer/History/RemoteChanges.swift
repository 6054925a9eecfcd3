internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// Fetches the rows of changes that are in other nodes' shards.
///
/// A request is `first:u64 last:u64 shards:u64`, followed by the subscription's ticket. The response has a message without a body
/// for each change, with `index:u64 position:u32 shards:u64` as its metadata. The batches of the change follow that message, each
/// with `shard:u8` as its metadata.
struct RemoteChanges: Sendable {
    /// The name identifies the table, because a truncation changes its ID, and the other node may have applied one already.
    let table: String
    let columns: [String]?

    /// Asks nodes until the window is complete, or no node is left.
    ///
    /// - Parameter schema: the subscribed columns.
    func fill(
        _ window: inout ChangeWindow, schema: ArrowSchema, _ search: inout ShardSearch
    ) async throws {
        while let gap = window.gap {
            let answers = try await search.ask(for: gap.shards) { client, shards in
                try await fetch(ChangeGap(entries: gap.entries, shards: shards), schema, client)
            }
            guard let answers else { return }
            window.fill(with: answers.flatMap(\.answer))
        }
    }

    private func fetch(
        _ gap: ChangeGap, _ schema: ArrowSchema, _ client: FlightClient
    ) async throws -> [ShardChange] {
        var subscription = ChangesRequest(table: table)
        subscription.columns = columns
        var request = ByteBuffer()
        request.writeMultipleIntegers(
            gap.entries.lowerBound, gap.entries.upperBound, gap.shards.rawValue, endianness: .little
        )
        request.writeImmutableBuffer(subscription.json)
        var changes: [ShardChange] = []
        for try await message in try await HistoryTicket.changes.read(request, at: client) {
            var metadata = message.appMetadata
            if message.dataHeader.readableBytes == 0,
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
                throw HistoryTicket.malformed
            }
            let rows = try ArrowIPC.decodeRecordBatch(
                header: ArrowBuffer(message.dataHeader), body: ArrowBuffer(message.dataBody),
                schema: schema)
            changes[changes.count - 1].pieces.append((Int(shard), rows))
        }
        return changes
    }

    /// Sends what this node retains of the requested rows, once it has applied their entries.
    static func answer(
        _ request: ByteBuffer, _ database: Database, _ barrier: ReadBarrier,
        to writer: FlightWriter<FlightData>
    ) async throws {
        var request = request
        guard
            let (first, last, shards) = request.readMultipleIntegers(
                endianness: .little, as: (UInt64, UInt64, UInt64).self), first <= last
        else { throw HistoryTicket.malformed }
        let subject = "the subscription"
        let subscription = try ChangesRequest(
            JSONObjectReader(JSONValue(parsing: request, subject: subject), subject: subject))
        try await barrier.waitUntilApplied(last)
        let changes = try database.shardChanges(
            of: subscription.table,
            filling: ChangeGap(entries: first...last, shards: ShardSet(rawValue: shards)),
            columns: subscription.columns)
        for change in changes {
            var metadata = ByteBuffer()
            metadata.writeMultipleIntegers(
                change.id.index, change.id.position, change.shards.rawValue, endianness: .little)
            try await writer.gather(FlightData(appMetadata: metadata))
            for piece in change.pieces {
                var message = FlightData(batch: piece.rows)
                message.appMetadata = ByteBuffer(integer: UInt8(piece.shard))
                try await writer.gather(message)
            }
        }
    }
}
