internal import Foundation
package import MarbleFlight
package import NIOCore

// The binary form of the messages between a node and its SQL process, which run the same program on the same machine. It is never
// stored. Foundation's JSON coders took a seventh of a small statement's CPU time.
//
//     value = bytes | field*
//     field = name_length:u32 name value_length:u32 value    ; an array's fields have no names, and a null has the length 2³² − 1

extension ByteBuffer {
    package init(message: some Encodable) throws(FlightError) {
        let output = MessageOutput()
        do { try output.write(message) } catch {
            throw FlightError(.internal, "a message can't be written: \(error)", cause: error)
        }
        output.closeFields(from: 0)
        self = output.bytes
    }

    package func message<Value: Decodable>(_ type: Value.Type) throws(FlightError) -> Value {
        do { return try MessageReader<NoKey>(self).decode(type) } catch {
            throw FlightError(.invalidArgument, "a message can't be read: \(error)", cause: error)
        }
    }
}

private enum NoKey: CodingKey {}

/// Whether values of a type are copied as they are in memory.
private func isScalar(_ type: Any.Type) -> Bool {
    type == Bool.self || type == Int.self || type == UInt64.self || type == UInt32.self
        || type == Int128.self || type == Int64.self || type == Double.self || type == UInt8.self
        || type == Int8.self || type == Int16.self || type == UInt16.self || type == Int32.self
        || type == UInt.self || type == UInt128.self || type == Float.self
}

private final class MessageOutput {
    var bytes: ByteBuffer = ByteBufferAllocator().buffer(capacity: 1024)
    /// Where the values of the unfinished fields begin, the outermost first.
    private(set) var starts: [Int] = []

    func closeFields(from depth: Int) {
        while starts.count > depth, let start = starts.popLast() {
            bytes.setInteger(UInt32(bytes.writerIndex - start), at: start - 4)
        }
    }

    func openField(_ name: String, at depth: Int) {
        closeFields(from: depth)
        bytes.writeInteger(UInt32(name.utf8.count))
        bytes.writeString(name)
        bytes.writeInteger(UInt32.max)
        starts.append(bytes.writerIndex)
    }

    func writeNull() { _ = starts.popLast() }

    func write<Value: Encodable>(_ value: Value) throws {
        if Value.self == String.self {
            bytes.writeString(unsafeBitCast(value, to: String.self))
        } else if Value.self == Data.self {
            _ = unsafeBitCast(value, to: Data.self).withUnsafeBytes { bytes.writeBytes($0) }
        } else if isScalar(Value.self) {
            _ = withUnsafeBytes(of: value) { bytes.writeBytes($0) }
        } else {
            try value.encode(to: MessageWriter<NoKey>(output: self, depth: starts.count))
        }
    }
}

private struct MessageWriter<Key: CodingKey>: Encoder, KeyedEncodingContainerProtocol,
    UnkeyedEncodingContainer, SingleValueEncodingContainer
{
    let output: MessageOutput
    let depth: Int
    var isArray: Bool = false

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }
    var count: Int { preconditionFailure("no message counts its encoded elements") }

    private func field(_ name: String = "") -> Self {
        output.openField(name, at: depth)
        return Self(output: output, depth: depth + 1)
    }

    func encode(_ value: some Encodable) throws {
        try (isArray ? field() : self).output.write(value)
    }
    func encode(_ value: Int128) throws { try (isArray ? field() : self).output.write(value) }
    func encode(_ value: UInt128) throws { try (isArray ? field() : self).output.write(value) }
    func encodeNil() { (isArray ? field() : self).output.writeNull() }
    func encode(_ value: some Encodable, forKey key: Key) throws {
        try field(key.stringValue).encode(value)
    }
    func encode(_ value: Int128, forKey key: Key) throws {
        try field(key.stringValue).encode(value)
    }
    func encodeNil(forKey key: Key) { field(key.stringValue).encodeNil() }

    func container<Own>(keyedBy type: Own.Type) -> KeyedEncodingContainer<Own> {
        KeyedEncodingContainer(MessageWriter<Own>(output: output, depth: depth))
    }
    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        Self(output: output, depth: depth, isArray: true)
    }
    func singleValueContainer() -> any SingleValueEncodingContainer { self }
    func nestedContainer<Own>(keyedBy type: Own.Type, forKey key: Key) -> KeyedEncodingContainer<
        Own
    > {
        field(key.stringValue).container(keyedBy: type)
    }
    func nestedContainer<Own>(keyedBy type: Own.Type) -> KeyedEncodingContainer<Own> {
        field().container(keyedBy: type)
    }
    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
        field(key.stringValue).unkeyedContainer()
    }
    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { field().unkeyedContainer() }
    func superEncoder() -> any Encoder { field() }
    func superEncoder(forKey key: Key) -> any Encoder { field(key.stringValue) }
}

