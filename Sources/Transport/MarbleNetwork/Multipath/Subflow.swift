import NIOCore

/// Receives a subflow's events after its handshake, on the event loop of its session.
protocol SubflowReceiver: AnyObject, Sendable {
    func subflow(_ subflow: Subflow, received bytes: ByteBuffer)
    func subflowReadComplete(_ subflow: Subflow)
    func subflowClosed(_ subflow: Subflow)
}

/// One TCP connection of a multi-path stream. It reads the handshake message, and then forwards its input to a session, which
/// may run on another event loop.
final class Subflow: ChannelDuplexHandler, @unchecked Sendable {
    // Sendable: `send` and `close` may be called from any thread; all mutable state is used on the channel's event loop only.

    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias Completion = (Subflow, Result<ByteBuffer, MultipathError>) -> Void

    /// After this many bytes for another event loop, the subflow checks that the session keeps up.
    private static let batchByteCount = 256 << 10

    let channel: any Channel
    private let handshakeByteCount: Int
    private let handshakeTimeout: TimeAmount
    private var handshake = ByteBuffer()
    private var completion: Completion?
    private var timer: Scheduled<Void>?
    private var session: (receiver: any SubflowReceiver, eventLoop: any EventLoop)?
    private var batchedByteCount = 0
    private var unconfirmedBatchCount = 0
    private var isReadHeld = false

    /// - Parameter completion: Called once with the handshake message. It either calls ``forward(to:on:)`` or closes the subflow.
    init(
        _ channel: any Channel, handshakeByteCount: Int, timeout: TimeAmount,
        completion: @escaping Completion
    ) {
        self.channel = channel
        self.handshakeByteCount = handshakeByteCount
        handshakeTimeout = timeout
        self.completion = completion
    }

    func forward(to receiver: any SubflowReceiver, on eventLoop: any EventLoop) {
        channel.eventLoop.assertInEventLoop()
        session = (receiver, eventLoop)
    }

    /// Writes bytes, or closes the subflow if the other end has left more than `backlogMax` bytes unread.
    func send(_ bytes: ByteBuffer, backlogMax: Int = .max) {
        channel.eventLoop.run { [channel] in
            let backlog = try? channel.syncOptions?.getOption(.bufferedWritableBytes)
            guard backlog ?? 0 <= backlogMax else { return channel.close(promise: nil) }
            channel.writeAndFlush(bytes, promise: nil)
        }
    }

    func close() { channel.close(promise: nil) }

    func handlerAdded(context: ChannelHandlerContext) {
        timer = context.eventLoop.scheduleTask(in: handshakeTimeout) {
            self.completeHandshake(.failure(.noResponse))
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        completeHandshake(.failure(.notSupported))
        notify { $0.subflowClosed(self) }
        session = nil
    }

    private func completeHandshake(_ result: Result<ByteBuffer, MultipathError>) {
        timer.take()?.cancel()
        completion.take()?(self, result)
    }

    private func notify(_ event: @escaping @Sendable (any SubflowReceiver) -> Void) {
        guard let (receiver, eventLoop) = session else { return }
        eventLoop.run { event(receiver) }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        if completion != nil {
            let byteCount = min(handshakeByteCount - handshake.readableBytes, bytes.readableBytes)
            handshake.writeBytes(bytes.readBytes(length: byteCount) ?? [])
            guard handshake.readableBytes == handshakeByteCount else { return }
            completeHandshake(.success(handshake))
        }
        guard bytes.readableBytes > 0 else { return }
        notify { [bytes] in $0.subflow(self, received: bytes) }
        limitBacklog(adding: bytes.readableBytes)
    }

    /// Keeps the input that waits in another event loop's queue bounded.
    private func limitBacklog(adding byteCount: Int) {
        guard let eventLoop = session?.eventLoop, !eventLoop.inEventLoop else { return }
        batchedByteCount += byteCount
        guard batchedByteCount >= Self.batchByteCount else { return }
        batchedByteCount = 0
        unconfirmedBatchCount += 1
        eventLoop.submit {}.hop(to: channel.eventLoop).whenComplete { _ in
            self.unconfirmedBatchCount -= 1
            guard self.isReadHeld else { return }
            self.isReadHeld = false
            self.channel.read()
        }
    }

    func read(context: ChannelHandlerContext) {
        if unconfirmedBatchCount > 1 { isReadHeld = true } else { context.read() }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        notify { $0.subflowReadComplete(self) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }
}

extension EventLoop {
    /// Runs a task at once if this is the current event loop, and enqueues it otherwise.
    func run(_ task: @escaping @Sendable () -> Void) {
        if inEventLoop { task() } else { execute(task) }
    }
}
