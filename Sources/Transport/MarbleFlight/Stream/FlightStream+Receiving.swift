import NIOCore
import NIOHPACK

extension FlightStream {
    /// An array for more messages than this isn't kept for the next read.
    private static let keptMessageCapacity = 8192

    /// Accepts messages of this size from now on, even if the server's limit is lower. On the event loop.
    package func acceptMessages(upTo byteCount: Int) {
        assembler.messageByteCountMax = max(assembler.messageByteCountMax, byteCount)
    }

    /// Stops the delivery of messages. What the peer may still send is bounded by the HTTP/2 window,
    /// which isn't replenished while reading is paused.
    public func pauseReading() {
        if isOutsideEventLoop { return eventLoop.execute { self.pauseReading() } }
        guard !isReadingPaused else { return }
        isReadingPaused = true
        meter.readingPaused()
        if !isInputDiscarded { transport?.setReading(false) }
    }

    /// Resumes the delivery of messages on the next event loop tick.
    public func resumeReading() {
        if isOutsideEventLoop { return eventLoop.execute { self.resumeReading() } }
        guard isReadingPaused else { return }
        isReadingPaused = false
        assembler.decompressedTaken()
        eventLoop.assumeIsolated().execute { self.goOnReading() }
    }

    /// `setReading(true)` comes last, as it delivers at once what has arrived meanwhile.
    private func goOnReading() {
        deliver()
        guard !isReadingPaused, !assembler.hasWaitingMessages, phase != .closed else { return }
        transport?.setReading(true)
    }

    func dataReceived(_ chunk: ByteBuffer, endStream: Bool) {
        guard phase == .open, closeReason == nil else { return }
        meter.received(byteCount: chunk.readableBytes)
        if isInputDiscarded { return inputEnded = inputEnded || endStream }
        let countBefore = received.count
        var failure = assembler.append(chunk, kind: inboundKind, messages: &received)
        while failure == nil, assembler.wantedCredit != nil, payForInput() {
            failure = assembler.resume(kind: inboundKind, messages: &received)
        }
        if let failure { return fail(role == .client ? failure.ofAnswer : failure) }
        messagesCame(received.count - countBefore)
        if assembler.hasWaitingMessages { transport?.setReading(false) }
        guard endStream else { return }
        inputReceivedCompletely()
        if role == .client, closeReason == nil { closeReason = .withoutStatus }
    }

    func fill(
        _ byteCounts: ClosedRange<Int>, by read: (UnsafeMutableRawBufferPointer) -> Int
    ) -> Int {
        guard phase == .open, closeReason == nil else { return 0 }
        let filled = assembler.fill(byteCounts, by: read)
        meter.received(byteCount: filled)
        return filled
    }

    func inputReceivedCompletely() {
        inputEnded = true
        checkInputEnd()
    }

    private var methodName: String { builtIn?.label ?? method.rawValue }

    private func messagesCame(_ count: Int) {
        inputMessageCount += count
        guard hasSingleInput, inputMessageCount > 1, ending == .none else { return }
        fail(.requestCount(methodName, "several"))
    }

    private func checkInputEnd() {
        if assembler.hasWaitingMessages || isInputDiscarded { return }
        if assembler.hasPartialMessage {
            fail(FlightError(.internal, "the stream ended in the middle of a message"))
        } else if hasSingleInput, inputMessageCount == 0 {
            fail(.requestCount(methodName, "none"))
        }
    }

    /// Goes on with some of the messages that wait. Reading from the peer goes on when none is left.
    private func resumeWaitingMessages() {
        guard payForInput() else { return waitForMemory() }
        let countBefore = received.count
        if let error = assembler.resume(kind: inboundKind, messages: &received) {
            return fail(role == .client ? error.ofAnswer : error)
        }
        messagesCame(received.count - countBefore)
        guard !assembler.hasWaitingMessages else { return }
        if inputEnded { checkInputEnd() }
        transport?.setReading(true)
        scheduleDelivery()
    }

    private func scheduleDelivery() {
        guard !isDeliveryScheduled else { return }
        isDeliveryScheduled = true
        eventLoop.assumeIsolated().execute {
            self.isDeliveryScheduled = false
            self.deliver()
        }
    }

