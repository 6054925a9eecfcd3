/// Which fields belong together where one type's values become another's.
extension ArrowField {
    /// For each wanted field the position of the one that its values come from, nil where there is none: by place
    /// if all names are the same, else by name.
    static func positions(of wanted: [ArrowField], in fields: [ArrowField]) -> [Int?] {
        let names = fields.map(\.name.exact)
        let wantedNames = wanted.map(\.name.exact)
        if names == wantedNames { return Array(names.indices) }
        return wantedNames.map { names.firstIndex(of: $0) }
    }

    /// The first field, this one or one in it, that has another extension type than its counterpart, with
    /// that; nil if there is none.
    ///
    /// Values of two extension types mean different things, though they may be stored alike. Plain storage
    /// goes with every extension type: only the user knows what it means.
    package func extensionMismatch(
        with other: ArrowField
    ) -> (field: ArrowField, other: ArrowField)? {
        guard agreesInExtension(with: other) else { return (self, other) }
        for (field, counterpart) in type.fieldPairs(with: other.type) {
            if let mismatch = field.extensionMismatch(with: counterpart) { return mismatch }
        }
        return nil
    }

    private func agreesInExtension(with other: ArrowField) -> Bool {
        guard let name = extensionName, let otherName = other.extensionName else { return true }
        return name.exact == otherName.exact && extensionParameters == other.extensionParameters
    }

    /// The metadata's bytes. Most extension types have JSON there: some tools write spaces between its parts, and
    /// some an empty object where others write nothing.
    private var extensionParameters: [UInt8] {
        let text = Array((extensionMetadata ?? "").utf8)
        guard text.first == UInt8(ascii: "{") else { return text }
        var parameters: [UInt8] = []
        text.withUnsafeBytes { bytes in
            var tokens = JSONTokens(bytes)
            while let byte = tokens.byte {
                let start: Int = tokens.position
                if byte == UInt8(ascii: "\"") {
                    _ = try? tokens.takeString()
                } else {
                    tokens.position += 1
                }
                parameters += bytes[start..<min(tokens.position, bytes.count)]
                tokens.skipBlanks()
            }
        }
        return parameters == Array("{}".utf8) ? [] : parameters
    }
}

extension ArrowType {
    /// The fields of both types that belong together. Dictionaries and runs stand for their values.
    fileprivate func fieldPairs(with other: ArrowType) -> [(ArrowField, ArrowField)] {
        switch (self, other) {
        case (.dictionary(_, let value, _), _): return value.fieldPairs(with: other)
        case (_, .dictionary(_, let value, _)): return fieldPairs(with: value)
        case (.runEndEncoded(_, let values), .runEndEncoded(_, let others)):
            return [(values, others)]
        case (.runEndEncoded(_, let values), _): return values.type.fieldPairs(with: other)
        case (_, .runEndEncoded(_, let values)): return fieldPairs(with: values.type)
        case (.map(let entries, _), .map(let others, _)):
            return Array(zip(entries.type.children, others.type.children))
        case (.union(let union), .union(let other)): return Array(zip(union.fields, other.fields))
        case (.struct(let fields), .struct(let wanted)):
            return zip(ArrowField.positions(of: wanted, in: fields), wanted).compactMap {
                position, field in position.map { (fields[$0], field) }
            }
        default:
            guard let item = itemField, let wanted = other.itemField else { return [] }
            return [(item, wanted)]
        }
    }
}
