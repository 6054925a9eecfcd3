public import NIOCore

/// Reads the fields of one protobuf message in a buffer; values of length-delimited fields are slices.
///
/// Source: protobuf.dev, "Encoding". Every length is checked against what is there before it is used.
package struct ProtobufMessageReader<Failure: ProtobufFailure> {
    // Inlinable, so that it is compiled for the error of the module that reads.

    @usableFromInline let message: ByteBuffer
    @usableFromInline var position = 0
    @usableFromInline let type: StaticString

    /// - Parameter type: The message's name, for errors.
    @inlinable
    package init(_ message: ByteBuffer, type: StaticString) {
        self.message = message
        self.type = type
    }

    @inlinable
    mutating func read<Value>(
        _ body: (inout ProtobufFieldReader<Failure>) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        let (value, end) = try message.withUnsafeReadableBytes {
            (bytes) throws(Failure) -> (Value, Int) in
            var reader = ProtobufFieldReader<Failure>(bytes, position..<bytes.count, type: type)
            return (try body(&reader), reader.position)
        }
        position = end
        return value
    }

    /// The next field's number and type, or `nil` at the end.
    @inlinable
    package mutating func nextField() throws(Failure) -> (
        number: UInt64, type: ProtobufWireType
    )? {
        try read { (reader) throws(Failure) in try reader.nextField() }
    }

    @inlinable
    package mutating func varint() throws(Failure) -> UInt64 {
        try read { (reader) throws(Failure) in try reader.varint() }
    }

    @inlinable
    package mutating func bytes(_ field: ProtobufWireType) throws(Failure) -> ByteBuffer {
        let range = try read { (reader) throws(Failure) in try reader.range(field) }
        return message.slice(range)
    }

    @inlinable
    package mutating func string(_ field: ProtobufWireType) throws(Failure) -> String {
        let slice = try bytes(field)
        guard let text = String(validating: slice.readableBytesView, as: UTF8.self) else {
            throw .malformed(type, "a string is not valid UTF-8")
        }
        return text
    }

    @inlinable
    package mutating func unsigned(_ field: ProtobufWireType) throws(Failure) -> UInt64 {
        try read { (reader) throws(Failure) in try reader.unsigned(field) }
    }

    @inlinable
    package mutating func signed(_ field: ProtobufWireType) throws(Failure) -> Int64 {
        Int64(bitPattern: try unsigned(field))
    }

    @inlinable
    package mutating func double(_ field: ProtobufWireType) throws(Failure) -> Double {
        Double(bitPattern: try fixed64(field))
    }

    @inlinable
    package mutating func fixed64(_ field: ProtobufWireType) throws(Failure) -> UInt64 {
        try read { (reader) throws(Failure) in try reader.fixed64(field) }
    }

    /// Steps over a field that this version doesn't know.
    @inlinable
    package mutating func skip(_ field: ProtobufWireType) throws(Failure) {
        try read { (reader) throws(Failure) in try reader.skip(field) }
    }
}

extension ByteBuffer {
    /// A part of what is readable, by its place in that.
    @inlinable
    package func slice(_ range: Range<Int>) -> ByteBuffer {
        getSlice(at: readerIndex + range.lowerBound, length: range.count) ?? ByteBuffer()
    }
}
