#if Security
    import NIOCore
    import NIOHTTP1

    /// Sends one request at a time over a connection, and collects the response.
    final class HTTPExchangeHandler: ChannelDuplexHandler {
        typealias InboundIn = HTTPClientResponsePart
        typealias OutboundIn = HTTPExchange
        typealias OutboundOut = HTTPClientRequestPart

        /// Enough for a whole table file, which a store that ignores ranges returns at once.
        private static let byteCountMax = 128 << 20
        /// Bodies are written in parts of this size, so that a slow upload does not count as idle.
        private static let partByteCount = 1 << 18

        private var answer: EventLoopPromise<HTTPResponse>?
        private var response: HTTPResponse?
        private var isSent = false

        func write(
            context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?
        ) {
            let exchange = unwrapOutboundIn(data)
            (answer, response, isSent) = (exchange.answer, nil, false)
            var head = HTTPRequestHead(
                version: .http1_1, method: exchange.request.method, uri: exchange.request.target)
            head.headers = exchange.request.headers
            context.write(wrapOutboundOut(.head(head)), promise: nil)
            var body = exchange.request.body
            while let part = body.readSlice(length: min(body.readableBytes, Self.partByteCount)),
                part.readableBytes > 0
            {
                context.write(wrapOutboundOut(.body(.byteBuffer(part))), promise: nil)
            }
            let sent = context.eventLoop.makePromise(of: Void.self)
            sent.futureResult.assumeIsolated().whenSuccess { self.isSent = true }
            sent.futureResult.cascade(to: promise)
            context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: sent)
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            switch unwrapInboundIn(data) {
            case .head(let head):
                response = HTTPResponse(status: head.status, headers: head.headers)
            case .body(var part):
                guard let byteCount = response?.body.readableBytes,
                    byteCount + part.readableBytes <= Self.byteCountMax
                else { return fail(context, HTTPFailure.tooLarge) }
                response?.body.writeBuffer(&part)
            case .end:
                guard let answer, let response else { return }
                (self.answer, self.response) = (nil, nil)
                // A connection cannot be reused if the server responded before the whole request was sent.
                let mayStay =
                    isSent
                    && response.headers[canonicalForm: "connection"].allSatisfy {
                        $0.lowercased() != "close"
                    }
                if !mayStay { context.close(promise: nil) }
                answer.succeed(response)
            }
        }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            if event is IdleStateHandler.IdleStateEvent { fail(context, HTTPFailure.silent) }
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) { fail(context, error) }

        func channelInactive(context: ChannelHandlerContext) {
            fail(context, HTTPFailure.closed)
            context.fireChannelInactive()
        }

        private func fail(_ context: ChannelHandlerContext, _ error: any Error) {
            let answer = answer
            (self.answer, response) = (nil, nil)
            // Closing fails the pending writes, whose error would otherwise replace this one.
            answer?.fail(error)
            context.close(promise: nil)
        }
    }
#endif
