import MarbleArrow
import MarbleQuery

/// Turns a stream's UUIDs of 16 bytes, such as those of `arrow.uuid`, into the strings that a `UUID` column stores.
struct BinaryUUIDs: Sendable {
    /// The stream's columns after the conversion.
    let schema: ArrowSchema
    private let conversions: [LeafConversion<Never>?]

    /// Nil if the stream has none for such a column.
    init?(_ stream: ArrowSchema, for table: ArrowSchema) {
        guard table.hasDeclaredTypes else { return nil }
        conversions = stream.fields.map { field in
            guard let position = table.index(of: field.name),
                table.fields[position].declaresType(where: { $0 == .uuid })
            else { return nil }
            return LeafConversion<Never>(field) { leaf in
                guard leaf.type == .fixedSizeBinary(byteWidth: 16),
                    leaf.extensionName == "arrow.uuid" || !field.type.isNested
                else { return nil }
                leaf = ArrowField(leaf.name, .utf8, nullable: leaf.nullable)
                return { value in
                    guard case .bytes(let bytes) = value else { return value }
                    return .text(UUIDText.canonical(bytes: bytes))
                }
            }
        }
        guard conversions.contains(where: { $0 != nil }) else { return nil }
        schema = ArrowSchema(
            zip(conversions, stream.fields).map { $0?.field ?? $1 }, metadata: stream.metadata)
    }

    func convert(_ batch: ArrowRecordBatch) throws(ArrowError) -> ArrowRecordBatch {
        var columns: [ArrowArray] = batch.columns
        var row: Int = 0
        for case (let position, let conversion?) in conversions.enumerated() {
            columns[position] = try conversion.convert(columns[position], row: &row).makeArray()
        }
        return try ArrowRecordBatch(schema: schema, columns: columns)
    }
}
