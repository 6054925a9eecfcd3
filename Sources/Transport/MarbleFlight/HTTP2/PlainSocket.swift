package import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The socket below a channel without TLS, for reads and writes that bypass the channel.
///
/// A channel reads into a buffer of its own, from which a message that arrives in several reads must be
/// copied; streams read large messages directly into the messages' buffers instead. A write through the
/// channel needs a promise and a queue entry, which cost more than a small message does. Used on the channel's
/// event loop.
package final class PlainSocket {
    /// Reading less directly isn't worth a system call.
    static let byteCountMin = 64 << 10
    /// How much is read at once, at most: then the peer is sent a window update.
    static let byteCountMax = 256 << 10

    private let channel: any Channel
    private let handle: NIOBSDSocket.Handle
    private let channelReads: ChannelReads.Mode
    /// Whether a stream has read here since the channel's last read was complete.
    private var wasAsked = false
    private var failure: IOError?

    /// - Returns: `nil` if the channel has no socket, or uses TLS, whose bytes the socket doesn't have.
    package init?(_ channel: any Channel) {
        let pipeline = channel.pipeline.syncOperations
        guard !TLSContext.encrypts(pipeline),
            let options = channel.syncOptions,
            let handle = try? pipeline.withUnsafeTransportIfAvailable(
                of: NIOBSDSocket.Handle.self, { $0 })
        else { return nil }
        self.channel = channel
        self.handle = handle
        channelReads = ChannelReads.Mode()
        do {
            try options.setOption(.recvAllocator, value: ChannelReads(channelReads))
        } catch {
            return nil
        }
    }

    /// - Returns: how many bytes were read. 0: none are there, or the connection has ended, which the channel
    ///   finds out by itself; but not why, see ``takeFailure()``.
    func read(into bytes: UnsafeMutableRawBufferPointer) -> Int {
        // The file descriptor of a closed channel may have been reused.
        guard channel.isActive, let start = bytes.baseAddress else { return 0 }
        wasAsked = true
        let byteCount = recv(
            handle, start, min(bytes.count, Self.byteCountMax), Int32(MSG_DONTWAIT))
        guard byteCount < 0 else { return byteCount }
        if ![EAGAIN, EWOULDBLOCK, EINTR].contains(errno) {
            failure = IOError(errnoCode: errno, reason: "recv")
        }
        return 0
    }

    /// Writes without blocking. The channel must have no pending writes, which these bytes would overtake.
    ///
    /// - Returns: how many bytes the socket has accepted. The caller passes the rest to the channel, which
    ///   waits for the socket or finds that the connection has ended.
    package func write(_ bytes: UnsafeRawBufferPointer) -> Int {
        guard channel.isActive, let start = bytes.baseAddress else { return 0 }
        return max(0, send(handle, start, bytes.count, Int32(MSG_DONTWAIT) | Int32(MSG_NOSIGNAL)))
    }

    /// The error that ended the connection, if a read here got it: the system reports it only once.
    func takeFailure() -> IOError? {
        failure.take()
    }

    /// Makes the channel's next reads small if streams read large messages themselves now.
    func channelHasRead() {
        channelReads.usesSmallReads = wasAsked
        wasAsked = false
    }
}
