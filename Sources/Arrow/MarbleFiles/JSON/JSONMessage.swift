package import MarbleArrow

/// Reads and writes the JSON of a single message of a stream. Errors are `FileError`s.
package enum JSONMessage {
    package typealias Member = (name: String, value: UnsafeRawBufferPointer)

    package static func members(of object: UnsafeRawBufferPointer) throws -> [Member] {
        var found: [(key: Bytes, value: Bytes)] = []
        found.reserveCapacity(16)
        try parse(object, into: &found)
        return try found.map { (try unescaped($0.key), $0.value) }
    }

    /// The value's syntax must have been checked. Nil if it is not an array.
    package static func items(of value: UnsafeRawBufferPointer) -> [UnsafeRawBufferPointer]? {
        value.first == UInt8(ascii: "[") ? JSONValues.items(value) : nil
    }

    /// Nil unless the text is exactly one valid string.
    package static func string(_ text: UnsafeRawBufferPointer) -> String? {
        var tokens: JSONTokens = JSONTokens(text)
        guard text.first == UInt8(ascii: "\""), isUTF8(text),
            (try? tokens.takeValue(depth: 0)) != nil,
            tokens.byte == nil
        else { return nil }
        return try? unescaped(text.part(1..<text.count - 1))
    }

    /// Writes a value as an export does, so that `JSONRowConverter` restores it exactly.
    package static func append(_ value: ArrowValue, _ type: ArrowType, to text: inout [UInt8]) {
        var writer: ValueWriter = ValueWriter()
        swap(&writer.bytes, &text)
        writer.append(json: value, type)
        swap(&writer.bytes, &text)
    }

    /// Checks that the text is one object, and finds its members.
    static func parse(_ text: Bytes, into members: inout [(key: Bytes, value: Bytes)]) throws {
        guard isUTF8(text) else { throw FileError("invalid JSON: the text is not UTF-8") }
        members.removeAll(keepingCapacity: true)
        var tokens: JSONTokens = JSONTokens(text)
        do {
            try tokens.takeObject(depth: 0) { members.append((text.part($0), text.part($1))) }
        } catch {
            switch error {
            case .incomplete: throw FileError("invalid JSON: the object is incomplete")
            case .malformed(_, let message): throw FileError("invalid JSON: \(message)")
            }
        }
        tokens.skipBlanks()
        guard tokens.byte == nil else { throw FileError("invalid JSON: text follows the object") }
    }

    private static func unescaped(_ content: Bytes) throws -> String {
        guard content.contains(UInt8(ascii: "\\")) else { return content.string }
        do { return String(decoding: try JSONValues.content(content), as: UTF8.self) } catch {
            throw FileError("the object \(error.message)")
        }
    }

    static func isUTF8(_ text: Bytes) -> Bool {
        var (bits, position): (UInt64, Int) = (0, 0)
        while position + 8 <= text.count {
            bits |= text.loadUnaligned(fromByteOffset: position, as: UInt64.self)
            position += 8
        }
        for byte in text[position...] { bits |= UInt64(byte) }
        return bits & 0x8080_8080_8080_8080 == 0 || String(validating: text, as: UTF8.self) != nil
    }
}
