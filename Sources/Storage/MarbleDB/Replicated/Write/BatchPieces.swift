import MarbleArrow
import MarbleArrowNIO
import MarbleEnvironment
import MarbleReplication
import MarbleStore
import NIOCore

/// Converts between a batch of a partitioned table and the pieces in which it travels through shards (`docs/formats/shards.md`).
enum BatchPieces {
    /// What a record says about its pieces, for nodes that don't get all of them. It takes the place of the Arrow header.
    struct Summary {
        /// How many shards the batch was divided among.
        var shardCount: Int
        /// Of the pieces' bodies.
        var byteCount: Int

        /// Nil unless the gateway knew of a watermark.
        var eventTimes: EventTimes?

        static let placeholder = ByteBuffer(repeating: 0, count: 8)

        /// A summary that has event times. They precede the fields that `store` sets.
        static func placeholder(with times: EventTimes) -> ByteBuffer {
            var header = ByteBuffer()
            header.writeMultipleIntegers(
                times.highest?.microseconds ?? .min, UInt64(times.aheadCount), UInt64(0),
                endianness: .little)
            return header
        }

        /// Replaces the summary of a record, which ends with it.
        func store(in record: inout ByteBuffer) {
            let fields: UInt64 = UInt64(shardCount) | UInt64(UInt32(clamping: byteCount)) << 32
            record.setInteger(fields, at: record.writerIndex - 8, endianness: .little)
        }
    }

    /// Divides a validated batch, and encodes the root's command for it.
    ///
    /// - Parameters:
    ///   - message: the batch's own bytes, which serve as its piece if it needs only one.
    ///   - seed: selects the shard for a table without a key, unless the batch has a session.
    ///   - batchByteCountMax: all pieces together may have twice as many bytes, and at least 128 MiB.
    static func encode(
        _ batch: ArrowRecordBatch, message: (header: ByteBuffer, body: ByteBuffer)?,
        layout: BatchLayout, options: WriteOptions, table: Table, partitioning: Partitioning,
        seed: UInt64, entryByteCountMax: Int, batchByteCountMax: Int,
        eventTimes: (ArrowRecordBatch) -> EventTimes?
    ) throws(DatabaseError) -> LinkedWriteQueue.Write {
        let totalByteCountMax = 2 * max(batchByteCountMax, 64 << 20)
        let (pieces, byteCount) = try encode(
            split(
                batch, layout, of: table, by: partitioning, seed: options.session.map(hash) ?? seed,
                byteCountMax: totalByteCountMax),
            whole: message.map { (batch.rowCount, $0) }, operation: options.operation,
            layout: layout, tableID: table.writeID, table: table.name,
            entryByteCountMax: entryByteCountMax, totalByteCountMax: totalByteCountMax)
        var options = options
        options.hasPieces = true
        // The node's own sessions may lag, and every node that has shards can retry a refused sequence.
        options.retriesRefused = options.session != nil
        let times = options.operation == .delete ? nil : eventTimes(batch)
        var record: ByteBuffer = CommandEncoder.write(
            operation: options.operation, layout: layout, tableID: table.writeID, options: options,
            rowCount: batch.rowCount,
            header: times.map(Summary.placeholder(with:)) ?? Summary.placeholder, body: ByteBuffer()
        )
        Summary(shardCount: partitioning.shardCount, byteCount: byteCount).store(in: &record)
        return LinkedWriteQueue.Write(command: record, pieces: pieces)
    }

    /// Divides rows that the database itself has computed, and returns their pieces with the size of those.
    static func pieces(
        of rows: ArrowRecordBatch, _ operation: CommandOperation, layout: BatchLayout,
        to table: Table, partitioning: Partitioning, entryByteCountMax: Int, totalByteCountMax: Int
    ) throws(DatabaseError) -> (pieces: [(shard: Int, payload: ByteBuffer)], byteCount: Int) {
        try encode(
            split(
                rows, layout, of: table, by: partitioning, seed: 0, byteCountMax: totalByteCountMax),
            whole: nil, operation: operation, layout: layout, tableID: table.writeID,
            table: table.name, entryByteCountMax: entryByteCountMax,
            totalByteCountMax: totalByteCountMax)
    }

