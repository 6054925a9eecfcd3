internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore

/// Supplies a merge with the rows of a journal's shards, from this node or from their holders
/// (`docs/formats/change-journal.md`). No node keeps any state for it between two reads.
struct JournalReader {
    private let database: Database
    private(set) var search: ShardSearch

    init(database: Database, router: LeaderRouter) {
        self.database = database
        search = ShardSearch(router)
    }

    /// Reads what the merge demands, and returns the shards that no node has supplied.
    mutating func fill(_ merge: inout JournalMerge) async throws -> ShardSet {
        guard !merge.demand.isEmpty else { return [] }
        for rows in try database.journalRows(in: merge.range, at: merge.demand) { merge.add(rows) }
        search.askAgain()
        while database.isDistributed, !merge.demand.isEmpty {
            let (range, schema, demand) = (merge.range, merge.schema, merge.demand)
            let answers = try await search.ask(for: ShardSet(shards: demand.map(\.shard))) {
                client, shards in
                try await Self.fetch(range, at: demand.filter { shards[$0.shard] }, schema, client)
            }
            guard let answers else { break }
            for rows in answers.flatMap(\.answer) { merge.add(rows) }
        }
        return ShardSet(shards: merge.demand.map(\.shard))
    }

    private static func fetch(
        _ range: JournalRange, at positions: [JournalPosition], _ schema: ArrowSchema,
        _ client: FlightClient
    ) async throws -> [JournalRows] {
        var request = ByteBuffer()
        request.writeMultipleIntegers(
            range.segmentID, range.end, UInt8(positions.count), endianness: .little)
        for position in positions {
            request.writeMultipleIntegers(
                UInt8(position.shard), position.index, UInt64(position.offset), endianness: .little)
        }
        for column in range.columns { request.writeInteger(UInt16(column), endianness: .little) }
        var found: [JournalRows] = []
        for try await message in try await HistoryTicket.journal.read(request, at: client) {
            var metadata: ByteBuffer = message.appMetadata
            if let (shard, isAll) = metadata.readMultipleIntegers(as: (UInt8, UInt8).self) {
                found.append(JournalRows(shard: Int(shard), batches: [], isAll: isAll != 0))
                continue
            }
            let rows: ArrowRecordBatch = try ArrowIPC.decodeRecordBatch(
                header: ArrowBuffer(message.dataHeader), body: ArrowBuffer(message.dataBody),
                schema: schema)
            guard !found.isEmpty, rows.rowCount > 0 else { throw HistoryTicket.malformed }
            found[found.count - 1].batches.append(rows)
        }
        return found
    }

    /// Sends the next rows of those requested shards that this node has, once it has applied their entries.
    static func answer(
        _ request: ByteBuffer, _ database: Database, _ barrier: ReadBarrier,
        to writer: FlightWriter<FlightData>
    ) async throws {
        var request: ByteBuffer = request
        guard
            let (segmentID, end, count) = request.readMultipleIntegers(
                endianness: .little, as: (UInt64, UInt64, UInt8).self)
        else { throw HistoryTicket.malformed }
        var positions: [JournalPosition] = []
        for _ in 0..<count {
            guard
                let (shard, index, offset) = request.readMultipleIntegers(
                    endianness: .little, as: (UInt8, UInt64, UInt64).self), offset < 1 << 48
            else { throw HistoryTicket.malformed }
            positions.append(JournalPosition(shard: Int(shard), index: index, offset: Int(offset)))
        }
        var range = JournalRange(segmentID: segmentID, end: end, columns: [])
        while let column = request.readInteger(endianness: .little, as: UInt16.self) {
            range.columns.append(Int(column))
        }
        try await barrier.reach(committed: end, in: database)
        guard end <= database.lastApplied, request.readableBytes == 0 else {
            throw HistoryTicket.malformed
        }
        for rows in try database.journalRows(in: range, at: positions) {
            let metadata = ByteBuffer(bytes: [UInt8(rows.shard), rows.isAll ? 1 : 0])
            try await writer.gather(FlightData(appMetadata: metadata))
            for batch in rows.batches { try await writer.gather(FlightData(batch: batch)) }
        }
    }
}
