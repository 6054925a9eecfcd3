import NIOCore

extension FlightStream {
    /// How many bytes of an incomplete message must arrive within the timeout for the call to go on.
    /// Many calls of a node may share one slow link, so that less is required of them.
    private var progressByteCountMin: Int {
        let isTrusted = connection?.authentication == nil || identity?.role == .peer
        return linkReporter != nil && isTrusted ? 16 << 10 : 1 << 20
    }

    /// Called after each read: starts the timeout for what the peer has to send.
    func watchProgress() {
        guard let timeout = limits.messageTimeout, progressTask == nil, isAwaitingPeer else {
            return
        }
        let messageCount = inputMessageCount
        let byteCount = assembler.partialByteCount
        progressTask = eventLoop.assumeIsolated().scheduleTask(in: timeout) {
            self.progressTask = nil
            self.checkProgress(since: messageCount, byteCount)
        }
    }

    /// Whether the peer has to send something: the rest of a message, or the call's only request.
    private var isAwaitingPeer: Bool {
        guard phase == .open, ending == .none, !inputEnded, closeReason == nil else { return false }
        return assembler.hasPartialMessage || (hasSingleInput && inputMessageCount == 0)
    }

    private func checkProgress(since messageCount: Int, _ byteCount: Int) {
        let isSlow =
            isAwaitingPeer && !isReadingPaused && !assembler.hasWaitingMessages
            && messageCount == inputMessageCount
            && assembler.partialByteCount - byteCount < progressByteCountMin
        guard isSlow else { return watchProgress() }
        fail(
            FlightError(
                .deadlineExceeded,
                "timed out waiting for a complete message; send it without pauses, or send smaller "
                    + "ones"))
    }
}

extension FlightError {
    /// gRPC, `doc/statuscodes.md`: "Request cardinality violation".
    static func requestCount(_ method: String, _ count: String) -> FlightError {
        FlightError(
            .unimplemented,
            "\(method) takes exactly one request message, and the call has \(count)")
    }
}
