package import MarbleArrow
internal import MarbleQuery

/// A statement's notices, as a JSON array in the metadata of its result's schema. Clients that don't know them ignore them.
package enum ResultNotices {
    private static let metadataKey: String = "marble.notices"

    package static func adding(_ notices: [String], to schema: ArrowSchema) -> ArrowSchema {
        guard !notices.isEmpty else { return schema }
        var metadata = schema.metadata
        metadata[metadataKey] = notices.jsonText
        return ArrowSchema(schema.fields, metadata: metadata)
    }

    package static func all(in schema: ArrowSchema) -> [String] {
        schema.metadata[metadataKey].flatMap { [String](jsonText: $0) } ?? []
    }
}
