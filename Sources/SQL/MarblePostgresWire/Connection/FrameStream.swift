internal import MarbleFlight
internal import MarblePostgresValues
internal import MarbleSQLService
internal import NIOCore

/// A socket's messages, within the server's limits on memory and time. One task uses it.
final class FrameStream {
    static let closed: WireError = WireError(.connectionFailure, "the connection is closed")
    static let stopping: WireError = WireError(
        .adminShutdown, "terminating connection because the node is stopping; use another node")

    /// Once more of a message has arrived, the memory for all of it is reserved.
    private static let freeByteCount: Int = 64 << 10
    /// Each time that so much of a message has arrived, its timeout begins again.
    private static let progressByteCount: Int = 1 << 20
    private static let outputByteCountMin: Int = 512
    private static let outputByteCountMax: Int = 128 << 10

    let socket: ClientSocket
    var output: ByteBuffer = ByteBuffer()
    /// Nil until the client has logged in. The messages before that are small.
    var memory: StatementMemory?
    var holdsOutput: Bool = false
    private(set) var decoder: FrameDecoder = FrameDecoder()

    init(_ socket: ClientSocket) { self.socket = socket }

    func nextStartup() async throws -> StartupMessage {
        while true {
            if let body = try decoder.nextStartup() { return try StartupMessage(body) }
            try await receive()
        }
    }

    func next(byteCountMax: Int) async throws -> FrameDecoder.Frame {
        if output.readableBytes >= Self.outputByteCountMax { try await flush() }
        var received = 0
        var timeout: Scheduled<Void>?
        defer { timeout?.cancel() }
        while true {
            if let frame = try decoder.next(byteCountMax: byteCountMax) {
                // A statement must not keep the buffer of a large message while it runs.
                if received > Self.progressByteCount { decoder.compact() }
                return frame
            }
            let byteCount = decoder.byteCount
            if byteCount > Self.freeByteCount {
                if received == 0, let memory {
                    // Decoding copies a message's strings.
                    do {
                        try await memory.hold(2 * decoder.expectedByteCount, for: \.message)
                    } catch {
                        try Task.checkCancellation()
                        return skipMessage(because: WireError(error))
                    }
                    decoder.compact()
                    decoder.makeRoom()
                }
                if timeout == nil
                    || byteCount / Self.progressByteCount > received / Self.progressByteCount
                {
                    timeout?.cancel()
                    timeout = socket.close(in: socket.guest.configuration.messageTimeout)
                }
                received = byteCount
            }
            try await receive()
        }
    }

    func flush() async throws {
        // More of the same result is likely to follow.
        send(keeping: min(output.readableBytes, Self.outputByteCountMax))
        try await socket.drain()
        if socket.phase == .closed { throw Self.closed }
    }

    func offer(_ lookups: PreparedLookups) {
        guard decoder.byteCount == 0 else { return }
        send(keeping: 0)
        socket.offer(lookups)
    }

    func pauses() async -> Bool {
        guard decoder.byteCount == 0 else { return false }
        guard output.readableBytes > 0 else { return true }
        send(keeping: 0)
        return await socket.pauses()
    }

    private func send(keeping capacity: Int) {
        let capacity = max(capacity, Self.outputByteCountMin)
        guard output.readableBytes > 0 || output.capacity > capacity else { return }
        let bytes = exchange(&output, with: ByteBufferAllocator().buffer(capacity: capacity))
        if bytes.readableBytes > 0 { socket.send(bytes) }
    }

    private func receive() async throws {
        if !holdsOutput { send(keeping: 0) }
        decoder.compact()
        try await socket.drain()
        guard let bytes = try await socket.receive() else {
            throw socket.phase == .stopping ? socket.stopReason : Self.closed
        }
        decoder.append(bytes)
    }

    private func skipMessage(because reason: WireError) -> FrameDecoder.Frame {
        guard let frame = decoder.skip(reason) else {
            preconditionFailure("The header of a large message has arrived.")
        }
        return frame
    }
}
