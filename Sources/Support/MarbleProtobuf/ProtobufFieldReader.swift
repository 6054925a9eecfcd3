/// How a field's value is written (protobuf.dev, "Encoding").
package enum ProtobufWireType: UInt64, Sendable {
    case varint = 0
    case fixed64 = 1
    case bytes = 2
    case fixed32 = 5
}

/// The error of a module that reads protobuf messages.
package protocol ProtobufFailure: Error {
    /// Bytes that aren't a message of a type.
    static func malformed(_ type: StaticString, _ reason: String) -> Self
}

/// Reads the fields of one protobuf message in memory; of a length-delimited value it says where it is.
///
/// Source: protobuf.dev, "Encoding". Every length is checked against what is there before it is used.
package struct ProtobufFieldReader<Failure: ProtobufFailure> {
    // Inlinable throughout: on the hot path of Flight this is compiled together with what reads a message.

    @usableFromInline let bytes: UnsafeRawBufferPointer
    @usableFromInline var offset: Int
    @usableFromInline let end: Int
    @usableFromInline let type: StaticString

    /// - Parameters:
    ///   - range: Where in the bytes the message is.
    ///   - type: The message's name, for errors.
    @inlinable
    package init(_ bytes: UnsafeRawBufferPointer, _ range: Range<Int>, type: StaticString) {
        self.bytes = bytes
        offset = range.lowerBound
        end = min(range.upperBound, bytes.count)
        self.type = type
    }

    /// Where the next field begins.
    @inlinable package var position: Int { offset }

    /// The next field's number and type, or `nil` at the end.
    @inlinable
    package mutating func nextField() throws(Failure) -> (number: UInt64, type: ProtobufWireType)? {
        guard offset < end else { return nil }
        let key = try varint()
        guard let wireType = ProtobufWireType(rawValue: key & 7), key >> 3 != 0 else {
            throw .malformed(type, "field key \(key) is not valid")
        }
        return (key >> 3, wireType)
    }

    @inlinable
    package mutating func varint() throws(Failure) -> UInt64 {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        while shift < 64 {
            guard offset < end else { throw .malformed(type, "it ends inside a number") }
            let byte = bytes[offset]
            offset += 1
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
        throw .malformed(type, "a number is longer than ten bytes")
    }

    @inlinable
    package mutating func unsigned(_ field: ProtobufWireType) throws(Failure) -> UInt64 {
        guard field == .varint else {
            throw .malformed(type, "a field has wire type \(field) instead of varint")
        }
        return try varint()
    }

    /// Where a length-delimited field's value is.
    @inlinable
    package mutating func range(_ field: ProtobufWireType) throws(Failure) -> Range<Int> {
        guard field == .bytes else {
            throw .malformed(type, "a field has wire type \(field) instead of bytes")
        }
        let length = try varint()
        guard length <= UInt64(end - offset) else {
            throw .malformed(type, "a field claims \(length) bytes where \(end - offset) are left")
        }
        let start = offset
        offset += Int(length)
        return start..<offset
    }

    @inlinable
    package mutating func fixed64(_ field: ProtobufWireType) throws(Failure) -> UInt64 {
        guard field == .fixed64, end - offset >= 8 else {
            throw .malformed(type, "a 64-bit field has fewer than 8 bytes")
        }
        let bits = bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
        offset += 8
        return UInt64(littleEndian: bits)
    }

    /// Steps over a field that this version doesn't know.
    @inlinable
    package mutating func skip(_ field: ProtobufWireType) throws(Failure) {
        switch field {
        case .varint: _ = try varint()
        case .bytes: _ = try range(field)
        case .fixed64: try skip(byteCount: 8)
        case .fixed32: try skip(byteCount: 4)
        }
    }

    @inlinable
    mutating func skip(byteCount: Int) throws(Failure) {
        guard end - offset >= byteCount else {
            throw .malformed(type, "it ends inside a field")
        }
        offset += byteCount
    }
}
