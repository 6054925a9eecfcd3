internal import Foundation
internal import MarbleEnvironment
internal import NIOCore

/// Commands, outcomes and states as bytes: `docs/formats/replicated-state.md`.
enum ReplicatedBytes {
    enum Reading<Value> {
        case value(Value)
        /// No bytes of this format, or damaged ones: every node finds that.
        case foreign
        /// A value that this program doesn't know, as of another version of it.
        case unknown(any Error)
    }

    private static let version: UInt8 = 1
    private static let headByteCount = 5

    static func encode(_ value: some Encodable) throws -> ByteBuffer {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        encoder.nonConformingFloatEncodingStrategy = .convertToString(
            positiveInfinity: "Infinity", negativeInfinity: "-Infinity", nan: "NaN")
        let json = try encoder.encode(value)
        var bytes = ByteBufferAllocator().buffer(capacity: headByteCount + json.count)
        bytes.writeInteger(version)
        bytes.writeInteger(json.withUnsafeBytes { CRC32C.checksum($0) })
        bytes.writeBytes(json)
        return bytes
    }

    static func decode<Value: Decodable>(
        _ type: Value.Type, from bytes: ByteBuffer
    ) -> Reading<Value> {
        var bytes = bytes
        guard bytes.readInteger(as: UInt8.self) == version,
            let checksum = bytes.readInteger(as: UInt32.self),
            bytes.withUnsafeReadableBytes({ CRC32C.checksum($0) }) == checksum
        else { return .foreign }
        let decoder = JSONDecoder()
        decoder.nonConformingFloatDecodingStrategy = .convertFromString(
            positiveInfinity: "Infinity", negativeInfinity: "-Infinity", nan: "NaN")
        do {
            return .value(try decoder.decode(type, from: Data(bytes.readableBytesView)))
        } catch {
            return .unknown(error)
        }
    }
}