/// The fields of one value.
private final class MessageFields {
    struct Malformed: Error {}

    private(set) var all: [(name: String, value: ByteBuffer?)] = []
    /// Fields are mostly read in order, so a search begins at the previous one.
    var position: Int = 0

    init(_ bytes: ByteBuffer?) throws {
        guard var bytes else { throw Malformed() }
        all.reserveCapacity(16)
        while bytes.readableBytes > 0 {
            guard
                let name = bytes.readInteger(as: UInt32.self).flatMap({
                    bytes.readString(length: Int($0))
                }),
                let length = bytes.readInteger(as: UInt32.self),
                length == .max || length <= bytes.readableBytes
            else { throw Malformed() }
            all.append((name, bytes.readSlice(length: Int(length))))
        }
    }

    subscript(name: String) -> ByteBuffer?? {
        for _ in all.indices {
            // Swift's equality would also accept another Unicode form of a table's name.
            if all[position].name == name, all[position].name.utf8.elementsEqual(name.utf8) {
                return .some(all[position].value)
            }
            position = (position + 1) % all.count
        }
        return nil
    }

    func next() throws -> ByteBuffer? {
        guard position < all.count else { throw Malformed() }
        position += 1
        return all[position - 1].value
    }
}

private struct MessageReader<Key: CodingKey>: Decoder, KeyedDecodingContainerProtocol,
    UnkeyedDecodingContainer, SingleValueDecodingContainer
{
    /// Nil for a null, and for a container.
    private let bytes: ByteBuffer?
    private let fields: MessageFields?

    init(_ bytes: ByteBuffer? = nil, fields: MessageFields? = nil) {
        (self.bytes, self.fields) = (bytes, fields)
    }

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }
    var allKeys: [Key] { fields?.all.compactMap { Key(stringValue: $0.name) } ?? [] }
    var count: Int? { fields?.all.count }
    var currentIndex: Int { fields?.position ?? 0 }
    var isAtEnd: Bool { currentIndex == count }

    private func field(_ key: Key) -> MessageReader<NoKey> {
        .init(fields?[key.stringValue] ?? nil)
    }

    private func read<Value: Decodable>() throws -> Value {
        let bytes = try fields?.next() ?? bytes
        guard Value.self == String.self || Value.self == Data.self || isScalar(Value.self) else {
            return try Value(from: MessageReader<NoKey>(bytes))
        }
        guard let bytes else { throw MessageFields.Malformed() }
        if Value.self == String.self { return unsafeBitCast(String(buffer: bytes), to: Value.self) }
        if Value.self == Data.self {
            return unsafeBitCast(Data(bytes.readableBytesView), to: Value.self)
        }
        guard bytes.readableBytes == MemoryLayout<Value>.size else {
            throw MessageFields.Malformed()
        }
        return bytes.withUnsafeReadableBytes { $0.loadUnaligned(as: Value.self) }
    }

    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try read() }
    func decode(_ type: Int128.Type) throws -> Int128 { try read() }
    func decode(_ type: UInt128.Type) throws -> UInt128 { try read() }
    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        try field(key).read()
    }
    func decode(_ type: Int128.Type, forKey key: Key) throws -> Int128 { try field(key).read() }
    func contains(_ key: Key) -> Bool { fields?[key.stringValue] != nil }
    func decodeNil(forKey key: Key) -> Bool { field(key).decodeNil() }
    func decodeNil() -> Bool {
        guard let fields else { return bytes == nil }
        guard !isAtEnd, fields.all[currentIndex].value == nil else { return false }
        fields.position += 1
        return true
    }

    func container<Own>(keyedBy type: Own.Type) throws -> KeyedDecodingContainer<Own> {
        KeyedDecodingContainer(MessageReader<Own>(fields: try MessageFields(bytes)))
    }
    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        Self(fields: try MessageFields(bytes))
    }
    func singleValueContainer() -> any SingleValueDecodingContainer { self }
    func nestedContainer<Own>(keyedBy type: Own.Type, forKey key: Key) throws
        -> KeyedDecodingContainer<Own>
    {
        try field(key).container(keyedBy: type)
    }
    func nestedContainer<Own>(keyedBy type: Own.Type) throws -> KeyedDecodingContainer<Own> {
        try superDecoder().container(keyedBy: type)
    }
    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
        try field(key).unkeyedContainer()
    }
    func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
        try superDecoder().unkeyedContainer()
    }
    func superDecoder() throws -> any Decoder { Self(try fields?.next()) }
    func superDecoder(forKey key: Key) -> any Decoder { field(key) }
}
