/// Reads and writes the argument of `nextval`, once the search path has been applied to it.
package enum SequenceCall {
    /// The string literal for the parts of a name.
    package static func argument(for parts: [String]) -> String {
        func quoted(_ text: String, by mark: Unicode.Scalar) -> String {
            "\(mark)\(String.UnicodeScalarView(text.unicodeScalars.flatMap { $0 == mark ? [$0, $0] : [$0] }))\(mark)"
        }
        return quoted(parts.map { quoted($0, by: "\"") }.joined(separator: "."), by: "'")
    }

    /// The parts of a name such as `s."t"`; nil if it is malformed.
    package static func parts(of argument: String) -> [String]? {
        var (parts, isQuoted): ([[UInt8]], Bool) = ([[]], false)
        var previous: UInt8?
        for byte in argument.utf8 {
            defer { previous = byte }
            if byte == UInt8(ascii: "\"") {
                isQuoted.toggle()
                if isQuoted, previous == byte { parts[parts.count - 1].append(byte) }
            } else if byte == UInt8(ascii: "."), !isQuoted {
                parts.append([])
            } else {
                parts[parts.count - 1].append(byte)
            }
        }
        return isQuoted || parts.contains([])
            ? nil : parts.map { String(decoding: $0, as: UTF8.self) }
    }

    /// The stored name that an argument stands for.
    package static func storedName(_ argument: String) -> String {
        var parts: [String] = parts(of: argument) ?? [argument]
        for qualifier in ["memory", "main"]
        where parts.count > 1 && parts[0].lowercased() == qualifier { parts.removeFirst() }
        return parts.joined(separator: ".")
    }

    /// The arguments of the calls in a text.
    package static func arguments(in text: String) -> [String] {
        let bytes: [UInt8] = Array(text.utf8)
        guard
            bytes.indices.contains(where: {
                bytes[$0] | 0x20 == UInt8(ascii: "x")
                    && bytes[$0...].lazy.map { $0 | 0x20 }.starts(with: "xtval".utf8)
            })
        else { return [] }
        var lexer: SQLLexer = SQLLexer(bytes, dialect: .statement)
        var (names, before): ([String], (String, String)) = ([], ("", ""))
        while let lexeme = lexer.next(), lexeme.isWellFormed {
            guard lexeme.kind != .comment else { continue }
            if lexeme.kind == .string, before == ("nextval", "(") || before == ("\"nextval\"", "(")
            {
                names.append(String(unquoting: bytes[lexeme.range]))
            }
            before = (before.1, String(decoding: bytes[lexeme.range], as: UTF8.self).lowercased())
        }
        return names
    }
}
