internal import MarblePostgresValues

/// Reads, edits and builds JSON. Paths and sets of keys arrive as JSON arrays, and other lists with a `separator`.
enum JSONFunctions {
    static let all: [DialectFunction] = extractions + inspections + edits + constructions

    /// No JSON text contains this byte.
    private static let separator: UInt8 = 1

    /// Each one exists for `json` and `jsonb`, and with the suffix `_text`.
    private static let extractions: [DialectFunction] = [false, true].flatMap { isBinary in
        extraction("member", .text, isBinary: isBinary) { try $0.member($1.bytes(1)) }
            + extraction("path", .text, isBinary: isBinary) { try $0.value(at: $1.span(1)) }
            + extraction("item", .integer, isBinary: isBinary) { value, arguments in
                let index = Int(arguments.integer(1))
                // PostgreSQL treats a scalar of `jsonb` as its own only item.
                return isBinary && value.isScalar && (-1...0).contains(index)
                    ? value : value.item(index)
            }
    }

    private static let inspections: [DialectFunction] = [
        DialectFunction("json_text", [.text], .text) {
            try write(asText: $0.span(0), isBinary: false, to: &$1)
        },
        DialectFunction("json_typeof", [.text], .text) { arguments, text in
            text.write(string: arguments.span(0).kind.rawValue)
            return .text
        },
        DialectFunction("json_length", [.text], .integer) { arguments, _ in
            .integer(Int64(try arguments.span(0, of: .array, to: "get array length of").count))
        },
        DialectFunction("json_items", [.text], .text) { arguments, text in
            for (_, item) in try arguments.span(0, of: .array, to: "extract elements from").parts {
                text.write(binary: separator)
                text.write(item.bytes)
            }
            return .text
        },
        // Each member becomes an array of its key and value.
        DialectFunction("json_members", [.text], .text) { arguments, text in
            for (key, value) in try arguments.span(0, of: .object, to: "extract keys from").parts {
                text.write("\u{1}[")
                text.write(key.bytes)
                text.write(",")
                text.write(value.bytes)
                text.write("]")
            }
            return .text
        },
        DialectFunction("jsonb_number", [.text], .text) { arguments, text in
            try arguments.span(0, of: .number, to: "cast").writeNormalized(to: &text)
            return .text
        },
        DialectFunction("jsonb_boolean", [.text], .boolean) { arguments, _ in
            .boolean(
                try arguments.span(0, of: .boolean, to: "cast").bytes.first == UInt8(ascii: "t"))
        },
        DialectFunction("jsonb_key", [.text], .text) { arguments, text in
            try arguments.value(0).writeKey(to: &text)
            return .text
        },
        DialectFunction("jsonb_contains", [.text, .text], .boolean) { arguments, _ in
            .boolean(try JSONContainment.holds(arguments.span(0), arguments.span(1)))
        },
        DialectFunction("jsonb_has", [.text, .text], .boolean) { arguments, _ in
            .boolean(try arguments.span(0).has(arguments.bytes(1)))
        },
        // The last argument is whether all keys must exist, instead of any.
        DialectFunction("jsonb_has_keys", [.text, .text, .boolean], .boolean) { arguments, _ in
            let (value, needsAll): (JSONValue, Bool) = (
                try arguments.value(0), arguments.boolean(2)
            )
            let own: Set<JSONString> =
                if case .object(let members) = value { Set(members.lazy.map(\.key)) } else {
                    value.strings
                }
            let keys: Set<JSONString> = try arguments.value(1).strings
            return .boolean(needsAll ? keys.isSubset(of: own) : !keys.isDisjoint(with: own))
        },
    ]

    private static let edits: [DialectFunction] = [
        edit("jsonb", [.text]) { try $0.value(0) },
        edit("jsonb_pretty", [.text], style: .pretty) { try $0.value(0) },
        edit("jsonb_strip_nulls", [.text]) { try $0.value(0).withoutNulls },
        edit("json_strip_nulls", [.text], style: .compact) {
            try JSONValue($0.bytes(0), sortsKeys: false).withoutNulls
        },
        edit("jsonb_concat", [.text, .text]) { try $0.value(0).appending($0.value(1)) },
        edit("jsonb_delete_keys", [.text, .text]) { try $0.value(0).removing($0.value(1).strings) },
        edit("jsonb_delete_item", [.text, .integer]) {
            try $0.value(0).removing(at: Int($0.integer(1)))
        },
        edit("jsonb_delete_path", [.text, .text]) {
            try $0.value(0).applying(.delete, at: $0.value(1))
        },
        edit("jsonb_set", [.text, .text, .text, .boolean]) {
            try $0.value(0).applying(.set($0.value(2), creates: $0.boolean(3)), at: $0.value(1))
        },
        edit("jsonb_insert", [.text, .text, .text, .boolean]) {
            try $0.value(0).applying(.insert($0.value(2), isAfter: $0.boolean(3)), at: $0.value(1))
        },
    ]

