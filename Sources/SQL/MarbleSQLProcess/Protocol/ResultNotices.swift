package import MarbleArrow
package import MarbleFlight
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

    /// Returns any other message than a schema as it is.
    package static func adding(_ notices: [String], toSchemaIn message: FlightData) -> FlightData {
        guard !notices.isEmpty else { return message }
        var decoder = FlightBatchDecoder(validation: .structure)
        _ = try? decoder.decode(message)
        return decoder.schema.map { FlightData(schema: adding(notices, to: $0)) } ?? message
    }

    package static func all(in schema: ArrowSchema) -> [String] {
        schema.metadata[metadataKey].flatMap { [String](jsonText: $0) } ?? []
    }
}
