internal import MarbleFlight
internal import NIOCore
internal import NIOPosix

/// The relay's end of a tunnel. It copies bytes between a member's call and a TCP connection to another member, with backpressure
/// in both directions. It lives on the call's event loop.
final class RelayedConnection: FlightStreamDelegate, @unchecked Sendable {
    // Sendable because references travel to the loop; everything is touched on the loop only.

    private let call: FlightStream
    private let onClose: @Sendable (RelayedConnection) -> Void
    private var socket: (any Channel)?

    init(_ call: FlightStream, onClose: @escaping @Sendable (RelayedConnection) -> Void) {
        (self.call, self.onClose) = (call, onClose)
    }

    func connect(to target: Endpoint) {
        call.acceptMessages(upTo: 2 * RelayWire.chunkByteCountMax)
        call.pauseReading()
        let buffers = AdaptiveRecvByteBufferAllocator(
            minimum: 2048, initial: 4096, maximum: RelayWire.chunkByteCountMax)
        ClientBootstrap(group: call.eventLoop)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(.recvAllocator, value: buffers)
            .channelOption(.autoRead, value: false)
            .connect(host: target.host, port: target.port)
            .flatMapThrowing { try self.attach($0) }
            .whenFailure {
                self.end(FlightError(.unavailable, "can't connect to \(target): \($0)"))
            }
    }

    /// From any thread.
    func end(_ error: FlightError?) {
        guard call.eventLoop.inEventLoop else { return call.eventLoop.execute { self.end(error) } }
        call.finish(error)
        call.resumeReading()
    }

    private func attach(_ socket: any Channel) throws {
        guard !call.isClosed else { return socket.close(promise: nil) }
        self.socket = socket
        try socket.pipeline.syncOperations.addHandler(self)
        socket.closeFuture.whenComplete { _ in self.end(nil) }
        socket.read()
        call.resumeReading()
    }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        guard let socket, socket.isActive else { return }
        for message in messages { socket.write(message.dataBody, promise: nil) }
        socket.flush()
        if !socket.isWritable { call.pauseReading() }
    }

    func flightStreamWritabilityChanged(_ stream: FlightStream) {
        if call.isWritable { socket?.read() }
    }

    func flightStreamInputEnded(_ stream: FlightStream) { call.finish() }

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {
        socket.take()?.close(promise: nil)
        onClose(self)
    }
}

extension RelayedConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        call.send(FlightData(dataBody: unwrapInboundIn(data)))
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        if call.isWritable { context.read() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { call.resumeReading() }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }
}
