package import NIOCore

/// The first message on a subflow, from the dialing end. `docs/formats/multipath.md` specifies the format.
package struct SubflowRequest: Equatable, Sendable {
    /// Identifies a session. The dialing end chooses it at random.
    package struct Token: Hashable, Sendable {
        var high: UInt64
        var low: UInt64
    }

    /// The first bytes of a request and of a reply; the last byte is the version of the protocol.
    package static let preface: [UInt8] = Array("MARBLEMP".utf8) + [1]
    /// The size of an encoded request.
    package static let byteCount: Int = preface.count + 37

    /// The ``hash(ofEndpoint:)`` of the node that the dialing end expects.
    var node: UInt64
    var token: Token
    /// The number that the accepting end gave the session; 0 until the dialing end has received a reply.
    var instance: UInt64
    var path: Int
    /// Increases with each subflow of a session, so that a delayed subflow can't replace a newer one.
    var attempt: UInt32

    /// The 64-bit FNV-1a hash of a node's endpoint.
    static func hash(ofEndpoint endpoint: String) -> UInt64 {
        endpoint.utf8.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
    }

    /// The request's bytes.
    package var encoded: ByteBuffer {
        var bytes = ByteBuffer(bytes: Self.preface)
        bytes.writeMultipleIntegers(node, token.high, token.low, instance, UInt8(path), attempt)
        return bytes
    }
}

extension SubflowRequest {
    /// Decodes a request; `nil` if the bytes aren't one.
    package init?(decoding bytes: ByteBuffer) {
        var bytes = bytes
        guard bytes.readBytes(length: Self.preface.count) == Self.preface,
            let (node, high, low, instance, path, attempt) = bytes.readMultipleIntegers(
                as: (UInt64, UInt64, UInt64, UInt64, UInt8, UInt32).self),
            Int(path) < MultipathCore.pathCountMax
        else { return nil }
        self.init(
            node: node, token: Token(high: high, low: low), instance: instance, path: Int(path),
            attempt: attempt)
    }
}

/// The accepting end's response to a ``SubflowRequest``.
struct SubflowReply: Equatable {
    enum Status: UInt8 {
        case accepted = 0
        case unknownSession = 1
        case wrongNode = 2
    }

    static let byteCount: Int = SubflowRequest.preface.count + 9

    var status: Status
    /// Distinguishes sessions with the same token; 0 unless the subflow is accepted.
    var instance: UInt64 = 0

    var encoded: ByteBuffer {
        var bytes = ByteBuffer(bytes: SubflowRequest.preface)
        bytes.writeMultipleIntegers(status.rawValue, instance)
        return bytes
    }
}

extension SubflowReply {
    init?(decoding bytes: ByteBuffer) {
        var bytes = bytes
        guard bytes.readBytes(length: SubflowRequest.preface.count) == SubflowRequest.preface,
            let (code, instance) = bytes.readMultipleIntegers(as: (UInt8, UInt64).self),
            let status = Status(rawValue: code), (status == .accepted) == (instance != 0)
        else { return nil }
        self.init(status: status, instance: instance)
    }
}
