import MarbleEnvironment
import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// Refuses clients at once when the process has no file descriptor left for their connections.
///
/// Such connections would wait in the kernel's queue, and their clients with them. One spare descriptor is
/// kept open, and closed then: this makes it possible to accept a connection, and close it.
final class AcceptFailureHandler: ChannelInboundHandler {
    typealias InboundIn = any Channel

    private let refused: () -> Void
    private var spare: (any File)?

    /// - Parameter refused: called for each connection that was refused.
    init(refused: @escaping () -> Void) {
        self.refused = refused
    }

    func handlerAdded(context: ChannelHandlerContext) { openSpare() }

    func handlerRemoved(context: ChannelHandlerContext) { spare?.close() }

    private func openSpare() {
        spare = try? PosixFileSystem().open("/dev/null", .readOnly)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let errorNumber = (error as? IOError)?.errnoCode,
            errorNumber == EMFILE || errorNumber == ENFILE
        else { return context.fireErrorCaught(error) }
        guard let spare else {
            // Something else has taken the spare descriptor: the next attempt is in a second.
            openSpare()
            return context.fireErrorCaught(error)
        }
        // The channel tries to accept again by itself.
        spare.close()
        self.spare = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard spare == nil else { return context.fireChannelRead(data) }
        refused()
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        let channel = unwrapInboundIn(data)
        channel.closeFuture.whenComplete { _ in
            bound.eventLoop.execute { if bound.value.spare == nil { bound.value.openSpare() } }
        }
        channel.close(promise: nil)
    }
}
