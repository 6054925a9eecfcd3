package import MarbleArrow
internal import MarbleQuery

/// The zone in the Arrow type of a `TIMESTAMPTZ`: the session's in results, and UTC in what is stored. The values are the same.
package enum SQLTimeZone {
    /// The zone of a session that hasn't set one.
    package static let utc: String = "UTC"

    /// The schema with a zone in each `TIMESTAMPTZ`, at any depth.
    package static func applying(_ zone: String, to schema: ArrowSchema) -> ArrowSchema {
        let fields: [ArrowField] = schema.fields.map { column in
            column.transformed { field in
                guard case .timestamp(let unit, _?) = field.type else { return }
                field.type = .timestamp(unit, timezone: zone)
            }
        }
        return ArrowSchema(fields, metadata: schema.metadata)
    }

    /// The same for rows, without copying them.
    package static func applying(_ zone: String, to rows: ArrowRecordBatch) throws
        -> ArrowRecordBatch
    {
        let schema: ArrowSchema = applying(zone, to: rows.schema)
        return schema == rows.schema ? rows : try CArrowArray(rows).batch(as: schema)
    }
}
