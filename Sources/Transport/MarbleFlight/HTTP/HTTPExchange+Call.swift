import NIOCore
import NIOHPACK
import NIOHTTP1
import NIOHTTP2

/// The transport of the call's ``FlightStream``: what the stream writes comes here instead of to an HTTP/2
/// stream.
extension HTTPExchange: StreamTransport {
    func start(_ head: HTTPRequestHead, _ body: ByteBuffer, upload: HTTPUploadRoute? = nil) {
        do throws(FlightError) {
            let action = try HTTPActionCall(
                body: body, upload: upload, byteCountMax: routes.bodyByteCountMax,
                budget: routes.budget)
            phase = .calling(head, action)
            let (headers, data) = action.request(head)
            guard
                let call = routes.acceptor.accept(
                    headers, endStream: false, transport: self, connection: connection)
            else { return }
            self.call = call
            if let memory = bodyMemory.take() { call.prepay(with: memory) }
            for (index, chunk) in data.enumerated() {
                call.dataReceived(chunk, endStream: index == data.count - 1)
            }
            call.readCompleted()
        } catch {
            answer(HTTPAnswer(error), to: head)
        }
    }

    var remoteAddress: SocketAddress? { wire?.remoteAddress }

    func sendHeaders(_ headers: HPACKHeaders, endStream: Bool, promise: EventLoopPromise<Void>?) {
        receive(WriteCompletion(promise)) { $0.receive(headers, endStream: endStream) }
    }

    func sendData(_ bytes: ByteBuffer, endStream: Bool, completion: WriteCompletion?) {
        receive(completion) { $0.receive(bytes) }
    }

    private func receive(
        _ completion: WriteCompletion?, _ body: (inout HTTPActionCall) -> Void
    ) {
        if case .calling(let head, var action) = phase, !action.isOver {
            body(&action)
            phase = .calling(head, action)
            if action.isOver { end() }
        }
        completion?.succeed()
    }

    /// Does nothing: the answer is made from the call's status.
    func reset(_ code: HTTP2ErrorCode) {}

    func flush() {}

    /// Does nothing: the whole request has arrived already.
    func setReading(_ isReading: Bool) {}

    /// The stream aborts the call, or the server closes the connection: the client gets an answer first.
    func close() {
        guard case .calling(let head, var action) = phase else { return }
        mustClose = true
        guard !action.isOver else { return }
        action.end()
        phase = .calling(head, action)
        end()
    }

    var isCalling: Bool {
        if case .calling = phase { true } else { false }
    }

    /// Answers on the loop's next turn: the stream is in the middle of writing.
    private func end() {
        eventLoop.assumeIsolated().execute {
            guard case .calling(let head, let action) = self.phase else { return }
            self.answer(action.answer(), to: head)
            self.endCall()
        }
    }

    func endCall() {
        guard let call else { return }
        self.call = nil
        call.streamEnded()
    }
}