    private static func split(
        _ rows: ArrowRecordBatch, _ layout: BatchLayout, of table: Table,
        by partitioning: Partitioning, seed: UInt64, byteCountMax: Int
    ) throws(DatabaseError) -> [ShardRows] {
        guard partitioning.isHashed else {
            let shard = Int(seed % UInt64(partitioning.shardCount))
            return rows.rowCount > 0 ? [ShardRows(shard: shard, rows: rows)] : []
        }
        return try withTableErrors(table.name) {
            try partitioning.split(
                rows, keyColumns: table.keyPositions(in: layout), byteCountMax: byteCountMax)
        }
    }

    /// - Parameter whole: a batch's own bytes, which serve as the piece that has all of its rows.
    private static func encode(
        _ left: consuming [ShardRows],
        whole: (rowCount: Int, message: (header: ByteBuffer, body: ByteBuffer))?,
        operation: CommandOperation, layout: BatchLayout, tableID: UInt64, table: String,
        entryByteCountMax: Int, totalByteCountMax: Int
    ) throws(DatabaseError) -> (pieces: [(shard: Int, payload: ByteBuffer)], byteCount: Int) {
        left.reverse()
        var pieces: [(shard: Int, payload: ByteBuffer)] = []
        var totalByteCount = 0
        while let piece = left.popLast() {
            let rows = piece.rows
            let encoded =
                rows.rowCount == whole?.rowCount ? nil : ArrowIPC.encodeRecordBatch(rows)
            let byteCount = encoded?.bodyByteCount ?? whole?.message.body.readableBytes ?? 0
            if let halves = halves(of: rows, byteCount, entryByteCountMax: entryByteCountMax) {
                left += halves.reversed().map { ShardRows(shard: piece.shard, rows: $0) }
                continue
            }
            guard byteCount <= entryByteCountMax else {
                throw DatabaseError(
                    .resourceExhausted,
                    "table \"\(table)\": a row of the batch exceeds \(byteText(entryByteCountMax)), the limit for one row; nothing of the batch was written"
                )
            }
            totalByteCount += byteCount
            guard totalByteCount <= totalByteCountMax else {
                throw DatabaseError(Partitioning.tooLarge(totalByteCountMax), table: table)
            }
            var options = WriteOptions()
            options.sequence = UInt64(piece.shard)
            let own: TableWriter.Message? = encoded == nil ? whole?.message : nil
            var payload: ByteBuffer = CommandEncoder.write(
                operation: operation, layout: layout, tableID: tableID, options: options,
                rowCount: rows.rowCount,
                header: own?.header ?? ByteBuffer(bytes: encoded?.header ?? []),
                body: own?.body ?? ByteBuffer(), spareByteCount: encoded?.bodyByteCount ?? 0)
            for segment in encoded?.segments ?? [] {
                segment.withUnsafeBytes { _ = payload.writeBytes($0) }
            }
            // Aligns the entries after it in a Raft message.
            CommandEncoder.pad(&payload, after: byteCount)
            pieces.append((piece.shard, payload))
        }
        return (pieces, totalByteCount)
    }

    /// Divides an encoded batch again, after the shards have been split.
    static func redivide(
        _ write: LinkedWriteQueue.Write, for table: Table, partitioning: Partitioning, seed: UInt64,
        entryByteCountMax: Int
    ) throws(DatabaseError) -> LinkedWriteQueue.Write {
        guard
            case .write(let command) = try CommandDecoder.decode(
                write.command, attachments: write.pieces.map(\.payload)),
            Summary(command.header)?.shardCount ?? .max < partitioning.shardCount
        else { return write }
        var rows: [ShardRows] = []
        for piece in try decode(command, for: table, shardCount: partitioning.shardCount).pieces {
            rows += try split(
                piece.rows, command.layout, of: table, by: partitioning,
                seed: command.session.map(hash) ?? seed, byteCountMax: .max)
        }
        let (pieces, byteCount) = try encode(
            rows, whole: nil, operation: command.operation, layout: command.layout,
            tableID: command.tableID, table: table.name, entryByteCountMax: entryByteCountMax,
            totalByteCountMax: .max)
        var record = write.command
        Summary(shardCount: partitioning.shardCount, byteCount: byteCount).store(in: &record)
        return LinkedWriteQueue.Write(command: record, pieces: pieces)
    }

