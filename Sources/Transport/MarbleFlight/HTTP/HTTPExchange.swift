import Logging
import NIOCore
import NIOHTTP1

/// Answers plain HTTP requests, one after the other: on an HTTP/1.1 connection, or the one of an HTTP/2
/// stream.
///
/// An action is a gRPC call like any other: the exchange is the transport of its ``FlightStream``, and
/// exchanges gRPC's headers and data with it (``HTTPActionCall``).
final class HTTPExchange {
    enum Phase {
        /// Waits for a request's head.
        case waiting
        /// Waits for the rest of a request.
        case receiving(HTTPRequestHead, HTTPRoute, body: ByteBuffer)
        /// Waits for the end of a request without a body, to refuse it then.
        case refusing(HTTPRequestHead, HTTPRefusal)
        case calling(HTTPRequestHead, HTTPActionCall)
        /// Waits for the authentication of the client.
        case identifying
        case asking(HTTPRequestHead, Task<Void, Never>)
        /// The answer is on its way out.
        case answering
        /// Nothing more is answered; what still arrives is dropped until the client has closed the
        /// connection.
        case leaving
    }

    /// How long the client has, after the last answer, to receive it and to close its side: a connection that
    /// is closed before its input is read is reset, and an answer on its way lost.
    private static let lingering: TimeAmount = .seconds(2)
    /// How often a client that has closed its side is asked whether it is still there.
    private static let probeInterval: TimeAmount = .seconds(1)

    /// The call's message is a copy of the body. The rows of an upload also exist as a batch, a message and a log entry.
    private static let bodyCopyCount: Int = 2
    private static let uploadCopyCount: Int = 5

    let routes: HTTPRoutes
    let isHTTP2: Bool
    let connection: FlightConnectionHandler
    private let logger: Logger
    let eventLoop: any EventLoop
    /// Weak, because it holds the exchange.
    private(set) weak var wire: (any HTTPExchangeWire)?
    var phase = Phase.waiting
    /// The call of an action's request, once it has been accepted.
    var call: FlightStream?
    /// Whether the request was complete when its answer began.
    private var isRequestComplete = false
    var mustClose = false
    private var reservedByteCount = 0
    /// The body's reservation, until its call takes it over. The client is not authenticated yet, so its host pays.
    var bodyMemory: MemoryReservation?
    private var answerMemory: MemoryReservation?
    private var timer: Scheduled<Void>?

    init(
        routes: HTTPRoutes, connection: FlightConnectionHandler, isHTTP2: Bool,
        eventLoop: any EventLoop, logger: Logger
    ) {
        self.eventLoop = eventLoop
        self.routes = routes
        self.connection = connection
        self.isHTTP2 = isHTTP2
        self.logger = logger
    }

    /// Waits for a request on the wire.
    func begin(on wire: any HTTPExchangeWire) {
        self.wire = wire
        startTimer(routes.handshakeTimeout) { $0.wire?.close() }
    }

    // MARK: The request

    func received(_ part: HTTPServerRequestPart) {
        switch part {
        case .head(let head): begin(head)
        case .body(let chunk): gather(chunk)
        case .end: complete()
        }
    }

    private func begin(_ head: HTTPRequestHead) {
        guard case .waiting = phase else { return }
        isRequestComplete = false
        // After a request to change the protocol, the parser reads nothing more.
        let changesProtocol = head.method == .CONNECT || head.headers.contains(name: "upgrade")
        if !isHTTP2, !head.isKeepAlive || changesProtocol || connection.isOverLimit {
            mustClose = true
        }
        let route: HTTPRoute
        do throws(HTTPRefusal) {
            route = try HTTPRefusal.check(head, routes, isHTTP2: isHTTP2)
        } catch {
            guard head.hasBody else {
                phase = .refusing(head, error)
                return
            }
            return answer(error.answer, to: head)
        }
        phase = .receiving(head, route, body: ByteBuffer())
        startTimer(routes.timeout) { exchange in
            exchange.mustClose = true
            let error = FlightError(
                .deadlineExceeded,
                "the request didn't arrive within \(exchange.routes.timeout); send it faster")
            exchange.answer(HTTPAnswer(error, status: .requestTimeout), to: head)
        }
        if head.version != .http1_0, head.expectsContinue { sendContinue(head) }
    }

    private func sendContinue(_ head: HTTPRequestHead) {
        let go = HTTPResponseHead(version: head.version, status: .continue)
        wire?.write(.head(go), promise: nil)
        wire?.flush()
    }

    private func gather(_ chunk: ByteBuffer) {
        guard case .receiving(let head, let route, var body) = phase else { return }
        phase = .waiting
        let byteCountMax = routes.bodyByteCountMax(of: route)
        guard body.readableBytes + chunk.readableBytes <= byteCountMax else {
            return answer(HTTPRefusal.tooLarge(byteCountMax).answer, to: head)
        }
        do throws(FlightError) {
            try reserve(body.readableBytes + chunk.readableBytes, of: head, route)
        } catch {
            return answer(HTTPAnswer(error, status: .serviceUnavailable), to: head)
        }
        body.writeImmutableBuffer(chunk)
        phase = .receiving(head, route, body: body)
    }

