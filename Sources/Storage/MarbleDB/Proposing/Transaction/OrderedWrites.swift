import MarbleArrow
import MarbleStore
import NIOCore

/// Rewrites a sequence of writes so that one `transaction` command has the effect of applying them in order.
///
/// That command applies its inserts first, and checks them only against the tables as they were. This is correct for the first
/// write of a key. The outcome of any other insert follows from the sequence alone: it is an upsert after a delete, and a
/// duplicate otherwise. Without a key, an upsert is an insert that keeps its position.
enum OrderedWrites {
    /// - Parameter payloads: encoded writes, whose keys therefore have the table's types.
    /// - Throws: `alreadyExists` for a duplicate within the sequence.
    static func rewrite(_ payloads: [ByteBuffer], in catalog: Catalog) throws(DatabaseError)
        -> [ByteBuffer]
    {
        var writes: [WriteCommand] = []
        for payload in payloads { writes += try CommandDecoder.decode(payload).writes }
        var rewritten: [[ByteBuffer]] = payloads.map { [$0] }
        let byTable: [UInt64: [Int]] = Dictionary(grouping: writes.indices) {
            catalog.byID[writes[$0].tableID]?.id ?? 0
        }
        for positions in byTable.values.sorted(by: { $0[0] < $1[0] }) {
            // If the table is gone, the transaction will be refused.
            guard let table = catalog.byID[writes[positions[0]].tableID],
                let last = positions.dropFirst().lastIndex(where: {
                    writes[$0].operation == .insert
                })
            else { continue }
            guard table.isKeyed else {
                for position in positions.drop(while: { writes[$0].operation == .insert })
                where writes[position].operation == .insert {
                    rewritten[position] = [
                        CommandEncoder.write(.upsert, try table.batch(writes[position]), to: table)
                    ]
                }
                continue
            }
            let own: [WriteCommand] = positions[...last].map { writes[$0] }
            for (position, rows) in zip(positions, try reinsertedRows(of: own, in: table))
            where !rows.isEmpty {
                rewritten[position] = try split(writes[position], upserting: rows, in: table)
            }
        }
        return rewritten.flatMap(\.self)
    }

    private static func reinsertedRows(of writes: [WriteCommand], in table: Table)
        throws(DatabaseError) -> [Set<Int>]
    {
        var keys: [(keys: ArrowRecordBatch, change: StagedChange)] = []
        for write in writes {
            let decoded = try RowWrite(write, to: table)
            keys.append((decoded.keys, decoded.change))
        }
        return try withTableErrors(table.name) { try ReinsertedRows.find(in: keys) }
    }

    /// An insert as an upsert of some of its rows, and an insert of any others.
    private static func split(_ insert: WriteCommand, upserting rows: Set<Int>, in table: Table)
        throws(DatabaseError) -> [ByteBuffer]
    {
        let batch: ArrowRecordBatch = try table.batch(insert)
        guard rows.count < batch.rowCount else {
            return [CommandEncoder.write(.upsert, batch, to: table)]
        }
        let others: [Int] = (0..<batch.rowCount).filter { !rows.contains($0) }
        return try withTableErrors(table.name) {
            [
                CommandEncoder.write(.insert, try batch.take(rows: others), to: table),
                CommandEncoder.write(.upsert, try batch.take(rows: rows.sorted()), to: table),
            ]
        }
    }
}
