import NIOCore

/// The frames that are sent with the next flush, in one buffer, and the completions of their writes.
struct HTTP2Output {
    /// A larger buffer isn't kept for the next frames: most connections are idle.
    private static let keptByteCountMax = 8 << 10

    private var bytes = ByteBuffer()
    private var completions: [WriteCompletion] = []

    var isEmpty: Bool { bytes.readableBytes == 0 }

    /// - Parameter completion: Succeeds when the socket has what is written now.
    @inline(__always)
    mutating func write<Result>(
        _ completion: WriteCompletion? = nil, _ body: (inout ByteBuffer) throws -> Result
    ) rethrows -> Result {
        // Reuses the buffer's memory, unless the channel still holds it.
        if isEmpty { bytes.clear() }
        if let completion { completions.append(completion) }
        return try body(&bytes)
    }

    /// Removes as many bytes as the socket accepts.
    mutating func send(to socket: PlainSocket) {
        remove(bytes.withUnsafeReadableBytes { socket.write($0) })
    }

    /// Removes and returns all bytes.
    mutating func take() -> ByteBuffer {
        let taken = bytes
        remove(taken.readableBytes)
        return taken
    }

    private mutating func remove(_ byteCount: Int) {
        bytes.moveReaderIndex(forwardBy: byteCount)
        if isEmpty, bytes.capacity > Self.keptByteCountMax { bytes = ByteBuffer() }
    }

    /// Removes and returns the completions of all bytes that were written so far.
    mutating func takeCompletion() -> WriteCompletion? {
        guard completions.count > 1 else { return completions.popLast() }
        defer { completions.removeAll(keepingCapacity: true) }
        return .several(completions)
    }
}
