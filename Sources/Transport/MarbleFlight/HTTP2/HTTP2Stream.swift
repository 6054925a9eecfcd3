import DequeModule
import NIOCore
import NIOHPACK
import NIOHTTP2

/// One stream of a connection, as its user sees it: a call, or a request of plain HTTP.
///
/// Belongs to an ``HTTP2Connection``, and lives on its event loop.
final class HTTP2Stream: StreamTransport {
    private enum Phase {
        case open
        /// The stream has ended on the connection, with this error code; what arrived before is still
        /// delivered.
        case ending(HTTP2ErrorCode?)
        case ended
    }

    private enum Incoming {
        case headers(HPACKHeaders, isEnd: Bool)
        case data(ByteBuffer, isEnd: Bool)
        /// Stays compressed until it is read, so that a paused stream holds no more than was sent.
        case compressed(CompressedBlock, isEnd: Bool)
    }

    /// Data that waits to be read is joined in buffers of about this size.
    private static let heldTogetherMax = 256 << 10

    /// The stream's identifier; a client's stream gets it with its first frame, so that identifiers are used
    /// in ascending order.
    var id: HTTP2StreamID?
    let connection: HTTP2Connection
    /// The stream's user; released at its end.
    private var user: (any HTTP2StreamUser)?
    var state: HTTP2StreamState
    private var window: InboundWindow
    /// What has arrived while reading was paused.
    private var held: Deque<Incoming> = []
    /// The budget that pays for what is held beyond the configured window, once the window has grown.
    private var budget: BufferBudget?
    private var reservedByteCount = 0
    /// Whether a compressed block could not be decompressed.
    private(set) var hasCorruptData = false
    private var isReading = true
    private var isTakingHeld = false
    private var phase = Phase.open
    /// Whether frames of it have come in this read of the connection.
    var isRead = false
    /// The body of a plain HTTP request is read before authentication, and must not be compressed.
    var isPlainHTTP = false

    // Outgoing: see `HTTP2Stream+Sending.swift`.
    var outboundWindow: OutboundWindow
    /// What waits for the peer's windows, for the socket, or for the peer to take another stream.
    var unsent: Deque<Outgoing> = []
    /// Whether the stream is in one of the connection's queues.
    var isWaiting = false
    /// Whether the user has written the end of the stream.
    var isOutputComplete = false
    var hasSentHead = false

    /// - Parameter id: of a stream that the peer has opened.
    init(
        _ connection: HTTP2Connection, id: HTTP2StreamID? = nil, window: InboundWindow,
        outboundWindow: OutboundWindow, isServer: Bool
    ) {
        self.connection = connection
        self.id = id
        self.window = window
        self.outboundWindow = outboundWindow
        state = HTTP2StreamState(isServer: isServer)
    }

    /// Sets the stream's user. If the stream has ended already, only tells the user.
    func attach(_ user: any HTTP2StreamUser) {
        if case .ended = phase { return user.streamEnded() }
        self.user = user
    }

    var eventLoop: any EventLoop { connection.eventLoop }
    var remoteAddress: SocketAddress? { connection.remoteAddress }
    var isOpen: Bool { if case .open = phase { true } else { false } }

    func flush() {
        connection.flush()
    }

    /// Ends the stream, with `RST_STREAM` if the peer knows of it.
    func close() {
        reset(.cancel)
    }

    func reset(_ code: HTTP2ErrorCode) {
        guard isOpen else { return }
        connection.reset(self, code)
    }

    // MARK: Incoming

    /// The stream was opened by headers that also end the peer's side.
    func inputEnded() {
        window.isClosed = true
    }

    /// - Returns: whether the peer was allowed to send that.
    func countReceived(_ byteCount: Int) -> Bool {
        window.received(byteCount)
    }

    func received(_ headers: HPACKHeaders, isEnd: Bool) {
        if isEnd { window.isClosed = true }
        if isReading, held.isEmpty {
            user?.headersReceived(headers, endStream: isEnd)
        } else {
            held.append(.headers(headers, isEnd: isEnd))
        }
    }

    func received(_ bytes: ByteBuffer, isEnd: Bool) {
        if isEnd { window.isClosed = true }
        if isReading, held.isEmpty {
            user?.dataReceived(bytes, endStream: isEnd)
        } else {
            window.held(bytes.readableBytes)
            hold(bytes, isEnd: isEnd)
            payForHeld()
        }
        openWindow()
    }

    func received(_ block: CompressedBlock, isEnd: Bool) {
        if isEnd { window.isClosed = true }
        if isReading, held.isEmpty {
            deliver(block, isEnd: isEnd)
        } else {
            window.held(block.byteCount)
            held.append(.compressed(block.copy, isEnd: isEnd))
            payForHeld()
        }
        openWindow()
    }

    private func deliver(_ block: CompressedBlock, isEnd: Bool) {
        guard user?.acceptsData == true else { return }
        guard let bytes = block.decompressed() else {
            hasCorruptData = true
            return discard(HTTP2StreamError(.protocolError, "received corrupt compressed data"))
        }
        user?.dataReceived(bytes, endStream: isEnd)
    }

    /// Ends the stream without delivering what is held.
    private func discard(_ error: HTTP2StreamError) {
        held.removeAll()
        failed(error)
    }

    /// Adjusts the reservation to what is held beyond the configured window.
    private func payForHeld() {
        user?.heldChanged(byteCount: window.heldByteCount - window.excessByteCount)
        guard let budget else { return }
        let missing = window.excessByteCount - reservedByteCount
        if missing < 0 { budget.release(-missing) }
        guard missing <= 0 || budget.reserve(missing) else {
            return discard(
                HTTP2StreamError(
                    .enhanceYourCalm,
                    "unread messages would take more than \(budget.byteCountMax) bytes of memory"))
        }
        reservedByteCount += missing
    }

