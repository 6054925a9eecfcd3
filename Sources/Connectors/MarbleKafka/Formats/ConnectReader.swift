internal import Foundation
internal import MarbleArrow
internal import MarbleFiles
internal import MarbleJSON
internal import NIOCore

/// Translates the `payload` of Kafka Connect's JSON, whose `schema` explains its numbers and base64 strings.
final class ConnectReader: TypedReader {
    private static let invalid: FileError = FileError(
        "the message's Kafka Connect schema is invalid")
    private static let mismatch: FileError = FileError(
        "the message's payload doesn't match its schema")
    static let primitives: [String: MessageSchema.Kind] = [
        "boolean": .boolean, "int8": .int, "int16": .int, "int32": .int, "int64": .long,
        "float": .float, "float32": .float, "float64": .double,
        "double": .double, "bytes": .bytes, "string": .string,
    ]

    private(set) var root: ArrowField = ArrowField("", .null)
    private var schema: MessageSchema = MessageSchema()

    init(schema text: Bytes) throws {
        schema.root = try type(
            try? JSONValue(
                parsing: ByteBuffer(bytes: text), subject: "the schema",
                depthMax: MessageSchema.textDepthMax))
        root = schema.rootField()
    }

    init(_ schema: MessageSchema) { (self.schema, root) = (schema, schema.rootField()) }

    /// Whether the JSON is meant as a schema of Kafka Connect.
    static func recognizes(_ schema: Bytes) -> Bool {
        guard let name = (try? JSONMessage.members(of: schema))?["type"].flatMap(JSONMessage.string)
        else { return false }
        return ["struct", "array", "map"].contains(name) || primitives[name] != nil
    }

    private func type(_ json: JSONValue?) throws -> Int {
        guard let json, let name = json["type"]?.stringValue else { throw Self.invalid }
        let kind: MessageSchema.Kind? =
            switch name {
            case "struct":
                .record(
                    try (json["fields"]?.arrayValue ?? []).map {
                        ($0["field"]?.stringValue ?? "", try type($0))
                    })
            case "array": .array(try type(json["items"]))
            // A map with other keys is an array of pairs, which is stored as JSON text.
            case "map":
                json["keys"]?["type"]?.stringValue == "string"
                    ? .map(try type(json["values"])) : .string
            default: Self.primitives[name]
            }
        guard let kind else { throw Self.invalid }
        func parameter(_ name: String) -> Int? {
            json["parameters"]?[name]?.stringValue.flatMap { Int($0) }
        }
        let logical: LogicalType? = LogicalType(
            name: json["name"]?.stringValue, of: kind,
            precision: parameter("connect.decimal.precision"), scale: parameter("scale"))
        schema.types.append((kind, logical))
        return schema.types.count - 1
    }

    func append(_ message: Bytes, for destination: Destination, to text: inout RowText) throws {
        try append(message, schema.root, destination, to: &text)
    }

    private func append(
        _ json: Bytes, _ type: Int?, _ destination: Destination, to text: inout RowText
    ) throws {
        guard text.bytes.count <= RowText.byteCountMax else {
            throw FileError("the decoded message exceeds \(RowText.byteCountMax >> 20) MiB")
        }
        guard let type, json.first != UInt8(ascii: "n") else { return text.append(raw: json) }
        let (kind, logical): (MessageSchema.Kind, LogicalType?) = schema.types[type]
        switch kind {
        // JSON Schema counts 1.0 as an integer.
        case .long where logical == nil && json.reversed().starts(with: "0.".utf8):
            text.append(raw: Bytes(rebasing: json.dropLast(2)))
        case .int, .long: try text.append(integer: integer(json), logical, for: destination)
        case .float where destination.promotesFloats:
            guard let value = Float(String(decoding: json, as: UTF8.self)), value.isFinite else {
                return text.append(raw: json)
            }
            text.append(float: value, for: destination)
        case .double where logical != nil:
            guard let value = Double(String(decoding: json, as: UTF8.self)) else {
                throw Self.mismatch
            }
            try text.append(double: value, logical, for: destination)
        case .string where logical != nil || destination.promotesStrings:
            guard let value = JSONMessage.string(json) else { throw Self.mismatch }
            text.append(text: value, logical, for: destination)
        // With decimal.format=NUMERIC, a decimal is a number.
        case .bytes where json.first == UInt8(ascii: "\""):
            try text.append(binary: binary(json), logical, for: destination)
        case .array(let item):
            guard let items = JSONMessage.items(of: json) else { throw Self.mismatch }
            text.append(raw: "[")
            for value in items {
                text.separate()
                try append(value, item, destination.item, to: &text)
            }
            text.append(raw: "]")
        case .record where logical != nil:
            let members: [JSONMessage.Member] = try JSONMessage.members(of: json)
            try text.append(
                binary: binary(members["value"]),
                .decimal(precision: nil, scale: Int(integer(members["scale"]))))
        case .record(let fields):
            try append(object: json, destination, to: &text) { name in
                fields.first { $0.name == name }?.type
            }
        case .map(let value): try append(object: json, destination, to: &text) { _ in value }
        default: text.append(raw: json)
        }
    }

    private func append(
        object: Bytes, _ destination: Destination, to text: inout RowText, type: (String) -> Int?
    ) throws {
        text.append(raw: "{")
        for member in try JSONMessage.members(of: object) {
            text.append(name: member.name)
            try append(member.value, type(member.name), destination[member.name], to: &text)
        }
        text.append(raw: "}")
    }

    private func integer(_ json: Bytes?) throws -> Int64 {
        guard let json, let value = Int64(String(decoding: json, as: UTF8.self)) else {
            throw Self.mismatch
        }
        return value
    }

    private func binary(_ json: Bytes?) throws -> [UInt8] {
        guard let text = json.flatMap(JSONMessage.string), let data = Data(base64Encoded: text)
        else { throw Self.mismatch }
        return Array(data)
    }
}
