internal import Foundation

/// Unguessable names for sessions, transactions and handles.
package enum RandomID {
    /// A version 4 UUID (RFC 9562). On Linux, `UUID()` opens `/dev/urandom` each time, which is too slow for every call.
    package static func make() -> String {
        var bytes = unsafeBitCast(UInt128.random(in: .min ... .max), to: uuid_t.self)
        bytes.6 = bytes.6 & 0x0f | 0x40
        bytes.8 = bytes.8 & 0x3f | 0x80
        return UUID(uuid: bytes).uuidString
    }

    package static func isValid(_ text: String) -> Bool { UUID(uuidString: text) != nil }
}
