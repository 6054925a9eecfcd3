internal import MarblePostgresValues

/// Converts regular expressions for DuckDB's faster RE2, and runs those for which RE2 would return another result.
///
/// The first two parameters are the pattern and its flags. A list is returned as JSON.
enum RegexFunctions {
    private typealias Arguments = DialectFunction.Arguments

    static let all: [DialectFunction] = [
        // The third argument is the purpose. The result is null unless RE2 is equivalent for it.
        function("re2", [.text], .text) { matcher, arguments, text in
            let (pattern, purpose): (RegexParser, String) = (matcher.pattern, arguments.string(2))
            guard let re2 = pattern.re2,
                purpose == "test" || pattern.root.isPlain && !pattern.root.mayBeEmpty,
                purpose != "extract" || pattern.groupCount <= 1 && !pattern.root.hasEmptyGroup,
                purpose != "split" || !pattern.root.hasConstraint
            else { return .null }
            text.write(string: purpose == "extract" && pattern.groupCount == 0 ? "(\(re2))" : re2)
            return .text
        },
        function("re2_replacement", [.text], .text, allowsGlobal: true) {
            matcher, arguments, text in
            try text.write(replacement: arguments.bytes(2), backslash: #"\\"#) { number, text in
                if number <= matcher.pattern.groupCount { text.write(string: "\\\(number)") }
            }
            return .text
        },
        // These take the text, the start, and the number of the match.
        function("count", [.text, .integer, .integer], .integer) { matcher, arguments, _ in
            .integer(Int64(try matches(&matcher, arguments).count))
        },
        function("replace", [.text, .integer, .integer, .text], .text, allowsGlobal: true) {
            matcher, arguments, text in
            var position: Int = 0
            for match in try matches(&matcher, arguments).dropFirst(
                max(Int(arguments.integer(4)), 1) - 1)
            {
                text.write(scalars: matcher.text[position..<match.lowerBound])
                var groups: [Range<Int>?] = []
                try text.write(replacement: arguments.bytes(5), backslash: #"\"#) { number, text in
                    if groups.isEmpty { groups = try matcher.groups(of: match) }
                    if number < groups.count, let group = groups[number] {
                        text.write(scalars: matcher.text[group])
                    }
                }
                position = match.upperBound
            }
            text.write(scalars: matcher.text[position...])
            return .text
        },
        function("substring", [.text, .integer, .integer, .integer], .text) {
            matcher, arguments, text in
            guard let group = try group(&matcher, arguments) else { return .null }
            text.write(scalars: matcher.text[group])
            return .text
        },
        function("position", [.text, .integer, .integer, .integer, .integer], .integer) {
            matcher, arguments, _ in
            let isEnd: Bool = try number(arguments, 6, "endoption", in: 0...1) == 1
            return .integer(
                try group(&matcher, arguments).map {
                    Int64(isEnd ? $0.upperBound : $0.lowerBound) + 1
                } ?? 0)
        },
        function("matches", [.text], .text, allowsGlobal: true) { matcher, arguments, text in
            let matches: [Range<Int>] = try matcher.matches(
                in: arguments.bytes(2), limit: matcher.pattern.isGlobal ? .max : 1)
            try text.write(list: matches) { match, text in
                let groups: [Range<Int>?] = try matcher.groups(of: match)
                try text.write(parts: groups.suffix(max(groups.count - 1, 1)), of: matcher.text)
            }
            return .text
        },
        function("split", [.text], .text) { matcher, arguments, text in
            var (parts, position): ([Range<Int>?], Int) = ([], 0)
            // An empty match separates nothing at either end, or directly after another match.
            for match in try matcher.matches(in: arguments.bytes(2))
            where match.lowerBound < matcher.text.count && match.upperBound > position {
                parts.append(position..<match.lowerBound)
                position = match.upperBound
            }
            try text.write(parts: parts + [position..<matcher.text.count], of: matcher.text)
            return .text
        },
        DialectFunction("regex_of_similar", [.text, .text], .text) { arguments, text in
            text.write(
                string: try regex(
                    ofSimilar: arguments.string(0), escape: arguments.string(1).unicodeScalars))
            return .text
        },
    ]

