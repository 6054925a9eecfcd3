package import MarbleArrow

/// The columns of an error table, which Kafka sources and HTTP requests share (`docs/formats/kafka.md`).
package enum RejectedRows {
    package static let fields: [ArrowField] = [
        ArrowField("source", .utf8), ArrowField("topic", .utf8), ArrowField("_partition", .int32),
        ArrowField("_offset", .int64),
        ArrowField("_timestamp", .timestamp(.microsecond, timezone: "UTC")),
        ArrowField("_key", .binary), ArrowField("value", .binary), ArrowField("reason", .utf8),
    ]
    package static let reasonLengthMax: Int = 500

    /// The rows for the rejections of a request to a table.
    package static func batch(
        _ rejections: [JSONEvents.Rejection], table: String, microseconds: Int64
    )
        throws -> ArrowRecordBatch
    {
        var builder = ArrowRecordBatchBuilder(schema: ArrowSchema(fields))
        for rejection in rejections {
            let values: [ArrowValue] = [
                .text("http"), .text(table), .null, .int(Int64(rejection.number)),
                .int(microseconds), .null,
                .bytes(rejection.text.withUnsafeBytes(Array.init)),
                .text(String(rejection.reason.unicodeScalars.prefix(reasonLengthMax))),
            ]
            for (column, value) in zip(builder.columns, values) { column.append(value) }
        }
        return try builder.makeBatch()
    }
}
