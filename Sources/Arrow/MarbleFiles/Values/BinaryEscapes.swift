internal import MarbleArrow

/// Binary values as text: printable ASCII, and `\xFF` for any other byte, as DuckDB writes them.
enum BinaryEscapes {
    static func append(_ value: Bytes, to text: inout [UInt8]) {
        // One escape before hexadecimal digits would be read as PostgreSQL's format.
        let escapesAll = value.dropFirst().allSatisfy { digit($0) != nil } && !isPlain(value.first)
        for byte in value {
            if isPlain(byte), !escapesAll {
                text.append(byte)
            } else {
                text += [0x5C, 0x78, digits[Int(byte >> 4)], digits[Int(byte & 15)]]
            }
        }
    }

    /// Also accepts PostgreSQL's `\x00ff`, and a UUID for 16 bytes.
    static func bytes(_ text: Bytes, width: Int?) -> [UInt8]? {
        if width == 16, text.count != 16, let uuid = BinaryText.uuid(text.string) { return uuid }
        let isHexadecimal = text.starts(with: "\\x".utf8) && !text.dropFirst().contains(0x5C)
        let whole = isHexadecimal ? BinaryText.bytes(hexadecimal: text.string.dropFirst(2)) : nil
        guard let value = whole ?? unescaped(text), width ?? value.count == value.count else {
            return nil
        }
        return value
    }

    private static func unescaped(_ text: Bytes) -> [UInt8]? {
        var (value, position) = ([UInt8](), 0)
        while position < text.count {
            guard text[position] == 0x5C else {
                value.append(text[position])
                position += 1
                continue
            }
            guard position + 3 < text.count, text[position + 1] == 0x78,
                let high = digit(text[position + 2]), let low = digit(text[position + 3])
            else { return nil }
            value.append(high << 4 | low)
            position += 4
        }
        return value
    }

    private static let digits = Array("0123456789ABCDEF".utf8)

    private static func digit(_ byte: UInt8) -> UInt8? {
        byte.isDigit
            ? byte - 0x30 : (0x61...0x66).contains(byte | 0x20) ? (byte | 0x20) - 0x57 : nil
    }

    private static func isPlain(_ byte: UInt8?) -> Bool {
        guard let byte else { return true }
        return (0x20...0x7E).contains(byte) && byte != 0x5C && byte != 0x22 && byte != 0x27
    }
}