    /// Halves rows that are too large for one piece; nil if they should stay together.
    ///
    /// Rows can share values, as views and runs do. Both halves then need those values, so such rows are divided only if they
    /// exceed an entry.
    private static func halves(
        of rows: ArrowRecordBatch, _ byteCount: Int, entryByteCountMax: Int
    ) -> [ArrowRecordBatch]? {
        let half = rows.rowCount / 2
        guard byteCount > min(BatchParts.byteCountMax, entryByteCountMax), half > 0 else {
            return nil
        }
        let halves = [
            rows.slice(offset: 0, length: half),
            rows.slice(offset: half, length: rows.rowCount - half),
        ]
        guard byteCount <= entryByteCountMax else { return halves }
        let halvedByteCount = halves.reduce(0) { $0 + ArrowIPC.encodeRecordBatch($1).bodyByteCount }
        return halvedByteCount <= byteCount + byteCount / 4 ? halves : nil
    }

    /// Validates the pieces of a command, and returns the rows of those that this node has.
    static func decode(
        _ command: WriteCommand, for table: Table, shardCount: Int? = nil
    ) throws(DatabaseError) -> ShardedWrite {
        let shardCount: Int = shardCount ?? table.partitioning?.shardCount ?? 0
        var write = ShardedWrite(
            pieces: [], missingShards: [], rowCount: command.rowCount,
            byteCount: Summary(command.header)?.byteCount ?? 0)
        for payload in command.pieces ?? [] {
            if let shard = RaftLink.shard(ofPlaceholder: payload), shard < shardCount {
                write.missingShards.append(shard)
                continue
            }
            var piece: WriteCommand = try CommandDecoder.piece(payload)
            piece.detachIfSmall(from: payload)
            guard piece.operation == command.operation,
                piece.layout == command.layout, piece.tableID == command.tableID,
                piece.sequence < shardCount
            else {
                throw DatabaseError(
                    .dataLoss, "table \"\(table.name)\": a piece doesn't belong to its batch")
            }
            write.pieces.append(ShardRows(shard: Int(piece.sequence), rows: try table.batch(piece)))
        }
        // A shard gets all of its rows, or none.
        if !write.missingShards.isEmpty {
            let missing = ShardSet(shards: write.missingShards)
            write.pieces.removeAll { missing[$0.shard] }
        }
        return write
    }

    /// The shards whose pieces this node doesn't have.
    static func missingShards(of command: WriteCommand) -> ShardSet {
        ShardSet(shards: (command.pieces ?? []).compactMap(RaftLink.shard(ofPlaceholder:)))
    }

    private static func hash(_ session: String) -> UInt64 {
        var hash = StableHash()
        hash.combine(session)
        // The low bits of FNV-1a depend on few bits of the input.
        return hash.value >> 16
    }
}

extension BatchPieces.Summary {
    /// Nil for the record of a release without summaries.
    init?(_ header: ArrowBuffer) {
        guard header.count == 8 || header.count == 24 else { return nil }
        shardCount = Int(header.load(UInt32.self, at: header.count / 4 - 2))
        byteCount = Int(header.load(UInt32.self, at: header.count / 4 - 1))
        guard header.count == 24 else { return }
        let highest = header.load(Int64.self, at: 0)
        eventTimes = EventTimes(
            highest: RollupProgress.times.contains(highest)
                ? CommitTime(microseconds: highest) : nil,
            aheadCount: Int(UInt32(clamping: header.load(UInt64.self, at: 1))))
    }

    init?(record: ByteBuffer) {
        let bytes = ArrowBuffer(record)
        guard let prefix = try? CommandDecoder.prefix(of: bytes), prefix.hasPieces else {
            return nil
        }
        self.init(bytes.slice(offset: prefix.header.lowerBound, count: prefix.header.count))
    }
}
