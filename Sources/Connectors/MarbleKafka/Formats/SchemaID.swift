internal import Foundation

/// A schema's identifier in Confluent's wire format: a zero byte and a 32-bit ID, or the byte 1 and a GUID.
enum SchemaID: Hashable {
    case number(UInt32)
    case guid(UUID)

    static let keyHeader: String = "__key_schema_id"
    static let valueHeader: String = "__value_schema_id"

    /// Reads the beginning of a key, a value or a header. A registry's IDs are not negative as signed integers.
    init?(_ bytes: Bytes) {
        if bytes.count >= 5, bytes[0] == 0, bytes[1] < 0x80 {
            self = .number(
                UInt32(bigEndian: bytes.loadUnaligned(fromByteOffset: 1, as: UInt32.self)))
        } else if bytes.count >= 17, bytes[0] == 1 {
            self = .guid(UUID(uuid: bytes.loadUnaligned(fromByteOffset: 1, as: uuid_t.self)))
        } else {
            return nil
        }
    }

    var byteCount: Int { if case .number = self { 5 } else { 17 } }

    /// In the registry's REST API.
    var path: String {
        switch self {
        case .number(let number): "schemas/ids/\(number)"
        case .guid(let guid): "schemas/guids/\(guid.uuidString.lowercased())"
        }
    }
}
