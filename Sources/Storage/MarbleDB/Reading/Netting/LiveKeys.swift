package import MarbleArrow
import MarbleStore

/// The keys of all rows of a table, for a key that no constraint keeps unique. Most of them are in temporary files.
package struct LiveKeys {
    /// The key's columns. The keys of older changes are converted to these types.
    private let columns: ArrowSchema
    private let storedSpace: SubscriberScratch.Space
    private let recentSpace: SubscriberScratch.Space
    private var stored: SpillingRows = LiveKeys.noKeys
    /// Whether the keys that have changed recently are present. It takes precedence over `stored`.
    private var recent: [[UInt8]: Bool] = [:]
    /// The keys that have been removed since `stored` was written. They still take room there.
    private var removedCount: Int = 0
    /// The inverses of the changes that `rewind` undoes, as one commit.
    private var undone: ChangeNetting

    private static let recentCountMax: Int = 1 << 16
    /// About what an entry of `recent` takes.
    private static let recentByteCount: Int = 96
    private static let schema: ArrowSchema = ArrowSchema([
        NullableKeys.field, ArrowField("is_present", .bool, nullable: false),
    ])
    private static var noKeys: SpillingRows { SpillingRows(schema: schema, keyColumns: [0]) }

    init(of fields: [ArrowField], storage: SubscriberScratch) {
        columns = ArrowSchema(fields).allowingNulls
        storedSpace = storage.makeSpace()
        recentSpace = storage.makeSpace()
        undone = ChangeNetting(of: columns.fields, key: nil, storage: storage)
    }

    /// Adds rows of a snapshot, which precede all changes.
    package mutating func load(_ rows: ArrowRecordBatch) throws {
        guard rows.rowCount > 0 else { return }
        let keys = try keys(of: rows)
        let before = stored
        try store(
            NullableKeys.digests(of: keys),
            ArrowArray([Bool](repeating: true, count: keys.rowCount)))
        guard stored.rowCount < before.rowCount + keys.rowCount else { return }
        // The slower path finds out which key it is.
        stored = before
        try apply(Array(repeating: .insert, count: keys.rowCount), to: keys)
    }

    /// Follows netted changes.
    mutating func apply(_ changes: RowChanges) throws {
        let operations = changes.operations
        guard operations.contains(where: { $0 != .update }) else { return }
        try apply(operations, to: keys(of: changes.rows))
    }

    /// Notes changes that the snapshot includes, but the subscriber has yet to receive.
    mutating func undo(_ changes: RowChanges) throws {
        let codes = changes.operations.map {
            ($0.isRemoval ? RowChanges.Operation.insert : .delete).rawValue
        }
        let rows = try RowChanges(
            .insert, keys(of: changes.rows).columns, count: changes.count, at: 0, time: 0,
            schema: undone.schema)
        try undone.add(rows.with(codes: codes))
        try undone.spillIfFull()
    }

    /// Returns to the state before all changes that `undo` has received.
    package mutating func rewind() async throws {
        var netting = undone
        undone.removeAll()
        try await netting.drain(through: 0) {
            try apply($0)
            try await ChangeNetting.pause()
        }
    }

    private func keys(of rows: ArrowRecordBatch) throws -> ArrowRecordBatch {
        let own = rows.select(columns.fields.compactMap { rows.schema.index(of: $0.name) })
        guard !own.schema.hasSameTypes(as: columns) else { return own }
        var byteCountMax = Table.batchByteCountMax
        return try ArrowBatchConversion(from: own.schema, to: columns).convert(
            own, byteCountMax: &byteCountMax)
    }

    private mutating func apply(_ operations: [RowChanges.Operation], to keys: ArrowRecordBatch)
        throws
    {
        let digests = try NullableKeys.digests(of: keys)
        let (rows, found) = try stored.capture.rows(
            withKeys: ArrowRecordBatch(schema: Self.schema.select([0]), columns: [digests]),
            schema: Self.schema)
        var isStored = [Bool](repeating: false, count: keys.rowCount)
        for (number, row) in found.enumerated() { isStored[row] = rows.columns[1].bool(at: number) }
        for (row, operation) in operations.enumerated() where operation != .update {
            let digest = digests.withBytes(at: row) { Array($0) }
            let wasPresent = recent.updateValue(operation == .insert, forKey: digest)
            if operation.isRemoval {
                removedCount += 1
            } else if wasPresent ?? isStored[row] {
                throw DuplicateKey(row, of: keys, key: Array(keys.columns.indices))
            }
        }
        guard
            recent.count >= Self.recentCountMax
                || !recentSpace.fits(recent.count * Self.recentByteCount)
        else { return }
        _ = recentSpace.fits(0)
        let changed = Array(exchange(&recent, with: [:]))
        try store(
            NullableKeys.array(count: changed.count) { $1 += changed[$0].key },
            ArrowArray(changed.map(\.value)))
        if removedCount > stored.rowCount / 2 { try compact() }
    }

    private mutating func store(_ digests: ArrowArray, _ arePresent: ArrowArray) throws {
        try stored.add(ArrowRecordBatch(schema: Self.schema, columns: [digests, arePresent]))
        try storedSpace.spillIfDue(&stored)
    }

    private mutating func compact() throws {
        var scan = try stored.scan(batchByteCountMax: 4 * ChangeNetting.batchByteCount)
        (stored, removedCount) = (Self.noKeys, 0)
        while let rows = try scan.next() {
            let live = try rows.filter(by: rows.columns[1])
            if live.rowCount > 0 { try store(live.columns[0], live.columns[1]) }
        }
    }
}
