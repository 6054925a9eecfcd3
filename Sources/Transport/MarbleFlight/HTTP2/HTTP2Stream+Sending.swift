import DequeModule
import NIOCore
import NIOHPACK
import NIOHTTP2

/// What a stream's user writes is sent at once, or queued here until the connection can send it.
extension HTTP2Stream {
    enum Outgoing {
        case headers(HPACKHeaders, isEnd: Bool, EventLoopPromise<Void>?)
        case data(ByteBuffer, isEnd: Bool, WriteCompletion?)
    }

    enum Progress {
        /// Nothing waits any more.
        case done
        /// More can be sent when it is its turn again.
        case more
        /// The peer has to open the stream's window first.
        case blocked
    }

    func sendHeaders(_ headers: HPACKHeaders, endStream: Bool, promise: EventLoopPromise<Void>?) {
        guard begins(endStream, WriteCompletion(promise)) else { return }
        let kind: HTTP2FieldRules.Kind =
            hasSentHead ? .trailers : state.isServer ? .response : .request
        hasSentHead = true
        if unsent.isEmpty, let block = connection.encoder.cachedBlock(of: headers, as: kind),
            connection.admits(self)
        {
            return connection.write(block: block, endStream, of: self, promise)
        }
        if let reason = HTTP2FieldRules.violation(of: headers, as: kind) {
            let error = HTTP2StreamError(.internalError, "these headers can't be sent: \(reason)")
            promise?.fail(error)
            return failed(error)
        }
        if unsent.isEmpty, connection.admits(self) {
            connection.write(headers, validAs: kind, endStream, of: self, promise)
        } else {
            wait(.headers(headers, isEnd: endStream, promise))
        }
    }

    /// Sends headers ahead of those of the answer, such as `100 Continue` (RFC 9113, 8.1).
    func sendInterimHeaders(_ headers: HPACKHeaders) {
        guard isOpen, !hasSentHead else { return }
        connection.write(headers, false, of: self, nil)
    }

    func sendData(_ bytes: ByteBuffer, endStream: Bool, promise: EventLoopPromise<Void>?) {
        sendData(bytes, endStream: endStream, completion: WriteCompletion(promise))
    }

    func sendData(_ bytes: ByteBuffer, endStream: Bool, completion: WriteCompletion?) {
        guard begins(endStream, completion) else { return }
        var rest = bytes
        if unsent.isEmpty, connection.admits(self) {
            while connection.writePart(of: &rest, endStream, of: self, completion) {
                if rest.readableBytes == 0 { return }
                guard isOpen else {
                    completion?.fail(ChannelError.alreadyClosed)
                    return
                }
            }
        }
        wait(.data(rest, isEnd: endStream, completion))
    }

    /// Whether output is still possible; if not, fails the write. Records whether this is the last output.
    private func begins(_ isEnd: Bool, _ completion: WriteCompletion?) -> Bool {
        guard isOpen, !isOutputComplete else {
            completion?.fail(ChannelError.alreadyClosed)
            return false
        }
        isOutputComplete = isEnd
        return true
    }

    private func wait(_ outgoing: Outgoing) {
        unsent.append(outgoing)
        connection.wait(self)
    }

    /// Sends some of what is queued: one frame of data at most, and headers.
    func sendWaiting() -> Progress {
        var isDataSent = false
        while let next = unsent.first {
            switch next {
            case .headers(let headers, let isEnd, let promise):
                unsent.removeFirst()
                connection.write(headers, isEnd, of: self, promise)
            case .data(var bytes, let isEnd, let completion):
                if bytes.readableBytes > 0 {
                    if outboundWindow.byteCount <= 0 { return .blocked }
                    if isDataSent { return .more }
                }
                unsent.removeFirst()
                let isSent = connection.writePart(of: &bytes, isEnd, of: self, completion)
                // Callbacks of the write may have ended the stream.
                guard isOpen else {
                    if !isSent || bytes.readableBytes > 0 {
                        completion?.fail(ChannelError.alreadyClosed)
                    }
                    return .done
                }
                if !isSent || bytes.readableBytes > 0 {
                    unsent.prepend(.data(bytes, isEnd: isEnd, completion))
                }
                if !isSent { return .more }
                isDataSent = true
            }
        }
        return .done
    }

    func dropUnsent() {
        guard !unsent.isEmpty else { return }
        let dropped = unsent
        unsent = []
        for outgoing in dropped {
            switch outgoing {
            case .headers(_, _, let promise): promise?.fail(ChannelError.alreadyClosed)
            case .data(_, _, let completion): completion?.fail(ChannelError.alreadyClosed)
            }
        }
    }
}
