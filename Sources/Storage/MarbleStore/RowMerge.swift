package import MarbleArrow
import Synchronization

/// Completes a batch that has only some columns with the other values of the rows that it updates, or with nulls for new keys.
package struct RowMerge: Sendable {
    private let schema: ArrowSchema
    /// The table's positions of the batch's columns, and of the others.
    private let given: [Int]
    private let omitted: [Int]
    /// The table's positions of the batch's columns that only new rows take.
    private let initial: [Int]
    /// The columns that an existing row keeps.
    private var kept: [Int] { omitted + initial }
    /// The batch's positions of the key's columns, in key order.
    package let keyColumns: [Int]
    /// Where the version column is in the table and in the batch; nil unless late rows are dropped.
    private let version: (stored: Int, given: Int)?
    /// Whether the result has only the last row for each key.
    private var dropsOverwrittenRows: Bool = false

    /// Whole rows, and their size as all replicas measure it.
    package typealias Merged = (rows: ArrowRecordBatch, byteCount: Int)

    /// The result is divided into batches of about this size.
    private static let batchByteCountMax: Int = 64 << 20

    /// - Parameters:
    ///   - given: the positions of the batch's columns in `schema`, ascending. They include the key's.
    ///   - initial: those among them that existing rows don't take.
    package init(
        _ given: [Int], initial: [Int] = [], of schema: ArrowSchema, keyColumns: [Int],
        versionColumn: Int? = nil
    ) {
        version = versionColumn.flatMap { stored in
            initial.contains(stored) ? nil : given.firstIndex(of: stored).map { (stored, $0) }
        }
        let isGiven = Set(given)
        self.schema = schema
        self.given = given
        self.initial = initial
        omitted = schema.fields.indices.filter { !isGiven.contains($0) }
        self.keyColumns = keyColumns.compactMap { given.firstIndex(of: $0) }
    }

    /// An omitted column that can't be null, so that every key must exist; nil if new keys are inserted.
    package var requiredColumn: String? {
        omitted.lazy.map { schema.fields[$0] }
            .first { !$0.nullable || ArrowConversion(from: .null, to: $0.type) == nil }?.name
    }

    /// About how many bytes the omitted columns add to a row, judging by their types alone.
    package var estimatedByteCount: Int {
        kept.reduce(0) { $0 + (schema.fields[$1].type.fixedValueByteCount ?? 256) }
    }

    /// The whole rows, in the order of the batch. For the store's writer.
    ///
    /// - Parameter byteCountMax: is reduced by the size of the rows.
    /// - Throws: `keyMissing`, `rowsTooLarge`; a damaged file also fails the store.
    package func rows(
        for batch: ArrowRecordBatch, in store: any ShardStore, byteCountMax: inout Int
    )
        throws(StoreError) -> [Merged]
    {
        guard let table = store as? KeyedTable else {
            throw StoreError(.noKey, "rows can be merged only into a table with a primary key")
        }
        do throws(StoreError) {
            return try rows(
                for: batch, noting: table.configuration.files?.directory.lookups,
                byteCountMax: &byteCountMax
            ) { keys in
                let places: [KeyedTable.Place?] = table.places(of: keys)
                return (places, table.capture())
            }
        } catch {
            if error.code == .damaged { table.fail(error) }
            throw error
        }
    }

    /// The same for a batch that can't be refused for its size.
    ///
    /// Each repetition of a key copies the stored row again, so a result above the limit has only the last row for each key.
    package func rows(
        forAccepted batch: ArrowRecordBatch, in store: any ShardStore, byteCountMax: Int = 1 << 30
    ) throws(StoreError) -> [Merged] {
        var remaining: Int = byteCountMax
        do throws(StoreError) {
            return try rows(for: batch, in: store, byteCountMax: &remaining)
        } catch { guard error.code == .rowsTooLarge else { throw error } }
        var distinct: RowMerge = self
        (distinct.dropsOverwrittenRows, remaining) = (true, .max)
        return try distinct.rows(for: batch, in: store, byteCountMax: &remaining)
    }

    /// The same for a capture, from any thread.
    package func rows(
        for batch: ArrowRecordBatch, in capture: TableCapture, byteCountMax: inout Int
    )
        throws(StoreError) -> [Merged]
    {
        try rows(for: batch, noting: nil, byteCountMax: &byteCountMax) {
            (keys) throws(StoreError) in
            var extent = ScanExtent()
            return (try capture.places(of: keys, extent: &extent), capture)
        }
    }

    private func rows(
        for batch: ArrowRecordBatch, noting lookups: KeyLookups?, byteCountMax: inout Int,
        find: (ChunkKeys) throws(StoreError) -> ([KeyedTable.Place?], TableCapture)
    ) throws(StoreError) -> [Merged] {
        guard batch.rowCount > 0 else { return [] }
        do {
            var batch: ArrowRecordBatch = batch
            if let version {
                let (places, capture) = try find(ChunkKeys(of: batch, columns: keyColumns))
                let stored: ArrowRecordBatch = try ScatteredRows(
                    found: places.compactMap { $0?.step }, columns: [version.stored]
                ) { place in
                    let rows: ChunkRows = capture.rows(at: place)
                    if rows.stored != nil { lookups?.note(values: [version.stored], of: rows) }
                    return rows
                }.gathered(schema: schema.select([version.stored]))
                batch = try LateRows.removed(
                    from: batch, keyColumns: keyColumns, column: version.given,
                    stored: (stored.columns[0], places.indices.filter { places[$0] != nil }))
                guard batch.rowCount > 0 else { return [] }
            }
            if dropsOverwrittenRows {
                let earlier = Set(ChunkKeys(of: batch, columns: keyColumns).repeated.map(\.earlier))
                batch = try batch.take(rows: (0..<batch.rowCount).filter { !earlier.contains($0) })
            }
            let kept: [Int] = kept
            guard !kept.isEmpty else {
                return [(try batch.with(schema: schema), batch.valueByteCount)]
            }
            let (places, capture) = try find(ChunkKeys(of: batch, columns: keyColumns))
            if let column = requiredColumn, let row = places.firstIndex(where: { $0 == nil }) {
                throw StoreError(
                    .keyMissing,
                    "a key\(batch.shownKey(row, keyColumns)) of the batch doesn't exist, and a new row needs a value for column \"\(column)\", which is not nullable"
                )
            }
            var gather = ArrowGather(
                schema: schema.select(kept), byteCountMax: Self.batchByteCountMax)
            // The values of new rows are the first source if a key is new.
            if places.contains(where: { $0 == nil }) {
                _ = try gather.addSource(newRows(of: batch))
            }
            var found: ArraySlice<ScanStep> = places.compactMap { $0?.step }[...]
            var steps: ArraySlice<ScanStep> = []
            var result: [Merged] = []
            for (row, place) in places.enumerated() {
                if place != nil, steps.isEmpty {
                    steps = try gather.addSources(
                        for: &found, columns: kept, byteCountMax: Self.batchByteCountMax,
                        noting: lookups, capture.rows(at:))
                }
                let step: ScanStep? = place == nil ? nil : steps.removeFirst()
                let newRow: Int = initial.isEmpty ? 0 : row
                gather.append(source: step?.chunk ?? 0, rows: step?.rows ?? newRow..<newRow + 1)
                guard gather.isFull || row + 1 == places.count else { continue }
                let added: ArrowRecordBatch = try gather.finish()

                let rows = batch.slice(offset: row + 1 - added.rowCount, length: added.rowCount)
                let merged: ArrowRecordBatch = try whole(rows, added)
                let byteCount: Int = merged.valueByteCount
                byteCountMax -= byteCount
                guard byteCountMax >= 0 else { throw Self.tooLarge }
                result.append((merged, byteCount))
            }
            return result
        } catch let error as StoreError {
            throw error
        } catch {
            throw StoreError.gatherFailure(error)
        }
    }

    private static let tooLarge = StoreError(
        .rowsTooLarge, "the rows that the batch merges into are too large for one write")

    /// The kept columns for new keys: one row of nulls, or as many rows as the batch has if some columns are initial.
    private func newRows(of batch: ArrowRecordBatch) throws -> ArrowRecordBatch {
        var byteCountMax: Int = .max
        let nulls: [ArrowArray] = try schema.select(omitted).fields.map {
            try ArrowConversion.nulls(
                initial.isEmpty ? 1 : batch.rowCount, of: $0.type, name: $0.name,
                byteCountMax: &byteCountMax)
        }
        return try ArrowRecordBatch(
            schema: schema.select(kept),
            columns: nulls + batch.select(initial.compactMap { given.firstIndex(of: $0) }).columns)
    }

    private func whole(_ rows: ArrowRecordBatch, _ added: ArrowRecordBatch) throws(ArrowError)
        -> ArrowRecordBatch
    {
        var columns = [ArrowArray](repeating: rows.columns[0], count: schema.fields.count)
        for (position, column) in zip(given + kept, rows.columns + added.columns) {
            columns[position] = column
        }
        return try ArrowRecordBatch(schema: schema, columns: columns)
    }
}

extension KeyedTable {
    /// Where the live rows with some keys are, by the keys' positions. For the writer.
    func places(of batchKeys: ChunkKeys) -> [Place?] {
        var places = [Place?](repeating: nil, count: batchKeys.count)
        var others: [UInt32] = []
        for row in 0..<batchKeys.count {
            let hash: UInt32 = batchKeys.hash(row, seed: configuration.hashSeed)
            if let position = find(hash: hash, row: row, of: batchKeys) {
                places[row] = Place(chunk: index[position].chunk, row: index[position].row)
            } else {
                others.append(UInt32(row))
            }
        }
        forEachUnindexed(in: unindexedKeys.narrowed(to: batchKeys), rows: others, of: batchKeys) {
            places[$0] = $1
        }
        return places
    }
}
