import NIOCore

/// The size of a channel's read buffers: adapted to recent reads, or small while streams read large messages
/// themselves (``PlainSocket``), because what the channel reads of those must be copied.
struct ChannelReads: RecvByteBufferAllocator {
    /// Only used on the channel's event loop, where the channel calls its allocator.
    final class Mode: @unchecked Sendable {
        /// Whether streams read large messages themselves.
        var usesSmallReads = false
    }

    private static let smallByteCount = 8 << 10

    private let mode: Mode
    private var adaptive = FlightSocket.receiveAllocator

    init(_ mode: Mode) {
        self.mode = mode
    }

    /// - Returns: `nil` for small reads, so that the channel doesn't reuse a buffer of earlier reads, which
    ///   may be large.
    func nextBufferSize() -> Int? {
        mode.usesSmallReads ? nil : adaptive.nextBufferSize()
    }

    func buffer(allocator: ByteBufferAllocator) -> ByteBuffer {
        guard mode.usesSmallReads else { return adaptive.buffer(allocator: allocator) }
        return allocator.buffer(capacity: Self.smallByteCount)
    }

    /// - Returns: always `true`, so that the channel calls ``buffer(allocator:)`` where ``nextBufferSize()``
    ///   is `nil`.
    mutating func record(actualReadBytes: Int) -> Bool {
        if !mode.usesSmallReads { _ = adaptive.record(actualReadBytes: actualReadBytes) }
        return true
    }
}