    /// Creates a function that compiles its pattern only when that changes.
    private static func function(
        _ name: String, _ parameters: [DialectFunction.Kind], _ result: DialectFunction.Kind,
        allowsGlobal: Bool = false,
        body:
            @escaping @Sendable (inout RegexMatcher, Arguments, inout ValueWriter) throws ->
            DialectFunction.Result
    ) -> DialectFunction {
        DialectFunction(
            "regex_" + name, [.text, .text] + parameters, result,
            makeBody: {
                var (pattern, flags, cached): ([UInt8], [UInt8], RegexMatcher?) = ([], [], nil)
                return { arguments, text in
                    if !pattern.elementsEqual(arguments.bytes(0))
                        || !flags.elementsEqual(arguments.bytes(1))
                    {
                        (pattern, flags, cached) = (
                            Array(arguments.bytes(0)), Array(arguments.bytes(1)), nil
                        )
                    }
                    var matcher: RegexMatcher =
                        try cached.take()
                        ?? RegexMatcher(
                            RegexParser(arguments.string(0), flags: arguments.string(1)))
                    defer { cached = matcher }
                    guard allowsGlobal || !matcher.pattern.isGlobal else {
                        throw FunctionError(
                            "only regexp_replace and regexp_matches support the flag g")
                    }
                    return try body(&matcher, arguments, &text)
                }
            })
    }

    private static func number(
        _ arguments: Arguments, _ index: Int, _ name: String, in range: ClosedRange<Int64>
    ) throws -> Int {
        let value: Int64 = arguments.integer(index)
        guard range.contains(value) else {
            throw FunctionError("invalid value for parameter \"\(name)\": \(value)")
        }
        return Int(value)
    }

    /// Returns the matches up to the requested one, or all of them for the number 0.
    private static func matches(_ matcher: inout RegexMatcher, _ arguments: Arguments) throws
        -> [Range<Int>]
    {
        let limit: Int = try number(arguments, 4, "n", in: 0...(.max))
        return try matcher.matches(
            in: arguments.bytes(2), from: number(arguments, 3, "start", in: 1...(.max)) - 1,
            limit: limit == 0 ? .max : limit)
    }

    /// Without any groups, the first group is the whole match.
    private static func group(_ matcher: inout RegexMatcher, _ arguments: Arguments) throws
        -> Range<Int>?
    {
        let count: Int = try number(arguments, 4, "n", in: 1...(.max))
        let group: Int = try number(arguments, 5, "subexpr", in: 0...(.max))
        guard let match = try matches(&matcher, arguments).dropFirst(count - 1).first,
            group <= max(matcher.pattern.groupCount, 1)
        else { return nil }
        return group == 0 || matcher.pattern.groupCount == 0
            ? match : try matcher.groups(of: match)[group]
    }

    /// Converts a pattern of `SIMILAR TO`.
    private static func regex(ofSimilar pattern: String, escape: String.UnicodeScalarView) throws
        -> String
    {
        guard escape.count <= 1 else {
            throw FunctionError("invalid escape string: it must be empty or one character")
        }
        let spellings: [Unicode.Scalar: String] = [
            "%": ".*", "_": ".", "(": "(?:", ".": #"\."#, "^": #"\^"#, "$": #"\$"#,
        ]
        var (rest, regex): (Substring.UnicodeScalarView, String) = (pattern[...].unicodeScalars, "")
        var depth: Int = 0
        while let scalar = rest.popFirst() {
            if scalar == escape.first {
                guard let next = rest.popFirst() else { break }
                guard next != "\"" || depth > 0 else {
                    throw FunctionError(
                        "SIMILAR TO does not support the markers of a substring; use a regular expression"
                    )
                }
                regex += "\\\(next)"
            } else if scalar == "\\" {
                regex += #"\\"#
            } else {
                regex += (depth == 0 ? spellings[scalar] : nil) ?? String(scalar)
                if scalar == "[", depth == 0 || rest.first == ":" { depth += 1 }
                if scalar == "]", depth > 0, !regex.hasSuffix("[]"), !regex.hasSuffix("[^]") {
                    depth -= 1
                }
            }
        }
        return "^(?:\(regex))$"
    }
}

extension ValueWriter {
    /// Writes the replacement of `regexp_replace`, in which `\&` is the group 0.
    fileprivate mutating func write(
        replacement: UnsafeRawBufferPointer, backslash: StaticString,
        group: (Int, inout ValueWriter) throws -> Void
    ) throws {
        var rest: Slice<UnsafeRawBufferPointer> = replacement[...]
        while let byte = rest.popFirst() {
            if byte != 0x5C {
                write(binary: byte)
            } else if let next = rest.first, next == 0x26 || next &- 0x31 < 9 {
                rest.removeFirst()
                try group(next == 0x26 ? 0 : Int(next - 0x30), &self)
            } else {
                if rest.first == 0x5C { rest.removeFirst() }
                write(backslash)
            }
            try checkLength()
        }
    }

    fileprivate mutating func write(parts: [Range<Int>?], of text: [Unicode.Scalar]) throws {
        try write(list: parts) { part, output in output.write(item: part.map { text[$0] }) }
    }
}
