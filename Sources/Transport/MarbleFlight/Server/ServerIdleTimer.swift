import NIOCore
import NIOHTTP2

/// Counts the streams of a server's connection, and reports when it has had none for the idle limit.
///
/// NIO's connection management has an idle timer too, but it cancels and schedules a task for every call.
final class ServerIdleTimer: NIOHTTP2StreamDelegate, @unchecked Sendable {
    // Sendable as the protocol requires; it is only used on the connection's event loop.

    private let next: any NIOHTTP2StreamDelegate
    private var timer: ConnectionIdleTimer?
    private var openCount = 0

    /// - Parameters:
    ///   - limit: `nil` if the connection may be idle forever.
    ///   - next: Is also notified of every stream.
    init(
        on channel: any Channel, limit: TimeAmount?, next: any NIOHTTP2StreamDelegate,
        expired: @escaping () -> Void
    ) {
        self.next = next
        guard let limit else { return }
        timer = ConnectionIdleTimer(on: channel.eventLoop, limit: limit, expired: expired)
        timer?.restart()
        channel.closeFuture.whenComplete { _ in self.timer.take()?.cancel() }
    }

    func streamCreated(_ id: HTTP2StreamID, channel: any Channel) {
        openCount += 1
        timer?.pause()
        next.streamCreated(id, channel: channel)
    }

    func streamClosed(_ id: HTTP2StreamID, channel: any Channel) {
        openCount -= 1
        if openCount == 0 { timer?.restart() }
        next.streamClosed(id, channel: channel)
    }
}
