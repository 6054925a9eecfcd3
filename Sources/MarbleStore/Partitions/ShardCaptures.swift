import MarbleArrow
import MarbleQuery

/// The shards of a partitioned table's capture.
package final class ShardCaptures: Sendable {
    let partitioning: Partitioning
    /// By shard.
    package let captures: [TableCapture]
    package let changes: [UnsealedChanges]

    init(_ partitioning: Partitioning, captures: [TableCapture], changes: [UnsealedChanges]) {
        self.partitioning = partitioning
        self.captures = captures
        self.changes = changes
    }

    /// The shards that can have rows which match a condition, as one capture; nil if all can.
    func capture(matching condition: RowCondition, keyColumns: [Int]) -> TableCapture? {
        guard let keys = condition.keyBounds(partitioning.hashed(keyColumns)).points else {
            return nil
        }
        return capture(
            of: keys.map { key in
                key.withUnsafeBytes {
                    partitioning.shard(ofKey: $0, keyColumnCount: keyColumns.count)
                }
            })
    }

    /// The shards that can have rows with some keys, as one capture; nil if all can.
    ///
    /// - Parameter keys: the primary key's columns, in key order.
    func capture(withKeys keys: ArrowRecordBatch) -> TableCapture? {
        capture(
            of: partitioning.shards(of: keys, keyColumns: Array(keys.columns.indices))
                .map { Int($0) })
    }

    private func capture(of shards: [Int]) -> TableCapture? {
        if shards.count == 1 { return captures[shards[0]] }
        let distinct = Set(shards).sorted()
        return distinct.count == captures.count
            ? nil : TableCapture(uniting: distinct.map { captures[$0] })
    }
}

extension TableCapture {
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
