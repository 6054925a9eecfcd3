import NIOHPACK

extension FlightStream {
    /// On a client: makes the attempt's middleware, and adds its headers.
    func startMiddleware(_ factories: [FlightClientMiddlewareFactory]) {
        guard !factories.isEmpty, let headers = headersToSend else { return }
        let attempts = headers.first(name: GRPCHeader.previousAttempts)
        let call = FlightClientCall(
            method: method, peerName: peerName, metadata: FlightMetadata(headers),
            previousAttemptCount: attempts.flatMap { Int($0) } ?? 0)
        clientMiddleware = factories.compactMap { $0(call) }
        var added = FlightMetadata()
        for each in clientMiddleware { each.sendingHeaders(&added) }
        headersToSend?.append(added)
    }

    /// On a server: makes the call's middleware, and tells it that the call begins.
    /// - Returns: `false` if the middleware has ended the call.
    func startMiddleware(_ factories: [FlightServerMiddlewareFactory]) -> Bool {
        guard !factories.isEmpty else { return true }
        let call = FlightCall(stream: self)
        do throws(FlightError) {
            for make in factories where !hasEnded {
                guard let made = make(call), !hasEnded else { continue }
                serverMiddleware.append(made)
                try made.callBegins(call)
            }
        } catch {
            fail(error)
        }
        return !hasEnded
    }

    /// Middleware may also end the call through its stream.
    private var hasEnded: Bool { closeReason != nil || ending != .none }

    /// On a server: adds the application's headers to the answer's.
    func appendResponseMetadata(to headers: inout HPACKHeaders) {
        var metadata = responseMetadata
        for each in serverMiddleware { each.sendingHeaders(&metadata) }
        headers.append(metadata)
    }

    /// On a server: adds the application's trailers to the status.
    func appendResponseTrailers(to trailers: inout HPACKHeaders) {
        var metadata = responseTrailers
        for each in serverMiddleware { each.sendingTrailers(&metadata, status: finalStatus) }
        trailers.append(metadata)
    }

    /// Tells the middleware that the call is over, and releases it: middleware may hold its call, which holds
    /// the stream.
    /// - Parameter error: What the stream ends with, see ``FlightStreamDelegate/flightStream(_:closed:)``.
    func endMiddleware(_ error: FlightError?) {
        for each in clientMiddleware { each.callEnded(error, trailers: trailingMetadata) }
        clientMiddleware = []
        for each in serverMiddleware { each.callEnded(error ?? finalStatus) }
        serverMiddleware = []
    }
}
