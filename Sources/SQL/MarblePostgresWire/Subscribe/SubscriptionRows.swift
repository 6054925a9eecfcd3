internal import MarbleArrow

/// Turns the messages of a change stream into rows. A progress row follows exactly the changes up to its index.
struct SubscriptionRows {
    /// `_index` is a `bigint`, which drivers return as an integer, unlike a `numeric`.
    let schema: ArrowSchema
    private let reportsProgress: Bool
    /// The index of the last row, unless a progress row has followed it.
    private var openIndex: Int64?
    private var reportedIndex: Int64?

    init(_ changes: ArrowSchema, reportsProgress: Bool) {
        var fields = changes.fields
        for position in fields.indices { fields[position].nullable = true }
        fields[fields.count - 1].type = .int64
        schema = ArrowSchema(fields, metadata: changes.metadata)
        self.reportsProgress = reportsProgress
    }

    /// Whether the rows so far end with a whole commit or snapshot.
    var isComplete: Bool { openIndex == nil }

    /// - Parameter reportsIdle: whether a progress row may directly follow another one.
    mutating func rows(of message: ChangeMessage, reportsIdle: Bool) throws -> [ArrowRecordBatch] {
        let (count, stored) = (message.rows.rowCount, message.rows.columns[schema.fields.count - 1])
        let indexes = (0..<count).map { Int64(stored.uint64(at: $0)) }
        let column = ArrowColumnBuilder(.int64, expectedCount: count)
        for index in indexes { column.append(index) }
        let rows = try ArrowRecordBatch(
            schema: schema, columns: message.rows.columns.dropLast() + [column.finish()])
        let last = indexes.last ?? openIndex
        if let complete = message.columnChange ?? message.index, complete >= last ?? 0 {
            openIndex = nil
            let isNews = last != nil || reportedIndex == nil || message.columnChange != nil
            return try [rows] + (isNews || reportsIdle ? progress(complete) : [])
        }
        // The last commit may continue, but the one before it is complete.
        let start = indexes.firstIndex { $0 == last } ?? 0
        let previous = start > 0 ? indexes[start - 1] : openIndex
        openIndex = last
        guard let previous, previous != last else { return [rows] }
        let rest = rows.slice(offset: start, length: count - start)
        return try [rows.slice(offset: 0, length: start)] + progress(previous) + [rest]
    }

    private mutating func progress(_ index: Int64) throws -> [ArrowRecordBatch] {
        reportedIndex = index
        return try lastProgress(count: 1)
    }

    func lastProgress(count: Int) throws -> [ArrowRecordBatch] {
        guard reportsProgress, let reportedIndex else { return [] }
        var rows = ArrowRecordBatchBuilder(schema: schema)
        for _ in 0..<count {
            for column in rows.columns.dropLast(2) { column.appendNull() }
            rows.columns[rows.columns.count - 2].append("progress")
            rows.columns[rows.columns.count - 1].append(reportedIndex)
        }
        return [try rows.makeBatch()]
    }
}
