package import NIOCore

/// A reliable, ordered stream of bytes that is not a single socket. A `ByteStreamChannel` presents it as a NIO channel. All
/// methods are called on the channel's event loop.
package protocol ByteStream: AnyObject {
    /// This end's address.
    var localAddress: SocketAddress? { get }
    /// The other end's address.
    var remoteAddress: SocketAddress? { get }

    /// Starts delivering events to `delegate`, which the stream retains until it has ended.
    func start(_ delegate: any ByteStreamDelegate)
    /// Accepts a prefix of `bytes` for sending, and advances their reader index past it. If bytes remain, the stream calls
    /// `streamIsWritable` when it accepts more.
    func write(_ bytes: inout ByteBuffer)
    /// Sends the accepted bytes.
    func flush()
    /// Suspends or resumes the delivery of received bytes. A suspended stream applies backpressure to the other end.
    func setReading(_ isReading: Bool)
    /// Sends the accepted bytes if that is possible, and ends the stream. The delegate receives no further events.
    func close()
}

/// Receives the events of a ``ByteStream`` on its event loop.
package protocol ByteStreamDelegate: AnyObject {
    /// Bytes have arrived.
    func streamReceived(_ bytes: ByteBuffer)
    /// No more bytes are ready at the moment.
    func streamReadComplete()
    /// The stream accepts bytes again.
    func streamIsWritable()
    /// The stream has ended, with an error unless the other end closed it.
    func streamEnded(_ error: (any Error)?)
}
