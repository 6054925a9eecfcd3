package import MarbleArrow
import MarbleQuery

/// A table's columns at some time, and how rows with those columns become rows with the current ones.
package final class ColumnVersion: Sendable {
    package let schema: ArrowSchema
    package let keyColumns: [Int]
    /// For each current column, its position in `schema`; nil if it was added later.
    package let sources: [Int?]
    /// For each current column, the value that replaces a missing source, or a source of the type `null`.
    let fills: [ColumnFill?]
    /// How many bytes the added columns add to a row.
    package let addedByteCount: Int
    private let current: ArrowSchema

    private static let eagerByteCountMax: Int = 4 << 20

    convenience init(current: ArrowSchema, keyColumns: [Int]) {
        self.init(
            schema: current, keyColumns: keyColumns, sources: Array(current.fields.indices),
            fills: Array(repeating: nil, count: current.fields.count), current: current)
    }

    private init(
        schema: ArrowSchema, keyColumns: [Int], sources: [Int?], fills: [ColumnFill?],
        current: ArrowSchema
    ) {
        self.schema = schema
        self.keyColumns = keyColumns
        self.sources = sources
        self.fills = fills
        self.current = current
        addedByteCount = fills.reduce(0) { $0 + ($1?.byteCount ?? 0) }
    }

    /// The version from which a change led to this one.
    func before(_ change: ColumnChange) -> ColumnVersion {
        let former: [Int?] = change.sources(count: schema.fields.count)
        return ColumnVersion(
            schema: change.schema(before: schema),
            keyColumns: keyColumns.compactMap { former[$0] },
            sources: sources.map { $0.flatMap { former[$0] } },
            fills: zip(fills, sources).map { fill, source in
                fill ?? source.flatMap { change.fills[$0] }
            }, current: current)
    }

    /// Whether stored rows of this version can be read with the current columns. A rewrite may have changed a type since.
    var isViewable: Bool {
        current.fields.indices.allSatisfy { column in
            let type: ArrowType? =
                fills[column]?.value.type ?? sources[column].map { schema.fields[$0].type }
            return type?.matches(current.fields[column].type) == true
        }
    }

    /// Where the rows have the values of a current column; nil if they are all the same.
    func storedPosition(of column: Int) -> Int? { fills[column] == nil ? sources[column] : nil }

    /// A written batch with the current columns, whose types may have been completed since.
    package func mapped(_ batch: ArrowRecordBatch, byteCountMax: inout Int) throws(ArrowError)
        -> ArrowRecordBatch
    {
        var columns: [ArrowArray] = []
        for (position, field) in current.fields.enumerated() {
            let values: ArrowArray =
                if let fill = fills[position] { try fill.copies(rowCount: batch.rowCount) } else {
                    batch.columns[sources[position] ?? 0]
                }
            columns.append(try values.converted(for: field, byteCountMax: &byteCountMax))
        }
        return try ArrowRecordBatch(schema: current, columns: columns)
    }

    /// A written batch that has only some columns, with those that still exist, in the current order.
    ///
    /// - Parameter positions: where the batch's columns are in `schema`.
    package func mapped(_ batch: ArrowRecordBatch, having positions: [Int], byteCountMax: inout Int)
        throws(ArrowError) -> ArrowRecordBatch
    {
        let given: [Int: ArrowArray] = Dictionary(zip(positions, batch.columns)) { first, _ in first
        }
        var (kept, columns): ([Int], [ArrowArray]) = ([], [])
        for (position, field) in current.fields.enumerated() {
            guard let values = sources[position].flatMap({ given[$0] }) else { continue }
            kept.append(position)
            columns.append(try values.converted(for: field, byteCountMax: &byteCountMax))
        }
        return try ArrowRecordBatch(schema: current.select(kept), columns: columns)
    }

    /// A chunk's rows with the current columns, without a copy.
    func viewed(_ batch: ArrowRecordBatch) throws(ArrowError) -> ArrowRecordBatch {
        var columns: [ArrowArray] = []
        columns.reserveCapacity(fills.count)
        for (fill, source) in zip(fills, sources) {
            if let fill {
                columns.append(try fill.shared(rowCount: batch.rowCount))
            } else {
                columns.append(batch.columns[source ?? 0])
            }
        }
        return try ArrowRecordBatch(schema: current, columns: columns)
    }

    /// The same for rows that may be encoded. Unless they are small, added columns are produced only for the rows that are read.
    func viewed(_ rows: CheckedRows) throws(ArrowError) -> CheckedRows {
        let stored: CheckedRows.EncodedRows
        switch rows {
        case .encoded(let encoded): stored = encoded
        case .plain(let batch):
            guard addedByteCount * batch.rowCount > Self.eagerByteCountMax else {
                return .plain(try viewed(batch))
            }
            stored = .init(
                schema: batch.schema, rowCount: batch.rowCount,
                columns: batch.columns.map { EncodedColumn($0) }, file: nil, batch: 0)
        }
        let columns: [EncodedColumn?] = zip(fills, sources).map { fill, source in
            fill.map { EncodedColumn($0) } ?? source.flatMap { stored.columns[$0] }
        }
        return .encoded(
            .init(
                schema: current, rowCount: stored.rowCount, columns: columns, file: stored.file,
                batch: stored.batch))
    }

    func statistics(_ stored: [ColumnStatistics?], rowCount: Int) -> [ColumnStatistics?] {
        zip(fills, sources).map { fill, source in
            fill?.statistics(rowCount: rowCount) ?? source.flatMap { stored[$0] }
        }
    }
}

/// Links a chunk to the version of its columns. Creating it costs nothing; the version is looked up when the chunk is read.
struct ColumnMap: Sendable {
    let history: ColumnHistory
    let version: Int

    /// Nil for the current version.
    init?(_ history: ColumnHistory, from version: Int) {
        guard version < history.currentVersion else { return nil }
        self.history = history
        self.version = version
    }

    var columns: ColumnVersion { history[version] }
}

extension ArrowArray {
    fileprivate func converted(for field: ArrowField, byteCountMax: inout Int) throws(ArrowError)
        -> ArrowArray
    {
        guard !field.type.matches(type),
            let conversion = ArrowConversion(from: type, to: field.type)
        else { return self }
        return try conversion.convert(self, name: field.name, byteCountMax: &byteCountMax)
    }
}
