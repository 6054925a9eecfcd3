import MarbleArrow
import MarbleStore

/// Fetches the rows of remote shards that may have the `UNIQUE` values of new rows, so that a transaction learns of a duplicate at
/// its statement. It may miss some, which the verdict on the commit then finds.
enum RemoteDuplicates {
    /// More values would make the other nodes scan their shards.
    private static let rowCountMax: Int = 1000

    /// The rows as a capture; nil if there are none.
    static func candidates(
        for batch: ArrowRecordBatch, of table: Table, in remote: any RemoteShards
    ) async throws -> TableCapture? {
        guard batch.rowCount <= rowCountMax else { return nil }
        var found: TableCapture = .empty
        for constraint in table.indexes.unique {
            guard let request = request(for: batch, constraint.columns, table) else { continue }
            try await remote.scan(request) { try found.upsert($0, keyColumns: table.keyPositions) }
        }
        return found.rowCount > 0 ? found : nil
    }

    /// Nil if no row can have a duplicate, or if the values aren't whole numbers or short strings.
    private static func request(for batch: ArrowRecordBatch, _ columns: [Int], _ table: Table)
        -> ScanRequest?
    {
        let rows: [Int] = (0..<batch.rowCount).filter { row in
            !columns.contains { batch.columns[$0].isNull(row) }
        }
        guard !rows.isEmpty else { return nil }
        var request = ScanRequest(table: table.name)
        request.isUnordered = true
        var conditions: [String] = []
        for column in columns {
            let array: ArrowArray = batch.columns[column]
            var values: Set<ArrowValue> = []
            for value in rows.lazy.map(array.value(at:)) where values.insert(value).inserted {
                switch value {
                case .int(let number) where [.int8, .int16, .int32, .int64].contains(array.type):
                    request.parameters.append(.number(String(number)))
                case .uint(let number): request.parameters.append(.number(String(number)))
                case .text(let text) where text.utf8.count <= 256:
                    request.parameters.append(.text(text))
                default: return nil
                }
            }
            let list: String = values.map { _ in "?" }.joined(separator: ", ")
            conditions.append(
                "\(RowExpression.quoted(table.schema.fields[column].name)) in (\(list))")
        }
        request.condition = conditions.joined(separator: " and ")
        return request
    }
}
