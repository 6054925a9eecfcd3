/// A table's name as a person would write it in SQL: in any case, and optionally quoted or qualified.
///
/// Tickets, descriptors and actions need the stored name instead, which has one exact spelling and no `main.`.
package struct SQLTableName: Sendable {
    /// The stored name that SQL looks up. SQL also finds a table whose name differs from it only in case.
    package let stored: String
    /// The stored name for a table that doesn't exist yet. Only an explicit schema changes the text, because names such as
    /// `memory.usage` are valid stored names.
    package let storedIfNew: String
    private let text: String

    /// Any text is accepted. One that is no SQL name stands for itself.
    package init(_ text: String) {
        self.text = text
        let parts = Self.parts(of: text)
        let qualifiers: [String] = parts.dropLast().map { $0.lowercased() }
        let name = parts[parts.count - 1]
        if parts.contains("") {
            (stored, storedIfNew) = (text, text)
        } else if qualifiers == ["main"] || qualifiers == ["memory", "main"] {
            (stored, storedIfNew) = (name, name)
        } else if qualifiers == ["memory"] || qualifiers == ["temp"]
            || qualifiers == ["temp", "main"]
        {
            (stored, storedIfNew) = (name, text)
        } else if qualifiers.count == 2, qualifiers[0] == "memory" {
            let qualified = "\(parts[1]).\(name)"
            (stored, storedIfNew) = (qualified, qualified)
        } else {
            (stored, storedIfNew) = (parts.joined(separator: "."), text)
        }
    }

    /// The stored names that this name can mean. There are several only if they differ in case, and none is exact.
    package func matches(among names: [String]) -> [String] {
        if let exact = names.first(where: { $0.utf8.elementsEqual(stored.utf8) }) { return [exact] }
        let wanted: Set<String> = [stored.lowercased(), text.lowercased()]
        return names.filter { wanted.contains($0.lowercased()) }
    }

    /// The identifiers between the dots, without their quotes. There is at least one.
    private static func parts(of text: String) -> [String] {
        let quote = UInt8(ascii: "\"")
        var parts: [[UInt8]] = [[]]
        var isQuoted = false
        for byte in text.utf8 {
            if byte == quote { isQuoted.toggle() }
            if byte == UInt8(ascii: "."), !isQuoted {
                parts.append([])
            } else {
                parts[parts.count - 1].append(byte)
            }
        }
        return parts.map { (part: [UInt8]) -> String in
            guard part.count >= 2, part.first == quote, part.last == quote else {
                return String(decoding: part, as: UTF8.self)
            }
            return String(decoding: part.dropFirst().dropLast(), as: UTF8.self)
                .replacing("\"\"", with: "\"")
        }
    }
}
