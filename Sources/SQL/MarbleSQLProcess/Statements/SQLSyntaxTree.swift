internal import MarbleArrow
internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// A query as DuckDB's own parser has read it, which needs no tables.
struct SQLSyntaxTree: Sendable {
    /// Nil where the tree is nested deeper than `JSONValue` allows. The other properties are complete even then.
    private(set) var root: JSONValue?
    /// One name for each reference to a table or common table expression, as written.
    private(set) var tables: [String] = []
    /// The schemas that these references name, in lowercase.
    private(set) var schemas: Set<String> = []
    /// One lowercase name for each call of a table function.
    private(set) var tableFunctions: [String] = []
    /// The lowercase names of all other functions.
    private(set) var functions: Set<String> = []
    /// The types of all nodes.
    private(set) var nodeTypes: Set<String> = []
    /// Whether it has a `SHOW` that lists what the catalog contains.
    private(set) var showsCatalog = false

    /// - Parameter json: the result of `json_serialize_sql`.
    init(json: String) {
        root = try? JSONValue(parsing: ByteBuffer(string: json), subject: "the syntax tree")
        var isInTableFunction = false
        var isInShow = false
        JSONMemberScanner.scan(json) { key, value in
            switch (key, value) {
            case ("type", .string(let type)):
                nodeTypes.insert(type)
                if type == "SHOW_REF" { isInShow = true }
            case ("function", _): isInTableFunction = true
            case ("function_name", .string(let name)):
                // A function's name precedes its arguments.
                if isInTableFunction {
                    tableFunctions.append(name.lowercased())
                } else {
                    functions.insert(name.lowercased())
                }
                isInTableFunction = false
            case ("table_name", .string(let name)) where !isInShow: tables.append(name)
            case ("schema_name", .string(let name)): schemas.insert(name.lowercased())
            case ("query", _) where isInShow:
                isInShow = false
                if value == .null { showsCatalog = true }
            default: break
            }
        }
    }

    /// Parses a query; nil for a statement of another kind.
    ///
    /// - Throws: DuckDB's syntax error.
    static func parse(_ sql: String, in database: SQLDatabase) throws(FlightError) -> SQLSyntaxTree?
    {
        let json = try database.serializedSyntax(of: sql)
        if json.utf8.starts(with: #"{"error":false"#.utf8) { return SQLSyntaxTree(json: json) }
        let failure = try? JSONValue(parsing: ByteBuffer(string: json), subject: "the syntax tree")
        // The parser's own message also shows the place.
        if failure?["error_type"]?.stringValue != "not implemented" {
            try SQLStatement.checkSyntax(sql, on: database.connect())
        }
        return nil
    }

    /// The string literals that are the first arguments of calls of a table function.
    func stringArguments(of function: String) -> [String] {
        var found: [String] = []
        root?.forEachObject { node in
            guard node["type"]?.stringValue == "TABLE_FUNCTION", let call = node["function"],
                call["function_name"]?.stringValue?.lowercased() == function
            else { return }
            // DuckDB 1.5 and 2.0 name the arguments differently.
            let argument =
                call["children"]?.arrayValue?.first
                ?? call["arguments"]?.arrayValue?.first?["expression"]
            if let argument, case .text(let text)? = SQLConstant(literal: argument) {
                found.append(text)
            }
        }
        return found
    }
}

extension JSONValue {
    /// Visits this value and all below it that are objects.
    func forEachObject(
        skippingInside skips: (JSONValue) -> Bool = { _ in false }, _ body: (JSONValue) -> Void
    ) {
        switch self {
        case .array(let items):
            for item in items { item.forEachObject(skippingInside: skips, body) }
        case .object(let members):
            body(self)
            guard !skips(self) else { return }
            for member in members { member.value.forEachObject(skippingInside: skips, body) }
        default: break
        }
    }
}

/// Lists the members of all objects in JSON without white space, in the order of the text. It doesn't recurse, so a tree may
/// have any depth.
private enum JSONMemberScanner {
    /// Values other than strings and null are passed as an empty object.
    static func scan(_ json: String, _ body: (_ key: String, _ value: JSONValue) -> Void) {
        Array(json.utf8).withUnsafeBytes { bytes in
            var tokens = JSONTokens(bytes)
            while tokens.byte != nil {
                guard let key = takeString(&tokens) else {
                    tokens.position += 1
                    continue
                }
                guard tokens.take(":") else { continue }
                let text = takeString(&tokens).map(JSONValue.string)
                body(key, text ?? (tokens.take(word: "null") ? .null : .object([])))
            }
        }
    }

    private static func takeString(_ tokens: inout JSONTokens) -> String? {
        guard tokens.byte == UInt8(ascii: "\""), let range = try? tokens.takeString() else {
            return nil
        }
        let content = UnsafeRawBufferPointer(rebasing: tokens.bytes[range])
        guard content.contains(UInt8(ascii: "\\")) else {
            return String(decoding: content, as: UTF8.self)
        }
        return String(decoding: JSONText.unescaped(content) ?? [], as: UTF8.self)
    }
}
