import NIOCore

/// The private data of a connection request and of its answer. The layout is in `docs/formats/rdma.md`.
enum RDMAGreeting: Equatable {
    /// The messages that an end can receive.
    struct Window: Equatable {
        static let messageCounts: ClosedRange<Int> = 1...4096
        static let messageByteCounts: ClosedRange<Int> = 16...(1 << 24)

        /// The number of data messages, which is the other end's initial credit.
        var messageCount: Int
        /// The maximum size of a message, including its header.
        var messageByteCount: Int
    }

    /// Requests or accepts a connection.
    case stream(Window)
    /// Requests a connection that both ends close as soon as it is established.
    case probe(Window)
    /// Rejects a request that is malformed or has another version.
    case notUnderstood
    /// Rejects a request for lack of resources.
    case exhausted

    private static let magic: UInt32 = 0x4D44_524D  // "MRDM"
    private static let version: UInt8 = 1

    /// Decodes the start of `bytes`, which the fabric pads. Returns `nil` unless it is a valid greeting of this version.
    init?(_ bytes: [UInt8]) {
        var buffer = ByteBuffer(bytes: bytes)
        guard
            let (magic, version, kind, count, size) = buffer.readMultipleIntegers(
                endianness: .little, as: (UInt32, UInt8, UInt8, UInt16, UInt32).self),
            magic == Self.magic, version == Self.version
        else { return nil }
        let window = Window(messageCount: Int(count), messageByteCount: Int(size))
        let isValid =
            Window.messageCounts.contains(window.messageCount)
            && Window.messageByteCounts.contains(window.messageByteCount)
        switch kind {
        case 0 where isValid: self = .stream(window)
        case 1 where isValid: self = .probe(window)
        case 2: self = .notUnderstood
        case 3: self = .exhausted
        default: return nil
        }
    }

    var encoded: [UInt8] {
        let (kind, window): (UInt8, Window?) =
            switch self {
            case .stream(let window): (0, window)
            case .probe(let window): (1, window)
            case .notUnderstood: (2, nil)
            case .exhausted: (3, nil)
            }
        var buffer = ByteBuffer()
        buffer.writeMultipleIntegers(
            Self.magic, Self.version, kind, UInt16(window?.messageCount ?? 0),
            UInt32(window?.messageByteCount ?? 0), endianness: .little)
        return Array(buffer.readableBytesView)
    }
}