    private static let constructions: [DialectFunction] = [
        DialectFunction("json", [.text], .text) { arguments, text in
            _ = try JSONValue(arguments.bytes(0), sortsKeys: false)
            text.write(arguments.bytes(0))
            return .text
        },
        DialectFunction("json_string", [.text], .text) { arguments, text in
            JSONString(plain: arguments.bytes(0)).write(to: &text)
            return .text
        },
        // It receives the JSON of keys and values in turn, and returns the text between an object's braces.
        DialectFunction("json_pairs", [.text], .text) { arguments, text in
            let parts = arguments.bytes(0).split(separator: separator)
            guard parts.count.isMultiple(of: 2) else {
                throw FunctionError("argument list must have even number of elements")
            }
            for index in stride(from: 0, to: parts.count, by: 2) {
                let key = JSONSpan(.init(rebasing: parts[index]))
                guard key.isScalar, key.kind != .null else {
                    throw FunctionError("the key of a JSON object must be a scalar, and not null")
                }
                if index > 0 { text.write(", ") }
                if key.kind == .string {
                    text.write(key.bytes)
                } else {
                    JSONString(plain: key.bytes).write(to: &text)
                }
                text.write(" : ")
                text.write(UnsafeRawBufferPointer(rebasing: parts[index + 1]))
            }
            return .text
        },
        // It receives the JSON of items and the text between two of them, and omits repetitions.
        DialectFunction("json_distinct", [.text, .text], .text) { arguments, text in
            guard arguments.bytes(1).count <= 8 else {
                throw FunctionError("the delimiter is too long")
            }
            var seen: Set<JSONString> = []
            for part in arguments.bytes(0).split(separator: separator) {
                let item = UnsafeRawBufferPointer(rebasing: part)
                guard seen.insert(JSONString(plain: item)).inserted else { continue }
                if seen.count > 1 { text.write(arguments.bytes(1)) }
                text.write(item)
            }
            return .text
        },
        // It receives DuckDB's text of a date or timestamp, and returns a string in ISO 8601.
        DialectFunction("json_moment", [.text], .text) { arguments, text in
            let words = arguments.bytes(0).split(separator: 0x20, maxSplits: 2)
            let isBC: Bool = words.count > 1 && words[1].first == UInt8(ascii: "(")
            text.write("\"")
            if let date = words.first { text.write(UnsafeRawBufferPointer(rebasing: date)) }
            if words.count > (isBC ? 2 : 1), let time = words.last {
                text.write("T")
                text.write(UnsafeRawBufferPointer(rebasing: time))
                if time.suffix(3).contains(where: { $0 == 0x2B || $0 == 0x2D }) {
                    text.write(":00")
                }
            }
            text.write(isBC ? " BC\"" : "\"")
            return .text
        },
    ]

    @inline(__always)
    private static func extraction(
        _ name: String, _ selector: DialectFunction.Kind, isBinary: Bool,
        find: @escaping @Sendable (JSONSpan, DialectFunction.Arguments) throws -> JSONSpan?
    ) -> [DialectFunction] {
        let name: String = (isBinary ? "jsonb_" : "json_") + name
        return [
            DialectFunction(name, [.text, selector], .text) { arguments, text in
                guard let value = try find(arguments.span(0), arguments) else { return .null }
                if isBinary {
                    try value.writeNormalized(to: &text)
                } else {
                    text.write(value.bytes)
                }
                return .text
            },
            DialectFunction(name + "_text", [.text, selector], .text) { arguments, text in
                guard let value = try find(arguments.span(0), arguments) else { return .null }
                return try write(asText: value, isBinary: isBinary, to: &text)
            },
        ]
    }

    private static func write(asText value: JSONSpan, isBinary: Bool, to text: inout ValueWriter)
        throws
        -> DialectFunction.Result
    {
        switch value.kind {
        case .null: return .null
        case .string: try value.withString { text.write($0) }
        case _ where isBinary: try value.writeNormalized(to: &text)
        default: text.write(value.bytes)
        }
        return .text
    }

    private static func edit(
        _ name: String, _ parameters: [DialectFunction.Kind], style: JSONValue.Style = .normal,
        result: @escaping @Sendable (DialectFunction.Arguments) throws -> JSONValue
    ) -> DialectFunction {
        DialectFunction(name, parameters, .text) { arguments, text in
            try result(arguments).write(to: &text, style: style)
            return .text
        }
    }
}

extension DialectFunction.Arguments {
    fileprivate func value(_ index: Int) throws -> JSONValue { try JSONValue(bytes(index)) }
    fileprivate func span(_ index: Int) -> JSONSpan { JSONSpan(bytes(index)) }

    fileprivate func span(_ index: Int, of kind: JSONSpan.Kind, to action: String) throws
        -> JSONSpan
    {
        let value: JSONSpan = span(index)
        guard value.kind == kind else {
            throw FunctionError(
                "cannot \(action) a JSON \(value.kind.rawValue); it must be of type \(kind.rawValue)"
            )
        }
        return value
    }
}
