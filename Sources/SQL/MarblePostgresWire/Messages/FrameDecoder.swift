internal import MarblePostgresValues
internal import NIOCore

/// Splits a client's bytes into messages. Its memory follows the bytes that have arrived, not their declared length.
struct FrameDecoder {
    enum Frame {
        case whole(type: UInt8, body: ByteBuffer)
        /// A message whose content is discarded as it arrives.
        case skipped(type: UInt8, WireError)
    }

    /// PostgreSQL has the same limit.
    private static let startupByteCountMax: UInt32 = 10_000
    private static let headerByteCount: Int = 5

    private var bytes: ByteBuffer = ByteBuffer()
    private var skipByteCount: Int = 0

    var byteCount: Int { bytes.readableBytes }

    var isSyncNext: Bool {
        bytes.peekMultipleIntegers(as: (UInt8, UInt32).self).map { $0 == (UInt8(ascii: "S"), 4) }
            ?? false
    }

    /// The declared size of the message that `next` has found incomplete.
    var expectedByteCount: Int {
        bytes.peekMultipleIntegers(as: (UInt8, UInt32).self).map { 1 + Int($1) } ?? 0
    }

    /// Allocates that message at once, after its memory was reserved.
    mutating func makeRoom() {
        bytes.reserveCapacity(minimumWritableBytes: expectedByteCount - byteCount)
    }

    mutating func append(_ more: ByteBuffer) {
        if byteCount == 0 { bytes = more } else { bytes.writeImmutableBuffer(more) }
        discardSkipped()
    }

    /// Releases the memory of the messages that were returned.
    mutating func compact() {
        guard bytes.readerIndex > 0 else { return }
        bytes = byteCount == 0 ? ByteBuffer() : ByteBuffer(buffer: bytes)
    }

    /// The body of a message without a type, as a connection begins with; nil if it is incomplete.
    mutating func nextStartup() throws(WireError) -> ByteBuffer? {
        guard let length = bytes.peekInteger(as: UInt32.self) else { return nil }
        guard (8...Self.startupByteCountMax).contains(length) else {
            throw WireError(
                .protocolViolation,
                "a startup message must have 8 to \(Self.startupByteCountMax) bytes, but this one has \(length)"
            )
        }
        var body = bytes.readSlice(length: Int(length))
        body?.moveReaderIndex(forwardBy: 4)
        return body
    }

    /// Returns nil if the next message is incomplete. After an error, no further message can be found.
    mutating func next(byteCountMax: Int) throws(WireError) -> Frame? {
        guard let (type, length) = bytes.peekMultipleIntegers(as: (UInt8, Int32).self) else {
            return nil
        }
        guard length >= 4 else {
            throw WireError(.protocolViolation, "a message has the invalid length \(length)")
        }
        guard Int(length) - 4 <= byteCountMax else {
            return skip(
                WireError(
                    .programLimitExceeded,
                    "a message of \(length) bytes exceeds the limit of \(byteCountMax) bytes (max_message_bytes); send less at a time"
                ))
        }
        guard var body = bytes.readSlice(length: 1 + Int(length)) else { return nil }
        body.moveReaderIndex(forwardBy: Self.headerByteCount)
        return .whole(type: type, body: body.slice())
    }

    /// Gives up the message that `next` has found incomplete; nil if its header is incomplete too.
    mutating func skip(_ reason: WireError) -> Frame? {
        guard let (type, length) = bytes.peekMultipleIntegers(as: (UInt8, UInt32).self) else {
            return nil
        }
        skipByteCount = 1 + Int(length)
        discardSkipped()
        return .skipped(type: type, reason)
    }

    private mutating func discardSkipped() {
        let count = min(skipByteCount, byteCount)
        bytes.moveReaderIndex(forwardBy: count)
        skipByteCount -= count
    }
}
