internal import MarblePostgresValues

/// The functions for strings and the texts of arrays. A `bytea` is passed in hexadecimal.
enum TextFunctions {
    static let all: [DialectFunction] =
        RegexFunctions.all + [
            conversion("initcap") { bytes, text in
                var isInWord: Bool = false
                for scalar in String(decoding: bytes, as: UTF8.self).unicodeScalars {
                    guard scalar.isASCII || !scalar.properties.isAlphabetic else {
                        throw FunctionError(
                            "initcap supports only ASCII's letters, because PostgreSQL's result for others depends on its locale; use upper and lower"
                        )
                    }
                    text.write(
                        scalars: CollectionOfOne(isInWord ? scalar.lowercase : scalar.uppercase))
                    isInWord =
                        scalar.properties.isAlphabetic || ("0"..."9").contains(scalar)
                }
            },
            conversion("upper") { bytes, text in
                text.write(
                    scalars: String(decoding: bytes, as: UTF8.self).unicodeScalars.lazy.map(
                        \.uppercase))
            },
            conversion("reverse") { bytes, text in
                text.write(
                    scalars: String(decoding: bytes, as: UTF8.self).unicodeScalars.reversed())
            },
            conversion("quote_ident") { bytes, text in
                Quoting.name(Array(bytes)).withUnsafeBytes { text.write($0) }
            },
            conversion("quote_literal") { bytes, text in
                Quoting.literal(Array(bytes)).withUnsafeBytes { text.write($0) }
            },
            // The values are passed as the text of an array.
            DialectFunction("format", [.text, .text], .text) { arguments, text in
                try Quoting.format(
                    arguments.bytes(0), values: items(ofArray: arguments.bytes(1)), to: &text)
                return .text
            },
            conversion("array_item") { bytes, text in
                guard ArrayValue.needsQuotes(bytes) else { return text.write(bytes) }
                text.write("\"")
                for byte in bytes {
                    if byte == 0x22 || byte == 0x5C { text.write("\\") }
                    text.write(binary: byte)
                }
                text.write("\"")
            },
            conversion("array_items") { bytes, text in
                try text.write(list: items(ofArray: bytes)) { item, text in
                    text.write(
                        item: item.map { String(decoding: $0, as: UTF8.self).unicodeScalars })
                }
            },
            conversion("bytea_input") { bytes, text in
                var reader = ValueReader(bytes)
                var decoded = ValueWriter()
                do { try reader.bytea(into: &decoded) } catch {
                    throw FunctionError("invalid input syntax for type bytea")
                }
                decoded.withBytes { text.write(hexadecimal: $0) }
            },
            // This converts the other text format of a `bytea`, which begins with `\x`.
            conversion("bytea_escaped") { bytes, text in
                var reader = ValueReader(bytes)
                var decoded = ValueWriter()
                try reader.bytea(into: &decoded)
                decoded.withBytes { bytes in
                    for byte in bytes {
                        let isOctal: Bool = byte == 0 || byte >= 0x80
                        if isOctal || byte == 0x5C { text.write("\\") }
                        if isOctal {
                            text.write(string: byte == 0 ? "000" : String(byte, radix: 8))
                        } else {
                            text.write(binary: byte)
                        }
                    }
                }
            },
        ]

    private static func conversion(
        _ name: String,
        body: @escaping @Sendable (UnsafeRawBufferPointer, inout ValueWriter) throws -> Void
    ) -> DialectFunction {
        DialectFunction(name, [.text], .text) { arguments, text in
            try body(arguments.bytes(0), &text)
            return .text
        }
    }

    private static func items(ofArray bytes: UnsafeRawBufferPointer) throws -> [[UInt8]?] {
        guard case .list(let items)? = try? ArrayValue(bytes, format: .text, of: 0) else {
            throw FunctionError("malformed array literal")
        }
        return try items.map {
            switch $0 {
            case .null: nil
            case .element(let bytes): bytes
            case .list:
                throw FunctionError("a cast from text supports only arrays of one dimension")
            }
        }
    }
}