    /// Hands over what came, in the order: messages, end of input, end of the stream.
    func deliver() {
        guard !isDelivering, !isReadingPaused, phase != .closed else { return }
        isDelivering = true
        defer { isDelivering = false }
        if assembler.hasWaitingMessages, received.isEmpty {
            assembler.decompressedTaken()
            resumeWaitingMessages()
        }
        if !received.isEmpty {
            var batch: [FlightData] = []
            swap(&batch, &received)
            handOverMemory()
            meter.delivered(messageCount: batch.count)
            delegate?.flightStream(self, received: &batch)
            endPauseOfEnded()
            batch.removeAll(keepingCapacity: batch.capacity <= Self.keptMessageCapacity)
            if received.isEmpty { swap(&batch, &received) }
            if !isReadingPaused { assembler.decompressedTaken() }
        }
        guard !isReadingPaused, received.isEmpty, phase != .closed else { return }
        // In the loop's next turn, so that no stream monopolizes it.
        if assembler.hasWaitingMessages {
            if inbound?.isWaiting != true { scheduleDelivery() }
            return
        }
        if inputEnded, !isInputEndDelivered {
            isInputEndDelivered = true
            delegate?.flightStreamInputEnded(self)
            endPauseOfEnded()
        }
        if isClosing, !isReadingPaused { close() }
    }

    /// Ends the call because of what the peer did: a server answers with the error as its status, a
    /// client cancels.
    func fail(_ error: FlightError) {
        guard closeReason == nil, phase != .closed else { return }
        guard role == .server, ending == .none, phase == .open else { return abort(error) }
        closeReason = error
        dropUndelivered()
        finish(error)
    }

    /// Ends the call at once, and the HTTP/2 stream with `RST_STREAM`.
    func abort(_ error: FlightError) {
        guard phase != .closed else { return }
        if closeReason == nil { closeReason = error }
        dropUndelivered()
        if let transport {
            transport.close()
        } else {
            isReadingPaused = false
            isClosing = true
            deliver()
        }
    }

    /// The HTTP/2 stream is gone. Messages that came before are still delivered.
    func transportEnded() {
        guard phase != .closed, !isClosing else { return }
        transport = nil
        if isUnsent, closeReason == nil { return returnToPool() }
        isClosing = true
        endPauseOfEnded()
        if isDelivering { return }
        deliver()
    }

    /// Ends the pause of reading when the stream has ended without a complete answer, so that this is
    /// reported at once. A complete answer waits until reading is resumed.
    private func endPauseOfEnded() {
        guard isClosing, closeReason != nil || receivedStatus == nil else { return }
        isReadingPaused = false
    }

    private func close() {
        phase = .closed
        deadlineTask?.cancel()
        deadlineTask = nil
        progressTask?.cancel()
        progressTask = nil
        outgoing = OutgoingMessages()
        assembler.reset()
        inbound?.abandon()
        (context, inbound, overhead, unread, prepaid) = (nil, nil, nil, nil, nil)
        isWritable = false
        let error = closingError()
        // A server's call is counted by the status that the client gets, also if the stream itself ended
        // without an error.
        meter.ended(error ?? finalStatus)
        span?.end(error ?? finalStatus, role)
        span = nil
        endMiddleware(error)
        connection = nil
        poolConnection?.callEnded(error)
        poolConnection = nil
        let closedDelegate = delegate
        delegate = nil
        closedDelegate?.flightStream(self, closed: error)
    }

    private func closingError() -> FlightError? {
        switch role {
        case .client:
            if let closeReason { return closeReason }
            if let receivedStatus { return receivedStatus }
            if let failure = connection?.failure { return failure }
            return FlightError(
                .unavailable,
                "the connection to \(peerName) ended before the call's status arrived; the server may "
                    + "have stopped: try again")
        case .server:
            if let closeReason { return closeReason }
            if ending == .written { return nil }
            if let failure = connection?.failure { return failure }
            return FlightError(
                .unavailable,
                "the connection to \(peerName) ended before the call was finished")
        }
    }
}
