package import MarbleArrow
package import MarbleQuery

/// The shards of a partitioned table's capture.
package final class ShardCaptures: Sendable {
    package let partitioning: Partitioning
    /// By shard; empty for a shard that this node doesn't have.
    package let captures: [TableCapture]
    /// By shard: whether this node has it.
    package let held: [Bool]
    package let changes: [UnsealedChanges]
    /// Nil while every node has every shard.
    package let ledger: ShardLedger?

    init(_ copies: ShardCopies) {
        let stores = copies.copies.map(\.store)
        partitioning = copies.partitioning
        captures = stores.map { $0?.capture() ?? TableCapture() }
        held = stores.map { $0 != nil }
        changes = stores.map { $0?.changes ?? UnsealedChanges() }
        ledger = copies.ledger
    }

    /// The same shards with other captures of their rows.
    init(_ other: ShardCaptures, captures: [TableCapture]) {
        (partitioning, held, changes, ledger) = (
            other.partitioning, other.held, other.changes, other.ledger
        )
        self.captures = captures
    }

    /// The shards that can have rows which match a condition, in ascending order; nil if all can.
    package func shards(matching condition: RowCondition, keyColumns: [Int]) -> [Int]? {
        guard case let hashed = partitioning.hashedPositions(keyColumns: keyColumns),
            !hashed.isEmpty, let keys = condition.keyBounds(hashed).points
        else { return nil }
        let keepsBlocks = partitioning.keepsBlocks(keyColumnCount: keyColumns.count)
        let shards = keys.map { key in
            key.withUnsafeBytes { partitioning.shard(ofKey: $0, keepsBlocks: keepsBlocks) }
        }
        return shards.count == 1 ? shards : Set(shards).sorted()
    }

    /// The shards of some keys, in ascending order.
    ///
    /// - Parameter keys: the primary key's columns, in key order.
    package func shards(withKeys keys: ArrowRecordBatch) -> [Int] {
        Set(partitioning.shards(of: keys, keyColumns: Array(keys.columns.indices)))
            .map { Int($0) }.sorted()
    }

    /// This node's rows of some shards, as one capture.
    package func capture(of shards: [Int]) -> TableCapture {
        shards.count == 1 ? captures[shards[0]] : TableCapture(uniting: shards.map { captures[$0] })
    }

    /// The shards that can have rows which match a condition, as one capture; nil if all can.
    func capture(matching condition: RowCondition, keyColumns: [Int]) -> TableCapture? {
        shards(matching: condition, keyColumns: keyColumns).flatMap(capture(ofSome:))
    }

    /// The shards that can have rows with some keys, as one capture; nil if all can.
    func capture(withKeys keys: ArrowRecordBatch) -> TableCapture? {
        capture(ofSome: shards(withKeys: keys))
    }

    private func capture(ofSome shards: [Int]) -> TableCapture? {
        shards.count == captures.count ? nil : capture(of: shards)
    }
}

extension TableCapture {
    /// An ordinary table counts as shard 0.
    package var byShard: [TableCapture] { shards?.captures ?? [self] }

    /// The rows of several captures, in their order. The result can be read, but its runs can't be written to a snapshot.
    init(uniting captures: [TableCapture]) {
        self.init()
        chunks.reserveCapacity(captures.reduce(0) { $0 + $1.chunks.count })
        for capture in captures {
            let offset = UInt32(chunks.count)
            for var run in capture.runs {
                for part in run.parts.indices {
                    run.parts[part].places = run.parts[part].places.map { $0 + offset }
                }
                runs.append(run)
            }
            chunks += capture.chunks
            rowCount += capture.rowCount
        }
    }
}
