internal import MarbleArrow
internal import MarblePostgresValues

/// A parsed JSON value. It refers to the bytes of its document.
enum JSONValue {
    typealias Member = (key: JSONString, value: JSONValue)

    /// The layouts of `jsonb`, of `jsonb_pretty`, and of `json_strip_nulls`, which keeps numbers as they are written.
    enum Style { case normal, pretty, compact }

    case null
    case string(JSONString)
    case number(JSONNumber)
    case boolean(Bool)
    case array([JSONValue])
    case object([Member])

    static let depthMax: Int = 256
    static let invalid: FunctionError = FunctionError("invalid input syntax for type json")
    static let tooDeep: FunctionError = FunctionError(
        "JSON can be nested at most \(depthMax) levels deep")
    private static let byteCountMax: Int = 1 << 28

    /// - Parameter sortsKeys: Whether objects become those of a `jsonb`.
    init(_ bytes: UnsafeRawBufferPointer, sortsKeys: Bool = true) throws {
        var tokens = JSONTokens(bytes)
        self = try Self.read(&tokens, sortsKeys: sortsKeys, depth: 0)
        tokens.skipBlanks()
        guard tokens.byte == nil else { throw Self.invalid }
    }

    private static func read(_ tokens: inout JSONTokens, sortsKeys: Bool, depth: Int) throws
        -> JSONValue
    {
        guard depth <= depthMax else { throw tooDeep }
        if tokens.take("[") {
            var items: [JSONValue] = []
            while !tokens.take("]") {
                guard items.isEmpty || tokens.take(",") else { throw invalid }
                items.append(try read(&tokens, sortsKeys: sortsKeys, depth: depth + 1))
            }
            return .array(items)
        }
        if tokens.take("{") {
            var members: [Member] = []
            while !tokens.take("}") {
                guard members.isEmpty || tokens.take(","), let key = try string(&tokens),
                    tokens.take(":")
                else { throw invalid }
                members.append((key, try read(&tokens, sortsKeys: sortsKeys, depth: depth + 1)))
            }
            return .object(sortsKeys ? sorted(members) : members)
        }
        if let string = try string(&tokens) { return .string(string) }
        if tokens.take(word: "null") { return .null }
        if tokens.take(word: "true") { return .boolean(true) }
        if tokens.take(word: "false") { return .boolean(false) }
        let start: Int = tokens.position
        guard tokens.takeNumber() else { throw invalid }
        return .number(JSONNumber(written: .init(rebasing: tokens.bytes[start..<tokens.position])))
    }

    private static func string(_ tokens: inout JSONTokens) throws -> JSONString? {
        tokens.skipBlanks()
        guard tokens.byte == UInt8(ascii: "\"") else { return nil }
        guard let range = try? tokens.takeString(checkingEscapes: true) else { throw invalid }
        return try JSONString(escaped: .init(rebasing: tokens.bytes[range]))
    }

    /// Sorts members by their keys, and keeps the last one of each key.
    static func sorted(_ members: [Member]) -> [Member] {
        if zip(members, members.dropFirst()).allSatisfy({ $0.key < $1.key }) { return members }
        let all: [Member] = members.sorted { $0.key < $1.key }
        return all.indices.compactMap {
            $0 + 1 < all.count && all[$0].key == all[$0 + 1].key ? nil : all[$0]
        }
    }

    func write(to text: inout ValueWriter, style: Style = .normal, depth: Int = 0) throws {
        guard text.count < Self.byteCountMax else {
            throw FunctionError("the text of a JSON value can have at most 256 MiB")
        }
        func separate(_ index: Int, depth: Int) {
            if index > 0 { text.write(style == .normal ? ", " : ",") }
            guard style == .pretty else { return }
            text.write("\n")
            for _ in 0..<depth { text.write("    ") }
        }
        switch self {
        case .null: text.write("null")
        case .string(let string): string.write(to: &text)
        case .number(let number) where style == .compact: text.write(number.written)
        case .number(let number): try number.write(to: &text)
        case .boolean(let isTrue): text.write(isTrue ? "true" : "false")
        case .array(let items):
            text.write("[")
            for (index, item) in items.enumerated() {
                separate(index, depth: depth + 1)
                try item.write(to: &text, style: style, depth: depth + 1)
            }
            separate(0, depth: depth)
            text.write("]")
        case .object(let members):
            text.write("{")
            for (index, member) in members.enumerated() {
                separate(index, depth: depth + 1)
                member.key.write(to: &text)
                text.write(style == .compact ? ":" : ": ")
                try member.value.write(to: &text, style: style, depth: depth + 1)
            }
            separate(0, depth: depth)
            text.write("}")
        }
    }

    /// Writes a string whose byte order and equality are those of `jsonb`.
    func writeKey(to text: inout ValueWriter, isRoot: Bool = true) throws {
        switch self {
        // PostgreSQL orders an empty array before all scalars, unless it is nested.
        case .array(let items) where items.isEmpty && isRoot: text.write("a")
        case .null: text.write("b")
        case .string(let string):
            text.write("c")
            string.writeKey(to: &text)
        case .number(let number):
            text.write("d")
            try number.writeKey(to: &text)
        case .boolean(let isTrue): text.write(isTrue ? "f" : "e")
        case .array(let items):
            text.write("g")
            text.write(digits: UInt64(items.count), width: 10)
            for item in items { try item.writeKey(to: &text, isRoot: false) }
        case .object(let members):
            text.write("h")
            text.write(digits: UInt64(members.count), width: 10)
            for member in members {
                member.key.writeKey(to: &text)
                try member.value.writeKey(to: &text, isRoot: false)
            }
        }
    }
}
