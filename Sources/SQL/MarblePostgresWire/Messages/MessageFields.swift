internal import MarblePostgresValues
internal import NIOCore

/// Reads the fields of one message.
struct MessageFields {
    private static let truncated: WireError = WireError(
        .protocolViolation, "a message ends before its last field")

    private(set) var rest: ByteBuffer

    init(_ body: ByteBuffer) { rest = body }

    mutating func integer<Value: FixedWidthInteger>(_: Value.Type) throws(WireError) -> Value {
        guard let value = rest.readInteger(as: Value.self) else { throw Self.truncated }
        return value
    }

    /// A terminated string.
    mutating func string() throws(WireError) -> String {
        let found = rest.withUnsafeReadableBytes { bytes in
            bytes.firstIndex(of: 0).map { end in
                let start = bytes.assumingMemoryBound(to: UInt8.self).baseAddress
                // The names of most portals are empty, and validation has a high fixed cost.
                let text = UnsafeBufferPointer(start: start, count: end)
                return (end, text.isEmpty ? "" : String(validating: text, as: UTF8.self))
            }
        }
        guard let (end, text) = found else { throw Self.truncated }
        guard let text else {
            throw WireError(
                .characterNotInRepertoire, "invalid byte sequence for encoding \"UTF8\"")
        }
        rest.moveReaderIndex(forwardBy: end + 1)
        return text
    }

    /// Bytes after their length; nil for a null.
    mutating func value() throws(WireError) -> ByteBuffer? {
        let length = try integer(Int32.self)
        if length == -1 { return nil }
        guard length >= 0, let bytes = rest.readSlice(length: Int(length)) else {
            throw Self.truncated
        }
        return bytes
    }

    /// Format codes after their count.
    mutating func formats() throws(WireError) -> [ValueFormat] {
        var formats: [ValueFormat] = []
        for _ in 0..<(try integer(UInt16.self)) {
            let code = try integer(Int16.self)
            guard let format = ValueFormat(rawValue: code) else {
                throw WireError(.invalidParameterValue, "unsupported format code: \(code)")
            }
            formats.append(format)
        }
        return formats
    }

    func checkEnd() throws(WireError) {
        guard rest.readableBytes == 0 else {
            throw WireError(.protocolViolation, "a message continues after its last field")
        }
    }
}
