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
    static func encode(
        _ batch: ArrowRecordBatch, message: (header: ByteBuffer, body: ByteBuffer),
        layout: BatchLayout, options: WriteOptions, table: Table, partitioning: Partitioning,
        seed: UInt64, entryByteCountMax: Int
    ) throws(DatabaseError) -> LinkedWriteQueue.Write {
        var left: [ShardRows] = []
        if table.isKeyed {
            do throws(StoreError) {
                left = try partitioning.split(batch, keyColumns: table.keyPositions(in: layout))
            } catch {
                throw DatabaseError(error, table: table.name)
            }
        } else if batch.rowCount > 0 {
            let shard = (options.session.map(hash) ?? seed) % UInt64(partitioning.shardCount)
            left = [ShardRows(shard: Int(shard), rows: batch)]
        }
        left.reverse()
        var pieces: [(shard: Int, payload: ByteBuffer)] = []
        while let piece = left.popLast() {
            let (rows, half) = (piece.rows, piece.rows.rowCount / 2)
            let encoded =
                rows.rowCount == batch.rowCount ? nil : ArrowIPC.encodeRecordBatch(rows)
            let byteCount = encoded?.bodyByteCount ?? message.body.readableBytes
            if byteCount > min(BatchParts.byteCountMax, entryByteCountMax), half > 0 {
                for range in [half..<rows.rowCount, 0..<half] {
                    let part = rows.slice(offset: range.lowerBound, length: range.count)
                    left.append(ShardRows(shard: piece.shard, rows: part))
                }
                continue
            }
            guard byteCount <= entryByteCountMax else {
                throw DatabaseError(
                    .resourceExhausted,
                    "table \"\(table.name)\": a row of the batch has \(byteCount) bytes, the limit for one row is \(entryByteCountMax); nothing of the batch was written"
                )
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