    /// Reserves memory for a body of which so much has arrived.
    private func reserve(_ byteCount: Int, of head: HTTPRequestHead, _ route: HTTPRoute)
        throws(FlightError)
    {
        guard let account = routes.account else {
            guard routes.budget.reserve(byteCount - reservedByteCount) else {
                throw FlightError(
                    .resourceExhausted,
                    "the memory for incoming requests is exhausted; try again later")
            }
            return reservedByteCount = byteCount
        }
        // A connection of HTTP/2 can have many requests at once, so none of them is free.
        guard isHTTP2 || byteCount > InboundMemory.freeByteCount else { return }
        let isUpload = if case .upload = route { true } else { false }
        let reservation =
            bodyMemory ?? hostMemory(account).reservation(for: isUpload ? .upload : .statement)
        bodyMemory = reservation
        var cost = Self.bodyCopyCount * byteCount
        // A large request soon reserves all that it will need. Otherwise many of them would fill the account, and none could finish.
        if cost > MemoryLedger.smallByteCountMax {
            let declared = head.headers.first(name: "content-length").flatMap { Int($0) } ?? 0
            cost =
                min(max(declared, byteCount), routes.bodyByteCountMax(of: route))
                * (isUpload ? Self.uploadCopyCount : Self.bodyCopyCount)
            // A length that is merely declared must not take the account.
            cost = min(cost, 16 * byteCount)
        }
        try reservation.resize(to: min(cost, account.requestByteCountMax))
    }

    private func hostMemory(_ account: MemoryAccount) -> CallerMemory {
        CallerMemory(account, owner: MemoryOwner(identity: nil, address: remoteAddress))
    }

    private func complete() {
        isRequestComplete = true
        if case .refusing(let head, let refusal) = phase {
            return answer(refusal.answer, to: head)
        }
        guard case .receiving(let head, let route, let body) = phase else { return }
        timer?.cancel()
        switch route {
        case .action: start(head, body)
        case .upload(let upload): start(head, body, upload: upload)
        case .resource(let resource): admit(to: resource, head)
        }
    }

    /// Authenticates the client if the page requires a role.
    private func admit(to resource: FlightHTTPResource, _ head: HTTPRequestHead) {
        guard let role = resource.requiredRole, let authentication = routes.authentication,
            let speaker = connection.authentication
        else { return ask(resource, head) }
        let authorization = head.headers.first(name: FlightCredentials.authorizationHeader)
        if let known = speaker.knownIdentity(authorization, authentication.authenticator) {
            return admit(known, role, to: resource, head)
        }
        phase = .identifying
        startTimer(routes.timeout) { $0.wire?.close() }
        speaker.identify(authorization, authentication) { result in
            guard case .identifying = self.phase else { return }
            switch result {
            case .success(let identity): self.admit(identity, role, to: resource, head)
            case .failure(let error): self.answer(HTTPAnswer(error), to: head)
            }
        }
    }

    private func admit(
        _ identity: FlightIdentity, _ role: FlightRole, to resource: FlightHTTPResource,
        _ head: HTTPRequestHead
    ) {
        do throws(FlightError) {
            try identity.require(role, for: resource.path)
            // A resource doesn't know its caller, so it can't apply grants.
            guard identity.grants == nil else {
                throw FlightError(
                    .permissionDenied,
                    "\(identity.name) has limited permissions, and \(resource.path) needs the role"
                        + " \(role.rawValue) for the whole cluster: use other credentials")
            }
            timer?.cancel()
            ask(resource, head)
        } catch {
            answer(HTTPAnswer(error), to: head)
        }
    }

    private func ask(_ resource: FlightHTTPResource, _ head: HTTPRequestHead) {
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        let task = Task {
            let response = await resource.respond()
            bound.eventLoop.execute {
                guard case .asking = bound.value.phase else { return }
                bound.value.answer(HTTPAnswer(response), to: head)
            }
        }
        phase = .asking(head, task)
    }

    // MARK: The answer

