import MarbleArrow
import MarbleStore

/// The columns of an open stream after those of its table have changed: they follow renamed columns, and vanish with dropped ones.
struct ContinuedColumns: Sendable {
    /// The schema with which a new stream would write the same columns.
    let schema: ArrowSchema
    /// Whether the stream could write rows when it began. It then still can, even if it has only the key now.
    let writesRows: Bool
    /// Of the remaining columns, in the stream's batches.
    private let positions: [Int]

    /// - Parameter writeID: the table's when the stream began.
    init(_ stream: ArrowSchema, of table: Table, since writeID: UInt64) {
        let former: ColumnVersion = table.columns(writtenAs: writeID)
        var (fields, positions): ([ArrowField], [Int]) = ([], [])
        for (position, var field) in stream.fields.enumerated() {
            if let source = former.schema.index(of: field.name) {
                guard let current = former.sources.firstIndex(of: source) else { continue }
                field.name = table.schema.fields[current].name
            }
            fields.append(field)
            positions.append(position)
        }
        // These were checked when the stream began, and have the former names.
        var metadata = stream.metadata
        metadata[Table.primaryKeyMetadataKey] = nil
        metadata[PartitionKey.metadataKey] = nil
        (schema, self.positions) = (ArrowSchema(fields, metadata: metadata), positions)
        writesRows =
            stream.fields.count > former.keyColumns.count
            || former.schema.fields.allSatisfy {
                stream.index(of: $0.name) != nil || ColumnDefault($0) != nil
            }
    }

    func convert(_ batch: ArrowRecordBatch) throws(ArrowError) -> ArrowRecordBatch {
        try batch.select(positions).with(schema: schema)
    }
}

extension DatabaseError {
    /// The error of an open stream that can't continue with its table.
    package static func streamOutlived(table: String) -> DatabaseError {
        .tableAltered(
            "table \"\(table)\" was dropped, or got other columns, while the stream was open; check its columns, then write again"
        )
    }
}
