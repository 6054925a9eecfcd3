internal import MarbleFiles

/// Writes a schema with only what determines its binary encoding. libavro refuses names and defaults that Java's library accepts.
struct AvroLayout {
    private let schema: MessageSchema
    private var defined: Set<Int> = []

    static func text(of schema: MessageSchema) throws -> String {
        var layout = AvroLayout(schema: schema)
        return try layout.text(schema.root, depth: 0)
    }

    private mutating func text(_ type: Int, depth: Int) throws -> String {
        guard !defined.contains(type) else { return #""t\#(type)""# }
        guard depth < MessageSchema.textDepthMax else {
            throw FileError("the Avro schema has too many levels")
        }
        let kind = schema.types[type].kind
        switch kind {
        case .null, .boolean, .int, .long, .float, .double, .bytes, .string:
            return #"{"type":"\#(kind)"}"#
        case .array(let item):
            return #"{"type":"array","items":\#(try text(item, depth: depth + 1))}"#
        case .map(let item): return #"{"type":"map","values":\#(try text(item, depth: depth + 1))}"#
        case .union(let branches):
            return Self.list(try branches.map { try text($0, depth: depth + 1) })
        case .fixed(let size): return #"{\#(define(type)),"type":"fixed","size":\#(size)}"#
        case .enumeration(let symbols):
            let list = Self.list(symbols.indices.map { #""s\#($0)""# })
            return #"{\#(define(type)),"type":"enum","symbols":\#(list)}"#
        case .record(let fields):
            let name = define(type)
            let items = try fields.enumerated().map {
                #"{"name":"f\#($0)","type":\#(try text($1.type, depth: depth + 1))}"#
            }
            return #"{\#(name),"type":"record","fields":\#(Self.list(items))}"#
        }
    }

    private mutating func define(_ type: Int) -> String {
        defined.insert(type)
        return #""name":"t\#(type)""#
    }

    private static func list(_ items: [String]) -> String { "[\(items.joined(separator: ","))]" }
}
