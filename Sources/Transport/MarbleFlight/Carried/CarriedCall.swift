import DequeModule
import NIOCore
import NIOHPACK
import NIOHTTP2

/// One end of a call on a ``CarriedConnection``, as an ``HTTP2Stream`` is on a socket's.
final class CarriedCall: StreamTransport {
    private let id: UInt64
    private let connection: CarriedConnection
    private var user: FlightStream?
    /// What has come while reading was paused.
    private var held: Deque<CarriedFrame> = []
    private var isReading = true
    private var isTaking = false
    /// The writes that the other end hasn't taken yet, by their frames.
    private var untaken: Deque<WriteCompletion?> = []
    private var isOutputEnded = false
    private var isInputEnded = false
    /// Nothing more comes or goes; what has come is still handed on.
    private var isOver = false
    private var reason: HTTP2ErrorCode?

    init(_ id: UInt64, on connection: CarriedConnection) {
        self.id = id
        self.connection = connection
    }

    var eventLoop: any EventLoop { connection.eventLoop }
    var remoteAddress: SocketAddress? { nil }

    func attach(_ user: FlightStream) { self.user = user }

    // MARK: Outgoing

    func sendHeaders(_ headers: HPACKHeaders, endStream: Bool, promise: EventLoopPromise<Void>?) {
        guard mayWrite(endStream, WriteCompletion(promise)) else { return }
        connection.queue(.headers(call: id, headers, isEnd: endStream))
        if let promise { eventLoop.execute { promise.succeed() } }
        if endStream { endIfComplete() }
    }

    /// The write completes when the other end has taken the data: so a slow reader slows the writer down.
    func sendData(_ bytes: ByteBuffer, endStream: Bool, completion: WriteCompletion?) {
        guard mayWrite(endStream, completion) else { return }
        var rest = bytes
        while let part = rest.readSlice(length: connection.dataByteCountMax) {
            untaken.append(nil)
            connection.queue(.data(call: id, part, isEnd: false))
        }
        untaken.append(completion)
        connection.queue(.data(call: id, rest, isEnd: endStream))
        if endStream { endIfComplete() }
    }

    private func mayWrite(_ isEnd: Bool, _ completion: WriteCompletion?) -> Bool {
        guard !isOver, !isOutputEnded else {
            completion?.fail(ChannelError.alreadyClosed)
            return false
        }
        isOutputEnded = isEnd
        return true
    }

    /// On the loop's next turn, as the stream may be in the middle of its last write.
    private func endIfComplete() {
        guard isInputEnded else { return }
        eventLoop.assumeIsolated().execute { self.end(nil) }
    }

    func flush() {}

    func close() { reset(.cancel) }

    func reset(_ code: HTTP2ErrorCode) {
        guard !isOver else { return }
        connection.queue(.reset(call: id, code: code.networkCode))
        end(code)
    }

    // MARK: Incoming

    func receive(_ frame: CarriedFrame) {
        guard !isOver else { return }
        switch frame {
        case .taken:
            if let write = untaken.popFirst() { write?.succeed() }
        case .reset(_, let code):
            end(HTTP2ErrorCode(networkCode: code))
        case .headers(_, _, let isEnd), .data(_, _, let isEnd):
            held.append(frame)
            if isEnd { isInputEnded = true }
            if isInputEnded, isOutputEnded { end(nil) } else { take() }
        case .close: break
        }
    }

    func readCompleted() {
        user?.readCompleted()
    }

    func setReading(_ isReading: Bool) {
        self.isReading = isReading
        guard isReading, !held.isEmpty, !isTaking else { return }
        take()
        user?.readCompleted()
    }

    private func take() {
        guard !isTaking else { return }
        isTaking = true
        while isReading || isOver, let frame = held.popFirst() {
            switch frame {
            case .headers(_, let headers, let isEnd):
                if let user {
                    user.headersReceived(headers, endStream: isEnd)
                } else {
                    user = connection.accept(headers, isEnd: isEnd, self)
                }
            case .data(_, let bytes, let isEnd):
                user?.dataReceived(bytes, endStream: isEnd)
                connection.queue(.taken(call: id))
            case .taken, .reset, .close: break
            }
        }
        isTaking = false
        if isOver { finish() }
    }

    // MARK: End

    /// The connection is over.
    func fail(_ error: FlightError) {
        guard let user else { return end(.cancel) }
        user.abort(error)
    }

    private func end(_ code: HTTP2ErrorCode?) {
        guard !isOver else { return }
        isOver = true
        reason = code
        take()
    }

    private func finish() {
        let writes = untaken
        untaken = []
        connection.remove(id)
        guard let user else {
            for write in writes { write?.fail(ChannelError.alreadyClosed) }
            return
        }
        self.user = nil
        if let reason {
            user.streamFailed(
                NIOHTTP2Errors.streamClosed(streamID: .rootStream, errorCode: reason))
        }
        user.streamEnded()
        for write in writes { write?.fail(ChannelError.alreadyClosed) }
    }
}