    /// Grows the window as the link requires, but only while the user reads: a call that waits for
    /// authentication is paused.
    private func growWindow() {
        guard connection.linkWindows.requestedGrowth > window.growth, isReading, held.isEmpty,
            let budget = user?.windowBudget
        else { return }
        self.budget = budget
        window.grow(by: connection.linkWindows.grant(beyond: window.growth))
    }

    /// Keeps a copy: a slice of one byte may keep a buffer of a megabyte alive.
    private func hold(_ bytes: ByteBuffer, isEnd: Bool) {
        var all = takeLastHeld() ?? ByteBuffer()
        all.writeImmutableBuffer(bytes)
        held.append(.data(all, isEnd: isEnd))
    }

    /// The last data that waits, taken out so that more can be written to it.
    private func takeLastHeld() -> ByteBuffer? {
        guard case .data(let last, isEnd: false)? = held.last,
            last.readableBytes < Self.heldTogetherMax
        else { return nil }
        guard case .data(let bytes, _)? = held.popLast() else { return nil }
        return bytes
    }

    /// Has the user read data directly into a buffer of its own, if it has one for this many bytes.
    ///
    /// - Returns: how many bytes were read; ``received(_:isEnd:)`` is then called for them with an empty
    ///   buffer.
    func fill(
        _ byteCounts: ClosedRange<Int>, by read: (UnsafeMutableRawBufferPointer) -> Int
    ) -> Int {
        guard isReading, held.isEmpty, isOpen else { return 0 }
        return user?.fill(byteCounts, by: read) ?? 0
    }

    func readCompleted() {
        isRead = false
        user?.readCompleted()
    }

    func setReading(_ isReading: Bool) {
        self.isReading = isReading
        guard isReading, !held.isEmpty, !isTakingHeld else { return }
        takeHeld()
        user?.readCompleted()
    }

    private func takeHeld() {
        isTakingHeld = true
        while isReading || isEnding, let incoming = held.popFirst() {
            switch incoming {
            case .headers(let headers, let isEnd):
                user?.headersReceived(headers, endStream: isEnd)
            case .data(let bytes, let isEnd):
                user?.dataReceived(bytes, endStream: isEnd)
                heldTaken(bytes.readableBytes)
            case .compressed(let block, let isEnd):
                deliver(block, isEnd: isEnd)
                heldTaken(block.byteCount)
            }
        }
        isTakingHeld = false
        finish()
    }

    private func heldTaken(_ byteCount: Int) {
        window.taken(byteCount)
        payForHeld()
        openWindow()
    }

    /// The peer has acknowledged settings with another window.
    func windowChanged(by delta: Int) {
        window.changed(by: delta)
        openWindow()
    }

    private func openWindow() {
        guard let id, isOpen else { return }
        growWindow()
        guard let increment = window.takeIncrement() else { return }
        connection.openWindow(of: id, by: increment)
    }

    func connectionWritabilityChanged(_ isWritable: Bool) {
        user?.connectionWritabilityChanged(isWritable)
    }

    /// Ends the stream because of invalid output of its user, or an error of the peer.
    func failed(_ error: HTTP2StreamError) {
        user?.streamFailed(error)
        reset(error.code)
    }

    /// The stream is over. What has come before is still handed on.
    /// - Parameter reason: `nil` if it ended without an error, or because its connection closed.
    func ended(_ reason: HTTP2ErrorCode?) {
        guard isOpen else { return }
        phase = .ending(reason)
        window.isClosed = true
        dropUnsent()
        if !isTakingHeld { takeHeld() }
    }

    /// Whether all that is held is delivered now, also while reading is paused.
    private var isEnding: Bool {
        if case .ending = phase { true } else { false }
    }

    private func finish() {
        guard case .ending(let reason) = phase else { return }
        phase = .ended
        connection.linkWindows.release(window.growth)
        budget?.release(reservedByteCount)
        guard let user else { return }
        self.user = nil
        if let reason {
            user.streamFailed(
                NIOHTTP2Errors.streamClosed(streamID: id ?? .rootStream, errorCode: reason))
        }
        user.streamEnded()
    }
}

/// Who uses an ``HTTP2Stream``; called on its event loop.
protocol HTTP2StreamUser: AnyObject {
    /// The budget for unread data beyond the configured window; `nil` if the window must not grow.
    var windowBudget: BufferBudget? { get }
    /// Whether compressed data is worth decompressing: `false` once the user ignores its input.
    var acceptsData: Bool { get }
    /// Reports how much of the configured window has arrived, and waits to be read.
    func heldChanged(byteCount: Int)
    /// Headers, or trailers.
    func headersReceived(_ headers: HPACKHeaders, endStream: Bool)
    /// A part of the data.
    func dataReceived(_ chunk: ByteBuffer, endStream: Bool)
    /// Reads data directly into a buffer of the user's, if it has one for this many bytes;
    /// ``dataReceived(_:endStream:)`` is then called with an empty buffer.
    ///
    /// - Returns: how many bytes were read.
    func fill(
        _ byteCounts: ClosedRange<Int>, by read: (UnsafeMutableRawBufferPointer) -> Int
    ) -> Int
    /// Nothing more comes with this read of the socket.
    func readCompleted()
    func connectionWritabilityChanged(_ isWritable: Bool)
    func streamFailed(_ error: any Error)
    /// Called once, last.
    func streamEnded()
}

extension HTTP2StreamUser {
    var windowBudget: BufferBudget? { nil }
    var acceptsData: Bool { true }

    func heldChanged(byteCount: Int) {}

    func fill(
        _ byteCounts: ClosedRange<Int>, by read: (UnsafeMutableRawBufferPointer) -> Int
    ) -> Int { 0 }
}
