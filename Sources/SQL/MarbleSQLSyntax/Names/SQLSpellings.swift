/// Restores the names that a client has written in the names of result columns, which DuckDB derives from their expressions.
package struct SQLSpellings: Sendable {
    /// What the client has written, by what DuckDB prints.
    private var written: [String: String] = [:]

    package init() {}

    package var isEmpty: Bool { written.isEmpty }

    mutating func add(table stored: String, alias: String?, writtenAs parts: [String]) {
        let suffix: String = alias.map { " AS \(Self.printed([$0]))" } ?? ""
        written[stored.sqlName + suffix] = Self.printed(parts)
    }

    mutating func add(qualifier alias: String, writtenAs parts: [String]) {
        written[alias.sqlName + "."] = Self.printed(parts) + "."
    }

    /// - Parameter expression: as DuckDB prints it, with a double quote.
    mutating func add(expression: String, writtenAs text: String) { written[expression] = text }

    package mutating func formUnion(_ other: SQLSpellings) {
        written.merge(other.written) { own, _ in own }
    }

    package func restored(_ name: String) -> String {
        guard name.utf8.contains(UInt8(ascii: "\"")) else { return name }
        // A text may begin with a shorter one.
        return written.sorted { $0.key > $1.key }.reduce(name) {
            $0.replacing($1.key, with: $1.value)
        }
    }

    private static func printed(_ parts: [String]) -> String {
        parts.map { part in
            let isPlain: Bool =
                part.first?.isNumber == false
                && part.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") }
            return isPlain ? part : part.sqlName
        }.joined(separator: ".")
    }
}
