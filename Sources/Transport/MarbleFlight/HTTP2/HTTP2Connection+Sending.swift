import DequeModule
import NIOCore
import NIOHPACK
import NIOHTTP2

extension HTTP2Connection {
    /// Data up to this size is copied to the buffer of the frames; larger data is written as a buffer of its
    /// own, without a copy.
    private static let copiedByteCountMax = 16 << 10
    /// How many bytes of frames without flow control, such as headers, may be written while the channel isn't
    /// writable.
    private static let untakenByteCountMax = 1 << 20
    /// The largest HPACK table that is used, also if the peer allows a larger one.
    private static let headerTableByteCountMax = 4096

    // MARK: Frames of streams

    /// - Parameter kind: The kind as which the headers were validated, if it is known.
    func write(
        _ headers: HPACKHeaders, validAs kind: HTTP2FieldRules.Kind? = nil, _ isEnd: Bool,
        of stream: HTTP2Stream, _ promise: EventLoopPromise<Void>?
    ) {
        guard let id = stream.id else { return }
        limits.workWasSent()
        do {
            try output.write(WriteCompletion(promise)) { bytes in
                try encode(headers, kind, id, isEnd, to: &bytes)
            }
        } catch {
            fail(HTTP2ConnectionError(.internalError, "headers can't be compressed: \(error)"))
        }
        if isEnd { outputEnded(stream) }
    }

    /// Writes a block of headers from the encoder's cache.
    func write(
        block: ByteBuffer, _ isEnd: Bool, of stream: HTTP2Stream, _ promise: EventLoopPromise<Void>?
    ) {
        guard let id = stream.id else { return }
        limits.workWasSent()
        output.write(WriteCompletion(promise)) { bytes in
            HTTP2FrameHeader(
                .headers, isEnd ? [.endHeaders, .endStream] : .endHeaders, on: id,
                byteCount: block.readableBytes
            ).write(to: &bytes)
            bytes.writeImmutableBuffer(block)
        }
        if isEnd { outputEnded(stream) }
    }

    /// Compresses directly into the output, after space that is reserved for the frame's header.
    private func encode(
        _ headers: HPACKHeaders, _ kind: HTTP2FieldRules.Kind?, _ id: HTTP2StreamID, _ isEnd: Bool,
        to bytes: inout ByteBuffer
    ) throws {
        let start = bytes.writerIndex
        bytes.writeRepeatingByte(0, count: HTTP2FrameHeader.byteCount)
        do {
            try encoder.encode(headers, validAs: kind, to: &bytes)
        } catch {
            bytes.moveWriterIndex(to: start)
            throw error
        }
        let block = start + HTTP2FrameHeader.byteCount
        let byteCount = bytes.writerIndex - block
        guard byteCount > peer.frameByteCountMax else {
            HTTP2FrameHeader(
                .headers, isEnd ? [.endHeaders, .endStream] : .endHeaders, on: id,
                byteCount: byteCount
            ).set(in: &bytes, at: start)
            return
        }
        let whole = bytes.getSlice(at: block, length: byteCount) ?? ByteBuffer()
        bytes.moveWriterIndex(to: start)
        bytes.writeHeaders(id, whole, isEnd: isEnd, frameByteCountMax: peer.frameByteCountMax)
    }

    /// Writes as much of the bytes as one frame may have now, and removes it from them.
    ///
    /// - Parameter isEnd: Whether the stream ends with the last of the bytes.
    /// - Returns: `false`: nothing may be sent now.
    func writePart(
        of bytes: inout ByteBuffer, _ isEnd: Bool, of stream: HTTP2Stream,
        _ completion: WriteCompletion?
    ) -> Bool {
        guard let id = stream.id else { return false }
        var byteCount = bytes.readableBytes
        if byteCount > 0 {
            guard isWritable else { return false }
            byteCount = min(byteCount, outboundWindow.byteCount, stream.outboundWindow.byteCount)
            guard byteCount > 0 else { return false }
            byteCount = min(byteCount, peer.frameByteCountMax)
            if let link {
                guard link.allows(bytes.readableBytes) else { return false }
                byteCount = min(byteCount, link.frameByteCountMax)
            }
        }
        let readyByteCount = bytes.readableBytes
        guard let part = bytes.readSlice(length: byteCount) else { return false }
        limits.workWasSent()
        outboundWindow.sent(byteCount)
        stream.outboundWindow.sent(byteCount)
        let isLast = bytes.readableBytes == 0
        let block = link?.prepare(part, of: readyByteCount, &output)
        let payload = block?.bytes ?? part
        let isCopied = payload.readableBytes <= Self.copiedByteCountMax
        output.write(isLast && isCopied ? completion : nil) { output in
            if let block {
                output.writeHeader(of: block, on: id, isEnd: isEnd && isLast)
            } else {
                HTTP2FrameHeader(
                    .data, isEnd && isLast ? .endStream : [], on: id, byteCount: byteCount
                ).write(to: &output)
            }
            if isCopied { output.writeImmutableBuffer(payload) }
        }
        if !isCopied {
            takeOutput()
            writeToChannel(payload, isLast ? completion : nil)
        }
        if let link {
            link.frameWritten(&output)
            link.pauseIfLong(self)
        }
        if isEnd, isLast { outputEnded(stream) }
        return true
    }

