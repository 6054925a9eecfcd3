package import NIOCore

/// Writes protobuf fields one behind the other into memory that has room for all of them.
package struct ProtobufFieldWriter {
    // Inlinable throughout, as the reader is.

    @inlinable package static var varintByteCountMax: Int { 10 }

    @usableFromInline let bytes: UnsafeMutableRawBufferPointer
    @usableFromInline var offset = 0

    @inlinable
    package init(_ bytes: UnsafeMutableRawBufferPointer) {
        self.bytes = bytes
    }

    /// The bytes written so far.
    @inlinable package var byteCount: Int { offset }

    @inlinable
    package mutating func byte(_ value: UInt8) {
        precondition(offset < bytes.count)
        bytes[offset] = value
        offset += 1
    }

    @inlinable
    package mutating func bigEndian(_ value: UInt32) {
        precondition(bytes.count - offset >= 4)
        bytes.storeBytes(of: value.bigEndian, toByteOffset: offset, as: UInt32.self)
        offset += 4
    }

    @inlinable
    package mutating func varint(_ value: UInt64) {
        var rest = value
        while rest >= 0x80 {
            byte(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        byte(UInt8(truncatingIfNeeded: rest))
    }

    /// A varint field; zero is left out.
    @inlinable
    package mutating func unsigned(_ number: UInt64, _ value: UInt64) {
        guard value != 0 else { return }
        varint(number << 3)
        varint(value)
    }

    /// A nested message, whose fields `body` writes.
    @inlinable
    package mutating func message(
        _ number: UInt64, byteCountMax: Int, _ body: (inout ProtobufFieldWriter) -> Void
    ) {
        withUnsafeTemporaryAllocation(byteCount: byteCountMax, alignment: 1) { space in
            var nested = ProtobufFieldWriter(space)
            body(&nested)
            fieldPrefix(number, byteCount: nested.offset)
            precondition(bytes.count - offset >= nested.offset)
            UnsafeMutableRawBufferPointer(rebasing: bytes[offset...])
                .copyMemory(from: UnsafeRawBufferPointer(rebasing: space[..<nested.offset]))
            offset += nested.offset
        }
    }

    /// The key and length of a length-delimited field.
    @inlinable
    package mutating func fieldPrefix(_ number: UInt64, byteCount: Int) {
        varint(number << 3 | 2)
        varint(UInt64(byteCount))
    }

    /// A length-delimited field.
    @inlinable
    package mutating func field(_ number: UInt64, _ value: ByteBuffer) {
        fieldPrefix(number, byteCount: value.readableBytes)
        value.withUnsafeReadableBytes { source in
            precondition(bytes.count - offset >= source.count)
            UnsafeMutableRawBufferPointer(rebasing: bytes[offset...]).copyMemory(from: source)
            offset += source.count
        }
    }
}
