internal import MarbleFiles
internal import MarbleJSON
internal import MarbleQuery
internal import NIOCore

/// Reads the types of an Avro schema, including the logical types that libavro discards.
struct AvroSchemaParser {
    private static let invalid: FileError = FileError("the Avro schema is invalid")
    private static let primitives: [String: MessageSchema.Kind] = [
        "null": .null, "boolean": .boolean, "int": .int, "long": .long, "float": .float,
        "double": .double,
        "bytes": .bytes, "string": .string,
    ]

    private(set) var schema: MessageSchema = MessageSchema()
    private var named: [String: Int] = [:]

    /// - Parameter texts: a schema, after those that it refers to.
    init(_ texts: [String]) throws {
        for text in texts {
            guard
                let json = try? JSONValue(
                    parsing: ByteBuffer(string: text), subject: "the schema",
                    depthMax: MessageSchema.textDepthMax)
            else { throw Self.invalid }
            schema.root = try type(json, namespace: "")
        }
    }

    private mutating func type(_ json: JSONValue?, namespace outer: String) throws -> Int {
        guard let json else { throw Self.invalid }
        let name: String = json.stringValue ?? json["type"]?.stringValue ?? ""
        if Self.primitives[name] == nil,
            let known = named[Self.fullName(name, in: outer)] ?? named[name],
            json.stringValue != nil || !["record", "enum", "fixed", "array", "map"].contains(name)
        {
            return known
        }
        let position: Int = schema.types.count
        schema.types.append((.null, nil))
        var namespace: String = outer
        if ["record", "enum", "fixed"].contains(name) {
            let fullName: String = Self.fullName(
                json["name"]?.stringValue ?? "", in: json["namespace"]?.stringValue ?? outer)
            guard named.updateValue(position, forKey: fullName) == nil else { throw Self.invalid }
            namespace = fullName.split(separator: ".").dropLast().joined(separator: ".")
        }
        let kind: MessageSchema.Kind =
            try Self.primitives[name] ?? kind(name, json, namespace: namespace)
        let logical = ["logicalType", "connect.name"].compactMap {
            LogicalType(
                name: json[$0]?.stringValue, of: kind,
                precision: json["precision"]?.integerValue.map { Int($0) },
                scale: json["scale"]?.integerValue.map { Int($0) })
        }.first
        schema.types[position] = (kind, logical)
        schema.declaredTypes[position] = json[DeclaredType.metadataKey]?.stringValue.flatMap(
            DeclaredType.init(name:))
        if name == "record" { addAliases(json["fields"]?.arrayValue ?? [], of: position) }
        return position
    }

    /// An alias has no effect if another field has taken that name.
    private mutating func addAliases(_ fields: [JSONValue], of record: Int) {
        var taken = Set(fields.compactMap { $0["name"]?.stringValue?.lowercased() })
        for field in fields {
            let aliases = (field["aliases"]?.arrayValue ?? []).compactMap(\.stringValue)
                .filter { taken.insert($0.lowercased()).inserted }
            guard !aliases.isEmpty, let name = field["name"]?.stringValue else { continue }
            schema.aliases[record, default: [:]][name] = aliases
        }
    }

    private mutating func kind(_ name: String, _ json: JSONValue, namespace: String) throws
        -> MessageSchema.Kind
    {
        switch name {
        case "array": return .array(try type(json["items"], namespace: namespace))
        case "map": return .map(try type(json["values"], namespace: namespace))
        case "enum":
            return .enumeration(json["symbols"]?.arrayValue?.compactMap(\.stringValue) ?? [])
        case "fixed":
            guard let size = json["size"]?.integerValue, (0...Int64(UInt16.max)).contains(size)
            else { throw Self.invalid }
            return .fixed(size: Int(size))
        case "record":
            return .record(
                try (json["fields"]?.arrayValue ?? []).map {
                    ($0["name"]?.stringValue ?? "", try type($0["type"], namespace: namespace))
                })
        default:
            guard let branches = json.arrayValue else { throw Self.invalid }
            return .union(try branches.map { try type($0, namespace: namespace) })
        }
    }

    private static func fullName(_ name: String, in namespace: String) -> String {
        name.contains(".") || namespace.isEmpty ? name : "\(namespace).\(name)"
    }
}
