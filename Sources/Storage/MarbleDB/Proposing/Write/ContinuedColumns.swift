import MarbleArrow
import MarbleStore

/// The columns of an open stream after those of its table have changed: they follow renamed columns, and vanish with dropped ones
/// until another column gets the name.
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
        var taken: Set<Int> = Set(
            stream.fields.compactMap { former.currentPosition(of: $0.name) })
        for (position, var field) in stream.fields.enumerated() {
            if former.schema.index(of: field.name) != nil {
                guard
                    let current = former.currentPosition(of: field.name)
                        ?? Self.successor(of: field, in: table, since: writeID, except: taken)
                else { continue }
                taken.insert(current)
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

    /// The first column that has had a dropped column's name since, and accepts the stream's type.
    private static func successor(
        of field: ArrowField, in table: Table, since writeID: UInt64, except taken: Set<Int>
    ) -> Int? {
        table.writeIDs.lazy.filter { $0 > writeID }.compactMap {
            table.columns(writtenAs: $0).currentPosition(of: field.name)
        }.first { position in
            let wanted: ArrowField = table.schema.fields[position]
            return !taken.contains(position) && wanted.type != .null
                && field.extensionMismatch(with: wanted) == nil
                && ArrowConversion(from: field.type, to: wanted.type) != nil
        }
    }

    func convert(_ batch: ArrowRecordBatch) throws(ArrowError) -> ArrowRecordBatch {
        try batch.select(positions).with(schema: schema)
    }
}

extension ColumnVersion {
    fileprivate func currentPosition(of name: String) -> Int? {
        schema.index(of: name).flatMap { sources.firstIndex(of: $0) }
    }
}

extension DatabaseError {
    /// Replaces the message of a stream's error, which could reveal the name, columns or rows of a table for which the client has no
    /// grant. The leader doesn't know the grants of a forwarded stream, so this applies to all clients.
    package static func messageAfterRename(of table: String) -> String {
        "table \"\(table)\" was renamed while the stream was open, and the batch was rejected; for details, write it to the table's new name"
    }

    /// The error of an open stream that can't continue with its table.
    package static func streamOutlived(table: String) -> DatabaseError {
        .tableAltered(
            "table \"\(table)\" was dropped, or got other columns, while the stream was open; check its columns, then write again"
        )
    }
}
