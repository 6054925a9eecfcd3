import NIOCore
import NIOHTTP2

/// Receives data, and writes answers during long reads.
extension HTTP2Connection {
    /// How long frames are read before the answers to them are written.
    private static let turnMax: TimeAmount = .microseconds(400)
    /// The same in bytes of data: a read may bring a thousand small messages.
    private static let turnByteCountMax = HTTP2FrameReader.partByteCountMax
    /// How many frames are taken between two readings of the clock.
    private static let untimedFrameCountMax = 8

    func take(_ part: HTTP2DataPart) throws(HTTP2ConnectionError) {
        guard
            let stream = try admitData(
                part.byteCount, windowByteCount: part.windowByteCount, on: part.streamID,
                isEnd: part.isEnd)
        else { return }
        stream.received(part.bytes, isEnd: part.isEnd)
        inputTaken(stream, isEnd: part.isEnd)
    }

    func take(
        _ block: CompressedBlock, on id: HTTP2StreamID, isEnd: Bool
    ) throws(HTTP2ConnectionError) {
        guard
            let stream = try admitData(
                block.byteCount, windowByteCount: block.byteCount, on: id, isEnd: isEnd)
        else { return }
        guard !stream.isPlainHTTP else {
            return try fail(
                stream, HTTP2StreamError(.protocolError, "received compressed data outside a call"))
        }
        stream.received(block, isEnd: isEnd)
        // Corrupt data ends its stream, and must count against the limit for failed streams.
        if stream.hasCorruptData { try limits.streamErrorCame() }
        inputTaken(stream, isEnd: isEnd)
    }

    /// Counts data against the limits and the windows.
    ///
    /// - Returns: the stream that receives the data; `nil` if the data is dropped.
    private func admitData(
        _ byteCount: Int, windowByteCount: Int, on id: HTTP2StreamID, isEnd: Bool
    ) throws(HTTP2ConnectionError) -> HTTP2Stream? {
        try limits.dataCame(byteCount, isEnd: isEnd)
        guard window.received(windowByteCount) else {
            throw HTTP2ConnectionError(
                .flowControlError, "received more data than the connection's window allows")
        }
        if let increment = window.takeIncrement() { openWindow(of: .rootStream, by: increment) }
        guard let stream = find(id) else {
            guard !isIdle(id) else {
                throw HTTP2ConnectionError(
                    .protocolError, "received data on an idle stream")
            }
            try checkClosed(id, isHeaders: false)
            return nil
        }
        guard stream.countReceived(windowByteCount) else {
            try fail(
                stream,
                HTTP2StreamError(
                    .flowControlError, "received more data than the stream's window allows"))
            return nil
        }
        if let error = stream.state.receivedData(byteCount, isEnd: isEnd) {
            try fail(stream, error)
            return nil
        }
        note(stream)
        return stream
    }

    /// Has a stream read more of its large message from the socket directly into the message's buffer.
    ///
    /// - Returns: whether it has.
    func readBody() throws(HTTP2ConnectionError) -> Bool {
        guard let open = reader.openData, open.byteCount >= PlainSocket.byteCountMin, !hasFailed,
            let socket, let stream = find(open.streamID)
        else { return false }
        let byteCount = stream.fill(PlainSocket.byteCountMin...open.byteCount, by: socket.read)
        if let failure = socket.takeFailure() { handler.note(failure) }
        guard byteCount > 0, let frame = reader.passed(byteCount) else { return false }
        try take(frame)
        answerIfLong()
        return true
    }

    // MARK: Turns

    /// During a long read, writes the answers that are ready, so that the peer can work on them at the same
    /// time.
    func answerIfLong() {
        if turnByteCount < Self.turnByteCountMax {
            untimedFrameCount += 1
            guard untimedFrameCount >= Self.untimedFrameCountMax else { return }
            untimedFrameCount = 0
            guard NIODeadline.now() - turnBegan >= Self.turnMax else { return }
        }
        turnByteCount = 0
        completeReads()
        handler.writeDuringRead()
        turnBegan = .now()
    }

    func note(_ stream: HTTP2Stream) {
        guard !stream.isRead else { return }
        stream.isRead = true
        read.append(stream)
    }

    func completeReads() {
        var read: [HTTP2Stream] = []
        swap(&read, &self.read)
        for stream in read { stream.readCompleted() }
        read.removeAll(keepingCapacity: true)
        if self.read.isEmpty { swap(&read, &self.read) }
    }
}
