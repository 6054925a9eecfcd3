internal import MarbleArrow
internal import MarbleFiles

/// Translates JSON whose schema is in a registry. Its values are encoded like a payload of Kafka Connect.
final class JSONSchemaReader: TypedReader {
    private let payloads: ConnectReader

    var root: ArrowField { payloads.root }

    /// - Parameter schemas: a schema, after those that it refers to.
    init(schemas: [(name: String, text: String)]) throws {
        payloads = ConnectReader(try JSONSchemaParser(schemas).schema)
    }

    func append(_ message: Bytes, for destination: Destination, to text: inout RowText) throws {
        // A payload's syntax must have been checked, and only objects have a parser.
        var wrapper = RowText()
        wrapper.append(raw: #"{"":"#)
        wrapper.append(raw: message)
        wrapper.append(raw: "}")
        try wrapper.bytes.withUnsafeBytes {
            let members = try JSONMessage.members(of: $0)
            guard members.count == 1 else {
                throw FileError("invalid JSON: text follows the value")
            }
            try payloads.append(members[0].value, for: destination, to: &text)
        }
    }
}
