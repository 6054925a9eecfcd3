package import MarbleArrow

/// How a table's rows are assigned to shards (`docs/formats/shards.md`).
package struct Partitioning: Sendable, Equatable {
    /// Bit `i` is set if column `i` of the primary key is hashed. 0 for a table without a key.
    package var keyMask: UInt16
    /// Only for a table without a key. If it has none, its batches go to any shard.
    package var rowHash: RowHash?
    package var shardCount: Int
    /// How often the shards have been doubled. A split divides shard `s` of `n` into the shards `s` and `s + n`.
    package var splitCount: Int

    package init(keyMask: UInt16, rowHash: RowHash? = nil, shardCount: Int, splitCount: Int = 0) {
        self.keyMask = keyMask
        self.rowHash = rowHash
        self.shardCount = shardCount
        self.splitCount = splitCount
    }

    /// The partitioning after a split.
    var doubled: Partitioning {
        Partitioning(
            keyMask: keyMask, rowHash: rowHash, shardCount: 2 * shardCount,
            splitCount: splitCount + 1)
    }

    /// Whether a row's values determine its shard.
    package var isHashed: Bool { keyMask != 0 || rowHash != nil }

    /// The positions of the columns that determine a row's shard, in the order in which they are hashed.
    package func hashedPositions(keyColumns: [Int]) -> [Int] {
        rowHash?.columns ?? hashed(keyColumns)
    }

    /// Whether aligned blocks of eight consecutive values share a shard.
    package func keepsBlocks(keyColumnCount: Int) -> Bool {
        rowHash?.keepsBlocks ?? (keyMask.nonzeroBitCount == keyColumnCount)
    }

    /// Selects the hashed columns from the primary key's, keeping their order.
    package func hashed<Column>(_ keyColumns: [Column]) -> [Column] {
        keyColumns.indices.filter { keyMask >> $0 & 1 == 1 }.map { keyColumns[$0] }
    }

    /// The shard of the rows whose hashed columns have these key bytes.
    ///
    /// If those are the whole key, eight consecutive keys share a shard, and consecutive blocks of eight are spread evenly. Rows
    /// with ascending keys are then split and merged in runs, and a block is too small to skew a shard.
    ///
    /// - Parameter keepsBlocks: the result of `keepsBlocks(keyColumnCount:)`.
    @inline(__always)
    func shard(ofKey key: UnsafeRawBufferPointer, keepsBlocks: Bool) -> Int {
        var hash = UInt64(truncatingIfNeeded: key.count)
        var offset = 0
        while key.count - offset > 8 {
            let word = key.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            hash = Self.mix(hash ^ UInt64(bigEndian: word))
            offset += 8
        }
        let last =
            key.count - offset == 8
            ? UInt64(bigEndian: key.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            : key[offset...].reduce(0) { $0 << 8 | UInt64($1) }
        if keepsBlocks {
            hash = Self.mix(hash ^ (last >> 16)) &+ ((last & 0xFFFF) >> 3) &* Self.goldenRatio
        } else {
            hash = Self.mix(hash ^ last)
        }
        // Each shard has a range of the hashes, so that a shard can be split without moving the rows of others.
        var count = shardCount &>> splitCount
        var (shard, fraction) = hash.multipliedFullWidth(by: UInt64(truncatingIfNeeded: count))
        while count < shardCount {
            shard &+= (fraction >> 63) &* UInt64(truncatingIfNeeded: count)
            (fraction, count) = (fraction << 1, count &* 2)
        }
        return Int(truncatingIfNeeded: shard)
    }

    private static let goldenRatio: UInt64 = 0x9E37_79B9_7F4A_7C15

    /// The output function of SplitMix64 (Steele, Lea and Flood, 2014). The Bloom filters use an unrelated hash.
    @inline(__always)
    private static func mix(_ value: UInt64) -> UInt64 {
        var value = value &+ goldenRatio
        value = (value ^ value >> 30) &* 0xBF58_476D_1CE4_E5B9
        value = (value ^ value >> 27) &* 0x94D0_49BB_1331_11EB
        return value ^ value >> 31
    }

    /// The shard of each row.
    ///
    /// - Parameter keyColumns: the positions of the primary key's columns in the batch, in key order.
    package func shards(of batch: ArrowRecordBatch, keyColumns: [Int]) -> [UInt8] {
        let keys = rowHash?.keys(of: batch) ?? ChunkKeys(of: batch, columns: hashed(keyColumns))
        let keepsBlocks = keepsBlocks(keyColumnCount: keyColumns.count)
        return (0..<keys.count).map { row in
            keys.withKey(row) { UInt8(shard(ofKey: $0, keepsBlocks: keepsBlocks)) }
        }
    }

    /// Divides a batch of a table that `isHashed` among the shards. Rows keep their order, and empty pieces are omitted.
    ///
    /// - Parameters:
    ///   - keyColumns: the positions of the primary key's columns in the batch, in key order.
    ///   - byteCountMax: limits all pieces together. They exceed the batch if its rows share values, as views and runs do.
    package func split(
        _ batch: ArrowRecordBatch, keyColumns: [Int], byteCountMax: Int = .max
    ) throws(StoreError) -> [ShardRows] {
        let shards = shards(of: batch, keyColumns: keyColumns)
        guard let first = shards.first else { return [] }
        if shards.allSatisfy({ $0 == first }) { return [ShardRows(shard: Int(first), rows: batch)] }
        var runs = [[ArrowGather.Run]](repeating: [], count: shardCount)
        var start = 0
        for row in 1...shards.count where row == shards.count || shards[row] != shards[start] {
            runs[Int(shards[start])].append(
                ArrowGather.Run(source: 0, start: Int32(start), count: Int32(row - start)))
            start = row
        }
        var pieces: [ShardRows] = []
        var byteCount = 0
        do throws(ArrowError) {
            var gather = ArrowGather(schema: batch.schema, rowCountMax: .max, byteCountMax: .max)
            let sources = [Int32(try gather.addSource(batch))]
            for shard in 0..<shardCount where !runs[shard].isEmpty && byteCount <= byteCountMax {
                var left = runs[shard][...]
                while !left.isEmpty {
                    left.removeFirst(
                        gather.append(
                            left, numbers: sources, runRowCountMax: .max, rowCountMax: .max
                        )
                        .runCount)
                }
                let rows = try gather.finish()
                byteCount += rows.byteCount
                pieces.append(ShardRows(shard: shard, rows: rows))
            }
        } catch {
            throw StoreError(.gather, "rows can't be divided among the shards", cause: error)
        }
        guard byteCount <= byteCountMax else { throw Self.tooLarge(byteCountMax) }
        return pieces
    }

    /// The error for a batch whose pieces exceed a limit.
    package static func tooLarge(_ byteCountMax: Int) -> StoreError {
        StoreError(
            .piecesTooLarge,
            """
            the batch grows beyond \(byteCountMax) bytes when it is divided among the shards, \
            because each piece needs a copy of the values that its rows share
            """)
    }
}

/// The rows of a write that belong to one shard.
package struct ShardRows: Sendable {
    package var shard: Int
    package var rows: ArrowRecordBatch
    /// What the rows of an upsert count toward the next seal, if their own size may differ between replicas.
    package var countedByteCount: Int?

    package init(shard: Int, rows: ArrowRecordBatch) {
        self.shard = shard
        self.rows = rows
    }
}
