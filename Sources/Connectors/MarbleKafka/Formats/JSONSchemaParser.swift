internal import Foundation
internal import MarbleArrow
internal import MarbleFiles
internal import MarbleJSON
internal import NIOCore

/// Reads the types of a JSON Schema, including Kafka Connect's annotations. A value without a single type is stored as text.
struct JSONSchemaParser {
    private struct Node {
        var json: JSONValue
        var document: Int
        /// The references that lead here.
        var path: [String] = []

        func child(_ json: JSONValue) -> Node { Node(json: json, document: document, path: path) }

        /// The types other than null.
        var typeNames: [String] {
            if let type = json["type"] {
                return (type.arrayValue ?? [type]).compactMap(\.stringValue).filter { $0 != "null" }
            }
            if json["properties"] != nil { return ["object"] }
            return (json["enum"]?.arrayValue ?? [json["const"] ?? .null]).compactMap {
                switch $0 {
                case .null: nil
                case .bool: "boolean"
                case .integer: "integer"
                case .number: "number"
                default: "string"
                }
            }
        }
    }

    private static let formats: [String: LogicalType] = [
        "date-time": .iso(.timestamp(.microsecond, timezone: "UTC")), "date": .iso(.date32),
    ]

    private(set) var schema: MessageSchema = MessageSchema()
    private let documents: [(name: String, json: JSONValue)]
    /// References can expand exponentially.
    private var budget: Int = 100_000

    /// - Parameter texts: a schema, after those that it refers to.
    init(_ texts: [(name: String, text: String)]) throws {
        documents = try texts.map {
            guard
                let json = try? JSONValue(
                    parsing: ByteBuffer(string: $0.text), subject: "the schema",
                    depthMax: MessageSchema.textDepthMax)
            else { throw FileError("the JSON Schema is invalid") }
            return ($0.name, json)
        }
        let last = documents.count - 1
        schema.root = try type(
            [Node(json: documents[last].json, document: last, path: ["\(last)#"])], depth: 0)
    }

    /// Adds a type that holds the values of all nodes.
    private mutating func type(_ nodes: [Node], depth: Int) throws -> Int {
        let parts = try nodes.flatMap { try self.parts(of: $0, depth: depth) }
        let typed = parts.filter { !$0.typeNames.isEmpty }
        func common(_ read: (JSONValue) -> JSONValue?) -> String? {
            let values = Set(typed.map { read($0.json)?.stringValue })
            return values.count == 1 ? values.first ?? nil : nil
        }
        func parameter(_ name: String) -> Int? {
            common { $0["connect.parameters"]?[name] }.flatMap { Int($0) }
        }
        let names = Set(typed.flatMap(\.typeNames))
        let kind =
            try common { $0["connect.type"] }.flatMap { ConnectReader.primitives[$0] }
            ?? kind(names, parts, depth: depth + 1)
        let format = names == ["string"] ? common { $0["format"] } : nil
        let logical = LogicalType(
            name: common { $0["title"] }, of: kind,
            precision: parameter("connect.decimal.precision"), scale: parameter("scale"))
        schema.types.append((kind, logical ?? format.flatMap { Self.formats[$0] }))
        return schema.types.count - 1
    }

    private mutating func kind(_ names: Set<String>, _ parts: [Node], depth: Int) throws
        -> MessageSchema.Kind
    {
        func children(_ keyword: String) -> [Node] {
            parts.compactMap { part in
                guard let json = part.json[keyword], case .object = json else { return nil }
                return part.child(json)
            }
        }
        switch names {
        case ["boolean"]: return .boolean
        case ["integer"]: return .long
        case ["number"], ["integer", "number"]: return .double
        case ["array"]: return .array(try type(children("items"), depth: depth))
        case ["object"]:
            let (properties, values) = (children("properties"), children("additionalProperties"))
            return try properties.isEmpty && !values.isEmpty
                ? .map(type(values, depth: depth)) : record(properties, depth: depth)
        default: return .string
        }
    }

    private mutating func record(_ properties: [Node], depth: Int) throws -> MessageSchema.Kind {
        var order: [(index: Int64, name: String)] = []
        var nodes: [String: [Node]] = [:]
        for node in properties {
            guard case .object(let members) = node.json else { continue }
            for member in members {
                if nodes[member.key] == nil {
                    order.append((member.value["connect.index"]?.integerValue ?? .max, member.key))
                }
                nodes[member.key, default: []].append(node.child(member.value))
            }
        }
        return .record(
            try order.sorted { $0.index < $1.index }.map {
                ($0.name, try type(nodes[$0.name] ?? [], depth: depth))
            })
    }

    /// The node, and the schemas that it refers to or combines.
    private mutating func parts(of node: Node, depth: Int) throws -> [Node] {
        budget -= 1
        guard budget > 0 else { throw FileError("the JSON Schema has too many types") }
        let text = node.child(.object([JSONMember("type", .string("string"))]))
        guard depth < MessageSchema.depthMax else { return [text] }
        var others = ["allOf", "anyOf", "oneOf"].flatMap { node.json[$0]?.arrayValue ?? [] }
            .map(node.child)
        if let reference = node.json["$ref"]?.stringValue {
            others.append(target(of: reference, from: node) ?? text)
        }
        return try [node] + others.flatMap { try parts(of: $0, depth: depth + 1) }
    }

    /// Nil if the reference is recursive, or leads outside the registry's documents.
    private func target(of reference: String, from node: Node) -> Node? {
        let name = String(reference.prefix { $0 != "#" })
        let pointer = String(reference.dropFirst(name.count + 1)).removingPercentEncoding ?? ""
        guard
            let document = name.isEmpty
                ? node.document
                : documents.firstIndex(where: {
                    [$0.name, $0.json["$id"]?.stringValue].contains(name)
                })
                    ?? documents.firstIndex(where: { $0.name.hasSuffix("/" + name) }),
            case let place = "\(document)#\(pointer)", !node.path.contains(place)
        else { return nil }
        var json: JSONValue? = documents[document].json
        for step in pointer.split(separator: "/") {
            if let items = json?.arrayValue, let index = Int(step), items.indices.contains(index) {
                json = items[index]
            } else {
                json = json?[String(step).replacing("~1", with: "/").replacing("~0", with: "~")]
            }
        }
        return json.map { Node(json: $0, document: document, path: node.path + [place]) }
    }
}
