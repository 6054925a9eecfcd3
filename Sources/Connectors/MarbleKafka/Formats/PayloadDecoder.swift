internal import MarbleArrow
internal import MarbleFiles

/// The key or the value of a message.
struct Payload {
    var bytes: Bytes
    /// The Kafka header with its schema's identifier.
    var header: Bytes?

    /// The identifier from the header or else from a prefix, and the remaining bytes.
    var parts: (id: SchemaID?, content: Bytes) {
        if let header { return (SchemaID(header), bytes) }
        let id = SchemaID(bytes)
        return (id, Bytes(rebasing: bytes[(id?.byteCount ?? 0)...]))
    }
}

/// Presents the keys and values of all formats as JSON. It may block, and belongs to one thread at a time.
final class PayloadDecoder: @unchecked Sendable {
    private static let connectSchemaCountMax: Int = 8

    /// Whether some time had more digits than its column.
    private(set) var hasTruncatedTimes: Bool = false
    /// Whether some value had a schema ID, although there is no registry.
    private(set) var hasUnreadSchemas: Bool = false
    private let requiresSchemaID: Bool
    private let registry: SchemaRegistry?
    private var connectReaders: [(schema: [UInt8], reader: ConnectReader)] = []

    init(_ options: KafkaOptions, properties: KafkaProperties) {
        requiresSchemaID = options.requiresSchemaID
        registry = options.registry.map { SchemaRegistry(url: $0, properties: properties) }
    }

    /// The JSON may be invalid. The reader is nil for a value without a schema.
    func withValue<Result>(
        _ value: Payload, for destination: Destination,
        _ body: (Bytes, (any TypedReader)?) throws -> Result
    ) throws -> Result {
        let (id, content) = value.parts
        guard let registry, id != nil || requiresSchemaID else {
            if id != nil { hasUnreadSchemas = true }
            return try unwrap(content, { _ in destination }, body)
        }
        guard let id else {
            throw FileError(
                "invalid Avro: the message has no valid schema ID at its beginning or in the header \(SchemaID.valueHeader)"
            )
        }
        return try translate(content, registry.reader(id: id), destination, body)
    }

    /// The members of a key, and their declared types. A key that is not a record is the value of the only one of `columns`.
    func withKey<Result>(
        _ key: Payload?, columns: [String], of row: Destination,
        _ body: ([JSONMessage.Member], _ declared: [ArrowField]) throws -> Result
    ) throws -> Result {
        guard let key else { return try body([], []) }
        func destination(_ reader: (any TypedReader)?) -> Destination {
            reader?.root.type.isNested == false && columns.count == 1 ? row[columns[0]] : row
        }
        func deliver(_ json: Bytes, _ reader: (any TypedReader)?) throws -> Result {
            guard json.first != UInt8(ascii: "{") else {
                return try body(JSONMessage.members(of: json), reader?.root.type.children ?? [])
            }
            guard columns.count == 1 else { return try body([], []) }
            var field = reader?.root
            field?.name = columns[0]
            return try body([(columns[0], json)], field.map { [$0] } ?? [])
        }
        let (id, content) = key.parts
        if let registry, let id {
            let reader = try registry.reader(id: id)
            return try translate(content, reader, destination(reader), deliver)
        }
        if content.first == UInt8(ascii: "{") || JSONMessage.string(content) != nil {
            return try unwrap(content, destination, isKey: true, deliver)
        }
        var text = try StructKey.object(key.bytes, columns: columns) ?? RowText()
        if text.bytes.isEmpty {
            // No schema has the ID 0, with which a binary integer often begins.
            let isNumber =
                id != nil && id != .number(0)
                && Double(String(decoding: content, as: UTF8.self)) != nil
            try text.append(string: isNumber ? content : key.bytes)
        }
        return try text.bytes.withUnsafeBytes { try deliver($0, nil) }
    }

    /// Removes Kafka Connect's wrapper of `schema` and `payload`, if the JSON has one.
    private func unwrap<Result>(
        _ json: Bytes, _ destination: ((any TypedReader)?) -> Destination, isKey: Bool = false,
        _ body: (Bytes, (any TypedReader)?) throws -> Result
    ) throws -> Result {
        let start = json.drop { $0 != UInt8(ascii: "\"") }.dropFirst()
        guard start.starts(with: "schema\"".utf8) || start.starts(with: "payload\"".utf8),
            let members = try? JSONMessage.members(of: json), members.count == 2,
            Set(members.map(\.name)) == ["schema", "payload"],
            let payload = members.first(where: { $0.name == "payload" })?.value,
            isKey || Self.isRow(payload) && !Self.storesWrapper(destination(nil), of: payload)
        else { return try body(json, nil) }
        guard let schema = members["schema"] else { return try body(payload, nil) }
        guard let reader = try connectReader(schema) else { return try body(json, nil) }
        return try translate(payload, reader, destination(reader), body)
    }

    private static func isRow(_ json: Bytes) -> Bool {
        json.first == UInt8(ascii: "{") || json.first == UInt8(ascii: "n")
    }

    /// Whether the table has a column for the whole payload, instead of columns for its fields.
    private static func storesWrapper(_ row: Destination, of payload: Bytes) -> Bool {
        guard row.has("payload") else { return false }
        guard let members = try? JSONMessage.members(of: payload) else { return row.has("schema") }
        let wrapper = row.has("schema") ? ["schema", "payload"] : []
        return !members.contains {
            row.has($0.name) && !row[$0.name].isKey && !wrapper.contains($0.name)
        }
    }

    private func translate<Result>(
        _ bytes: Bytes, _ reader: any TypedReader, _ destination: Destination,
        _ body: (Bytes, (any TypedReader)?) throws -> Result
    ) throws -> Result {
        var text = RowText()
        text.bytes.reserveCapacity(512)
        try reader.append(bytes, for: destination, to: &text)
        hasTruncatedTimes = hasTruncatedTimes || text.hasTruncatedTimes
        return try text.bytes.withUnsafeBytes { try body($0, reader) }
    }

    /// Nil if the value is an application's own field of that name.
    private func connectReader(_ schema: Bytes) throws -> ConnectReader? {
        if let known = connectReaders.first(where: { $0.schema.elementsEqual(schema) }) {
            return known.reader
        }
        guard ConnectReader.recognizes(schema) else { return nil }
        let reader = try ConnectReader(schema: schema)
        connectReaders =
            [(Array(schema), reader)] + connectReaders.prefix(Self.connectSchemaCountMax - 1)
        return reader
    }
}
