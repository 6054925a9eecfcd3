import MarbleArrow
import MarbleQuery
package import NIOCore

/// Keeps an infinite date from becoming a finite timestamp.
///
/// Arrow's conversion scales it like any date, and the result fits the units second and millisecond. That conversion can't
/// change, because replicas of all releases apply it to logged commands.
package enum InfiniteDates {
    /// The converted rows of a write, with the infinities that their source had.
    static func restoring(in converted: ArrowRecordBatch, from source: ArrowRecordBatch)
        throws(ArrowError) -> ArrowRecordBatch
    {
        var (columns, isChanged) = (converted.columns, false)
        for (position, field) in converted.schema.fields.enumerated()
        where hasCoarseTimestamp(field.type) {
            guard let original = source.column(field.name),
                areScaled(from: original.type, to: field.type), original.hasInfiniteTimes,
                let repair = LeafConversion<Never>(field, { restoration(of: $0.type) })
            else { continue }
            var row = 0
            columns[position] = repair.convert(columns[position], row: &row).finish()
            isChanged = true
        }
        guard isChanged else { return converted }
        return try ArrowRecordBatch(schema: converted.schema, columns: columns)
    }

    /// The columns of a table whose infinite dates a new schema would scale. An invalid change is left for its command to refuse.
    ///
    /// - Parameter renamed: the former names of columns, by their new ones.
    package static func scaledColumns(
        of table: String, by schemaMessage: ByteBuffer, renamed: [String: String],
        in catalog: SharedCatalog
    ) -> [String] {
        guard let old = try? catalog.find(table).schema,
            let new = try? TableDefinition.decodeSchema(schemaMessage, subject: "").0
        else { return [] }
        return new.fields.compactMap { field in
            let name = renamed[field.name] ?? field.name
            guard let position = old.index(of: name) else { return nil }
            return areScaled(from: old.fields[position].type, to: field.type) ? name : nil
        }
    }

    private static func areScaled(from source: ArrowType, to target: ArrowType) -> Bool {
        hasCoarseTimestamp(target) && dateCount(in: source) > dateCount(in: target)
    }

    private static func dateCount(in type: ArrowType) -> Int {
        if case .dictionary(_, let value, _) = type { return dateCount(in: value) }
        guard type != .date32, type != .date64 else { return 1 }
        return type.children.reduce(0) { $0 + dateCount(in: $1.type) }
    }

    private static func hasCoarseTimestamp(_ type: ArrowType) -> Bool {
        scaledInfinity(in: type) != nil || type.children.contains { hasCoarseTimestamp($0.type) }
    }

    private static func scaledInfinity(in type: ArrowType) -> Int64? {
        switch type {
        case .timestamp(.second, nil): Int64(Int32.max) * 86_400
        case .timestamp(.millisecond, nil): Int64(Int32.max) * 86_400_000
        default: nil
        }
    }

    private static func restoration(of type: ArrowType) -> LeafConversion<Never>.Step? {
        guard let scaled = scaledInfinity(in: type) else { return nil }
        return { value in
            guard case .int(let ticks) = value, ticks.magnitude == scaled else { return value }
            return .int(ticks.signum() * Int64.max)
        }
    }
}