    private func outputEnded(_ stream: HTTP2Stream) {
        stream.state.outputEnded()
        if stream.state.isClosed { remove(stream, reason: nil, isReset: false) }
    }

    func openWindow(of id: HTTP2StreamID, by increment: Int) {
        output.write { $0.writeWindowUpdate(id, by: increment) }
        flush()
    }

    /// Sends data of the streams that wait for the connection's window, the link or the socket, one frame of
    /// each in turn.
    func sendWaiting() {
        guard !isSendingWaiting else { return }
        isSendingWaiting = true
        defer { isSendingWaiting = false }
        var hasSent = false
        while isWritable, outboundWindow.byteCount > 0, link?.isOpen != false,
            let stream = waiting.popFirst()
        {
            stream.isWaiting = false
            hasSent = true
            if case .more = stream.sendWaiting() { wait(stream) }
        }
        if hasSent { flush() }
    }

    // MARK: Frames of the connection

    /// Writes a frame of one of the handlers after this one: GOAWAY or PING.
    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        switch unwrapOutboundIn(data).payload {
        case .goAway(let lastStreamID, let code, let debugData):
            writeGoAway(lastStreamID, code, debugData, promise)
        case .ping(let data, let isAcknowledgement):
            output.write(WriteCompletion(promise)) {
                $0.writePing(data, isAcknowledgement: isAcknowledgement)
            }
            if !isAcknowledgement { pingWasSent() }
        default:
            promise?.fail(ChannelError.operationUnsupported)
        }
    }

    /// Flushes first, so that what was written before, such as GOAWAY with its reason, is still sent.
    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        takeOutput()
        context.flush()
        context.close(mode: mode, promise: promise)
    }

    func take(_ settings: [HTTP2SettingValue]) throws(HTTP2ConnectionError) {
        let windowBefore = peer.streamWindowByteCount
        try peer.take(settings, isServer: role == .client)
        encoder.setTableByteCount(
            min(peer.headerTableByteCount, Self.headerTableByteCountMax))
        output.write { $0.writeSettingsAcknowledgement() }
        negotiateLink()
        flush()
        let delta = peer.streamWindowByteCount - windowBefore
        if delta != 0 {
            for stream in allStreams where stream.isOpen {
                guard stream.outboundWindow.changed(by: delta) else {
                    throw HTTP2ConnectionError(.flowControlError, "a window is too large")
                }
                if !stream.unsent.isEmpty { wait(stream) }
            }
        }
        admitWaiting()
        sendWaiting()
    }

    // MARK: The socket

    func takeOutput() {
        guard !output.isEmpty else { return }
        let bytes = output.take()
        // Only what is written to a channel that is unwritable already counts: it contains no data, as data
        // isn't written then.
        let wasWritable = isWritable
        writeToChannel(bytes, output.takeCompletion())
        guard !wasWritable, !hasFailed else { return }
        untakenByteCount += bytes.readableBytes
        guard untakenByteCount > Self.untakenByteCountMax else { return }
        fail(HTTP2ConnectionError(.enhanceYourCalm, "the peer isn't reading from the connection"))
    }

    private func writeToChannel(_ bytes: ByteBuffer, _ completion: WriteCompletion?) {
        guard let context else {
            completion?.fail(ChannelError.ioOnClosedChannel)
            return
        }
        channelWriteCount += 1
        let promise = completion?.makePromise(on: eventLoop) { [self, channelWriteCount] in
            acceptedWriteCount = channelWriteCount
        }
        context.write(wrapOutboundOut(.byteBuffer(bytes)), promise: promise)
    }

    /// Writes directly to the socket if the channel is known to hold no earlier bytes. Otherwise, and for what
    /// the socket doesn't accept, writes through the channel.
    private func flushNow() {
        if acceptedWriteCount == channelWriteCount, let socket {
            guard !output.isEmpty else { return }
            output.send(to: socket)
            if output.isEmpty {
                let completion = output.takeCompletion()
                completion?.succeed()
                return
            }
        }
        takeOutput()
        context?.flush()
    }

    func flush(context: ChannelHandlerContext) {
        flush()
    }

    /// Flushes at once or, while the connection reads or writes, once at the end of that for all streams.
    func flush() {
        if isReading || handler.isWriting {
            isFlushWaiting = true
        } else {
            flushNow()
        }
    }

    func flushIfNeeded() {
        // A flush may end streams, which may write further frames.
        while isFlushWaiting {
            isFlushWaiting = false
            flushNow()
        }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        isWritable = context.channel.isWritable
        untakenByteCount = 0
        for stream in allStreams { stream.connectionWritabilityChanged(isWritable) }
        if isWritable { sendWaiting() }
        context.fireChannelWritabilityChanged()
    }
}
