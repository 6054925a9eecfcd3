internal import MarbleQuery

// These work on UTF-8 bytes, as DuckDB does. `String`'s own methods compare by canonical equivalence, and don't find a quote
// that is followed by a combining mark.
extension String {
    /// The string as a quoted identifier.
    package var sqlName: String { quoted(with: UInt8(ascii: "\"")) }

    /// The name that a quoted or unquoted identifier stands for.
    package var unquotedName: String {
        utf8.first == UInt8(ascii: "\"") ? String(unquoting: Array(utf8)[...]) : self
    }

    /// The string as a string literal.
    package var sqlText: String { quoted(with: UInt8(ascii: "'")) }

    /// Equal for two identifiers exactly if DuckDB treats them as one: it ignores the case of ASCII letters only.
    package var sqlKey: [UInt8] {
        utf8.map { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) ? $0 | 0x20 : $0 }
    }
}

extension [String] {
    /// The strings as quoted identifiers, separated by commas.
    package var sqlList: String { map(\.sqlName).joined(separator: ", ") }
}
