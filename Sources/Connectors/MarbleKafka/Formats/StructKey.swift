internal import MarbleArrow
internal import MarbleFiles

/// A key as Kafka Connect's StringConverter writes it, such as `Struct{shop=a,id=1}`. The format has no escapes.
enum StructKey {
    private static let opening: String.UTF8View = "Struct{".utf8

    /// A JSON object of strings; nil for another format, and if the key lacks one of `columns`.
    static func object(_ key: Bytes, columns: [String]) throws -> RowText? {
        guard key.starts(with: opening), key.last == UInt8(ascii: "}") else { return nil }
        var fields: [(name: String, value: Range<Int>)] = []
        for part in key.dropFirst(opening.count).dropLast()
            .split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
        {
            if let sign = part.firstIndex(of: UInt8(ascii: "=")) {
                fields.append(
                    (String(decoding: part[..<sign], as: UTF8.self), sign + 1..<part.endIndex))
            } else {
                guard let last = fields.popLast() else { return nil }
                fields.append((last.name, last.value.lowerBound..<part.endIndex))
            }
        }
        let names = Set(fields.map { $0.name.lowercased() })
        guard columns.allSatisfy({ names.contains($0.lowercased()) }) else { return nil }
        guard columns.isEmpty || fields.count == columns.count else {
            throw FileError(
                "the message key is ambiguous, because it seems to have more fields than the primary key; use a JSON or Avro key.converter"
            )
        }
        var text = RowText()
        text.append(raw: "{")
        for field in fields {
            text.append(name: field.name)
            try text.append(string: Bytes(rebasing: key[field.value]))
        }
        text.append(raw: "}")
        return text
    }
}
