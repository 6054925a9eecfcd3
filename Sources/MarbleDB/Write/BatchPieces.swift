import MarbleArrow
import MarbleArrowNIO
import MarbleReplication
import MarbleStore
import NIOCore

/// Converts between a batch of a partitioned table and the pieces in which it travels through shards (`docs/formats/shards.md`).
enum BatchPieces {
    /// Divides a validated batch, and encodes the root's command for it.
    ///
    /// - Parameters:
    ///   - message: the batch's own bytes, which serve as its piece if it needs only one.
    ///   - seed: selects the shard for a table without a key, unless the batch has a session.
    ///   - batchByteCountMax: all pieces together may have twice as many bytes, and at least 128 MiB.
    static func encode(
        _ batch: ArrowRecordBatch, message: (header: ByteBuffer, body: ByteBuffer),
        layout: BatchLayout, options: WriteOptions, table: Table, partitioning: Partitioning,
        seed: UInt64, entryByteCountMax: Int, batchByteCountMax: Int
    ) throws(DatabaseError) -> LinkedWriteQueue.Write {
        let totalByteCountMax = 2 * max(batchByteCountMax, 64 << 20)
        var left: [ShardRows] = []
        if table.isKeyed {
            do throws(StoreError) {
                left = try partitioning.split(
                    batch, keyColumns: table.keyPositions(in: layout),
                    byteCountMax: totalByteCountMax)
            } catch {
                throw DatabaseError(error, table: table.name)
            }
        } else if batch.rowCount > 0 {
            let shard = (options.session.map(hash) ?? seed) % UInt64(partitioning.shardCount)
            left = [ShardRows(shard: Int(shard), rows: batch)]
        }
        left.reverse()
        var pieces: [(shard: Int, payload: ByteBuffer)] = []
        var totalByteCount = 0
        while let piece = left.popLast() {
            let rows = piece.rows
            let encoded =
                rows.rowCount == batch.rowCount ? nil : ArrowIPC.encodeRecordBatch(rows)
            let byteCount = encoded?.bodyByteCount ?? message.body.readableBytes
            if let halves = halves(of: rows, byteCount, entryByteCountMax: entryByteCountMax) {
                left += halves.reversed().map { ShardRows(shard: piece.shard, rows: $0) }
                continue
            }
            guard byteCount <= entryByteCountMax else {
                throw DatabaseError(
                    .resourceExhausted,
                    "table \"\(table.name)\": a row of the batch has \(byteCount) bytes, the limit for one row is \(entryByteCountMax); nothing of the batch was written"
                )
            }
            totalByteCount += byteCount
            guard totalByteCount <= totalByteCountMax else {
                throw DatabaseError(Partitioning.tooLarge(totalByteCountMax), table: table.name)
            }
            var payload = CommandEncoder.piece(
                ofShard: piece.shard, operation: options.operation, layout: layout,
                tableID: table.writeID, rowCount: rows.rowCount,
                header: encoded.map { ByteBuffer(bytes: $0.header) } ?? message.header,
                bodyByteCount: byteCount)
            if let encoded {
                for segment in encoded.segments {
                    segment.withUnsafeBytes { _ = payload.writeBytes($0) }
                }
            } else {
                payload.writeImmutableBuffer(message.body)
            }
            // Aligns the entries after it in a Raft message.
            payload.writeRepeatingByte(0, count: CommandFormat.padding(after: byteCount))
            pieces.append((piece.shard, payload))
        }
        var options = options
        options.hasPieces = true
        // The node's own sessions may lag, and every node that has shards can retry a refused sequence.
        options.retriesRefused = options.session != nil
        return LinkedWriteQueue.Write(
            command: CommandEncoder.write(
                operation: options.operation, layout: layout, tableID: table.writeID,
                options: options, rowCount: batch.rowCount, header: ByteBuffer(),
                body: ByteBuffer()),
            pieces: pieces)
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

    /// Validates the pieces of a command, and returns their rows.
    static func decode(
        _ command: WriteCommand, for table: Table
    ) throws(DatabaseError) -> [ShardRows] {
        var decoded: [ShardRows] = []
        for payload in command.pieces ?? [] {
            guard case .write(let piece) = try CommandDecoder.decode(payload),
                piece.pieces == nil, piece.operation == command.operation,
                piece.layout == command.layout, piece.tableID == command.tableID,
                piece.sequence < table.partitioning?.shardCount ?? 0
            else {
                throw DatabaseError(
                    .dataLoss, "table \"\(table.name)\": a piece doesn't belong to its batch")
            }
            decoded.append(ShardRows(shard: Int(piece.sequence), rows: try table.batch(piece)))
        }
        return decoded
    }

    private static func hash(_ session: String) -> UInt64 {
        var hash = StableHash()
        hash.combine(session)
        // The low bits of FNV-1a depend on few bits of the input.
        return hash.value >> 16
    }
}
