internal import MarbleArrow
internal import MarblePostgresValues

/// The characters of a JSON string. Unless it has escapes, it refers to the bytes of its document.
struct JSONString {
    private let written: UnsafeRawBufferPointer
    private var unescaped: [UInt8]?

    init(plain: UnsafeRawBufferPointer) { written = plain }

    /// Reads the bytes between the quotes.
    @inline(__always)
    init(escaped: UnsafeRawBufferPointer) throws {
        written = escaped
        guard Self.hasEscape(escaped) else { return }
        guard let plain = JSONText.unescaped(escaped) else { throw JSONValue.invalid }
        guard !plain.contains(0) else {
            throw FunctionError("unsupported Unicode escape sequence: text cannot contain \\u0000")
        }
        unescaped = plain
    }

    /// It tests eight bytes at once.
    private static func hasEscape(_ bytes: UnsafeRawBufferPointer) -> Bool {
        let ones: UInt64 = 0x0101_0101_0101_0101
        var index: Int = 0
        while index + 8 <= bytes.count {
            let word: UInt64 = bytes.loadUnaligned(fromByteOffset: index, as: UInt64.self)
            if ((word ^ (ones &* 0x5C)) &- ones) & ~word & (ones &* 0x80) != 0 { return true }
            index += 8
        }
        return bytes[index...].contains(UInt8(ascii: "\\"))
    }

    @inline(__always)
    func withBytes<Value>(_ body: (UnsafeRawBufferPointer) throws -> Value) rethrows -> Value {
        guard let unescaped else { return try body(written) }
        return try unescaped.withUnsafeBytes(body)
    }

    func write(to text: inout ValueWriter) {
        withBytes { bytes in
            text.write("\"")
            var start: Int = 0
            for (index, byte) in bytes.enumerated() where JSONText.needsEscape(byte) {
                text.write(UnsafeRawBufferPointer(rebasing: bytes[start..<index]))
                start = index + 1
                switch Unicode.Scalar(byte) {
                case "\"": text.write("\\\"")
                case "\\": text.write("\\\\")
                case "\u{8}": text.write("\\b")
                case "\u{C}": text.write("\\f")
                case "\n": text.write("\\n")
                case "\r": text.write("\\r")
                case "\t": text.write("\\t")
                default:
                    text.write("\\u00")
                    text.write(hexadecimal: UnsafeRawBufferPointer(rebasing: bytes[index...index]))
                }
            }
            text.write(UnsafeRawBufferPointer(rebasing: bytes[start...]))
            text.write("\"")
        }
    }

    /// Writes bytes whose order is that of the strings, whatever follows them.
    func writeKey(to text: inout ValueWriter) {
        withBytes { bytes in
            for byte in bytes {
                if byte <= 2 { text.write("\u{2}") }
                text.write(binary: byte)
            }
        }
        text.write("\u{1}")
    }
}

/// This is the order of the keys in a `jsonb`, where shorter ones come first.
extension JSONString: Comparable, Hashable {
    static func == (left: JSONString, right: JSONString) -> Bool {
        left.withBytes { own in right.withBytes { own.count == $0.count && own.elementsEqual($0) } }
    }

    static func < (left: JSONString, right: JSONString) -> Bool {
        left.withBytes { own in
            right.withBytes {
                own.count == $0.count ? own.lexicographicallyPrecedes($0) : own.count < $0.count
            }
        }
    }

    func hash(into hasher: inout Hasher) { withBytes { hasher.combine(bytes: $0) } }
}