    /// Sends an answer. The next request is accepted when the socket has taken the answer, so that a client
    /// that sends requests without reading holds one answer at a time.
    func answer(_ answer: HTTPAnswer, to head: HTTPRequestHead?) {
        phase = .answering
        routes.metrics.httpRequestAnswered(answer.status)
        release()
        if !isRequestComplete || routes.connections.isClosed { mustClose = true }
        var response = HTTPResponseHead(
            version: head?.version ?? .http1_1, status: answer.status, headers: answer.headers)
        response.headers.replaceOrAdd(
            name: "content-length", value: String(answer.body.readableBytes))
        if !isHTTP2 {
            response.headers.replaceOrAdd(
                name: "connection", value: mustClose ? "close" : "keep-alive")
        }
        guard let wire else { return }
        if let account = routes.account, answer.body.readableBytes > InboundMemory.freeByteCount {
            answerMemory = (call?.memory ?? hostMemory(account)).reservation(for: .result)
            answerMemory?.force(to: answer.body.readableBytes)
        }
        startTimer(routes.timeout) { $0.wire?.close() }
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        let written = eventLoop.makePromise(of: Void.self)
        written.futureResult.whenSuccess {
            // On a turn of its own: answering requests that have already arrived would recurse.
            bound.eventLoop.execute { bound.value.answered() }
        }
        let isBodySent = head?.method != .HEAD && answer.body.readableBytes > 0
        wire.write(.head(response), promise: isBodySent ? nil : written)
        if isBodySent { wire.write(.body(.byteBuffer(answer.body)), promise: written) }
        if isHTTP2 { wire.write(.end(nil), promise: nil) }
        wire.flush()
    }

    private func answered() {
        guard case .answering = phase else { return }
        answerMemory = nil
        phase = mustClose || isHTTP2 ? .leaving : .waiting
        guard !isHTTP2 else {
            // The stream ends by itself once the client has ended its side too.
            return startTimer(routes.timeout) { $0.wire?.close() }
        }
        startTimer(routes.idleTimeout) { $0.wire?.close() }
        // Makes the pipeline deliver the next request, which may have arrived already and be answered within
        // this call.
        wire?.write(.end(nil), promise: nil)
        wire?.flush()
        if case .leaving = phase { leave() }
    }

    private func leave() {
        startTimer(Self.lingering) { $0.wire?.close() }
        wire?.closeOutput()
    }

    private func release() {
        if reservedByteCount > 0 { routes.budget.release(reservedByteCount) }
        reservedByteCount = 0
        (bodyMemory, answerMemory) = (nil, nil)
    }

    private func startTimer(_ duration: Duration, _ body: @escaping (HTTPExchange) -> Void) {
        startTimer(TimeAmount(duration), body)
    }

    private func startTimer(_ amount: TimeAmount, _ body: @escaping (HTTPExchange) -> Void) {
        timer?.cancel()
        timer = eventLoop.assumeIsolated().scheduleTask(in: amount) { body(self) }
    }

    // MARK: The connection

    /// The client has closed its side.
    func inputClosed() {
        mustClose = true
        switch phase {
        case .waiting, .receiving, .refusing, .leaving: wire?.close()
        // The client waits for the answer, or it is gone.
        case .calling: startTimer(Self.probeInterval) { $0.probe() }
        case .identifying, .asking, .answering: break
        }
    }

    /// Sends what every client skips, again and again while a call goes on: the kernel of one that is gone refuses it, which
    /// closes the connection.
    private func probe() {
        guard case .calling(let head, _) = phase, !isHTTP2, head.version != .http1_0 else { return }
        sendContinue(head)
        startTimer(Self.probeInterval) { $0.probe() }
    }

    /// The parser found that the input isn't valid HTTP.
    func failed(_ error: HTTPParserError) {
        switch phase {
        case .waiting, .receiving, .refusing:
            let head: HTTPRequestHead? =
                if case .receiving(let head, _, _) = phase { head } else { nil }
            isRequestComplete = false
            answer(HTTPRefusal.unreadable(error).answer, to: head)
        case .calling, .identifying, .asking, .answering, .leaving: mustClose = true
        }
    }

    /// The connection fails.
    func failed(_ error: any Error) {
        logger.debug(
            "plain HTTP connection failed",
            metadata: ["peer": "\(connection.peerName)", "error": "\(error)"])
        call?.transportFailed(error)
        endCall()
    }

    /// The connection or stream has closed.
    func ended() {
        timer?.cancel()
        if case .asking(_, let task) = phase { task.cancel() }
        release()
        phase = .leaving
        endCall()
    }
}

/// Where requests of plain HTTP come from and their answers go: a connection of HTTP/1.1, or a stream of
/// HTTP/2. Used on its event loop.
protocol HTTPExchangeWire: AnyObject {
    var remoteAddress: SocketAddress? { get }
    func write(_ part: HTTPServerResponsePart, promise: EventLoopPromise<Void>?)
    func flush()
    func close()
    /// Closes the output (half-close), where that is separate from the end of an answer.
    func closeOutput()
}

extension HTTPRequestHead {
    fileprivate var hasBody: Bool {
        if headers.contains(name: "transfer-encoding") { return true }
        guard let length = headers.first(name: "content-length") else { return false }
        return length != "0"
    }

    fileprivate var expectsContinue: Bool {
        headers[canonicalForm: "expect"].contains { $0.lowercased() == "100-continue" }
    }
}
