import NIOCore

/// A byte stream over the messages of a reliable RDMA connection. It is confined to its event loop.
///
/// Received data is copied out of its buffer at once, and the buffer is posted again. Backpressure withholds credits, which
/// limits undelivered data to one window.
final class RDMAStream<Queue: RDMAQueuePair>: ByteStream, @unchecked Sendable {
    private enum Phase {
        case open
        /// Closed by this end, and waiting for the accepted bytes to be acknowledged.
        case lingering(Scheduled<Void>)
        case released
    }

    /// A message starts with the credits that it returns.
    private static var headerByteCount: Int { MemoryLayout<UInt32>.size }
    /// Longer than the device takes to give up on a silent peer, so that this failure is reported.
    static var lingerMax: TimeAmount { .seconds(10) }
    /// A device notices a vanished peer only when it sends. Without keepalives, an idle connection would keep its locked memory.
    static var keepaliveInterval: TimeAmount { .seconds(10) }

    let eventLoop: any EventLoop
    let localAddress: SocketAddress?
    let remoteAddress: SocketAddress?

    private let queue: Queue
    private let onFailure: (RDMAError) -> Void
    private var phase: Phase = .open
    private var delegate: (any ByteStreamDelegate)?
    private var keepalive: RepeatedTask?
    private var credits: RDMACredits
    private var completions: [RDMACompletion] = []

    private let messageByteCountMax: Int
    private var freeBuffers: [Int]
    /// The message that `write` appends to. A credit is available for it.
    private var unsent: (buffer: Int, byteCount: Int)?
    private var isWriterWaiting: Bool = false

    private var undelivered: ByteBuffer?
    private var isReading: Bool = true

    /// - Parameter onFailure: Called if the fabric fails or the peer violates the protocol, even after ``close()``.
    init(
        _ queue: Queue, window: RDMAGreeting.Window, peerWindow: RDMAGreeting.Window,
        eventLoop: any EventLoop, localAddress: SocketAddress? = nil,
        remoteAddress: SocketAddress? = nil, onFailure: @escaping (RDMAError) -> Void
    ) {
        self.queue = queue
        self.eventLoop = eventLoop
        self.localAddress = localAddress
        self.remoteAddress = remoteAddress
        self.onFailure = onFailure
        credits = RDMACredits(window: window.messageCount, peerWindow: peerWindow.messageCount)
        messageByteCountMax = min(queue.sendBuffer(0).count, peerWindow.messageByteCount)
        freeBuffers = Array(0..<queue.sendBufferCount)
    }

    // MARK: ByteStream

    func start(_ delegate: any ByteStreamDelegate) {
        self.delegate = delegate
        keepalive = eventLoop.scheduleRepeatedTask(
            initialDelay: Self.keepaliveInterval, delay: Self.keepaliveInterval
        ) { _ in self.sendKeepalive() }
        eventLoop.execute { self.poll() }
    }

    func write(_ bytes: inout ByteBuffer) {
        while bytes.readableBytes > 0, case .open = phase {
            guard var message = unsent ?? beginMessage() else {
                isWriterWaiting = true
                return
            }
            let room = queue.sendBuffer(message.buffer)[message.byteCount..<messageByteCountMax]
            message.byteCount += bytes.readWithUnsafeReadableBytes { source in
                let part = UnsafeRawBufferPointer(rebasing: source.prefix(room.count))
                UnsafeMutableRawBufferPointer(rebasing: room).copyMemory(from: part)
                return part.count
            }
            unsent = message
            if message.byteCount == messageByteCountMax { flush() }
        }
    }

    func flush() {
        guard case .open = phase, let message = unsent.take() else { return }
        send(message.buffer, byteCount: message.byteCount)
    }

    func setReading(_ isReading: Bool) {
        self.isReading = isReading
        if isReading, undelivered != nil { eventLoop.execute { self.poll() } }
    }

    func close() {
        delegate = nil
        undelivered = nil
        flush()
        guard case .open = phase else { return }
        phase = .lingering(eventLoop.scheduleTask(in: Self.lingerMax) { self.end(nil) })
        poll()
    }

    // MARK: Events of the connection

    /// Processes the pending completions.
    func poll() {
        guard takeCompletions() else { return }
        if isReading { deliver() }
        if isWriterWaiting, credits.canSendData, !freeBuffers.isEmpty {
            isWriterWaiting = false
            delegate?.streamIsWritable()
        }
        switch phase {
        case .open:
            if credits.isCreditMessageDue, let buffer = freeBuffers.popLast() {
                send(buffer, byteCount: Self.headerByteCount)
            }
        case .lingering:
            if freeBuffers.count == queue.sendBufferCount { end(nil) }
        case .released:
            break
        }
    }

    /// The peer has disconnected, or this end can't continue. Data that has arrived is still delivered.
    func disconnected(_ error: RDMAError?) {
        if takeCompletions() { end(error) }
    }

    // MARK: Private

    private func beginMessage() -> (buffer: Int, byteCount: Int)? {
        guard credits.canSendData, let buffer = freeBuffers.popLast() else { return nil }
        return (buffer, Self.headerByteCount)
    }

    private func send(_ buffer: Int, byteCount: Int) {
        let returned = credits.send(hasPayload: byteCount > Self.headerByteCount)
        queue.sendBuffer(buffer).storeBytes(of: UInt32(returned).littleEndian, as: UInt32.self)
        do {
            try queue.postSend(buffer, byteCount: byteCount)
        } catch {
            fail(error)
        }
    }

    private func sendKeepalive() {
        guard case .open = phase, freeBuffers.count == queue.sendBufferCount else { return }
        do {
            try queue.postKeepalive(freeBuffers.removeLast())
        } catch {
            fail(error)
        }
    }

    /// Returns whether the connection still exists.
    private func takeCompletions() -> Bool {
        if case .released = phase { return false }
        completions.removeAll(keepingCapacity: true)
        queue.poll(into: &completions)
        do throws(RDMAError) {
            // Sends and receives complete in no common order, so data or the cause of a failure may follow a flush.
            var isFlushed = false
            for completion in completions {
                switch completion {
                case .sent(let buffer):
                    freeBuffers.append(buffer)
                case .received(let buffer, let byteCount):
                    try receive(buffer, byteCount: byteCount)
                case .flushed:
                    isFlushed = true
                case .failed(let error):
                    throw error
                }
            }
            if isFlushed { end(nil) }
            return !isFlushed
        } catch {
            fail(error)
            return false
        }
    }

    private func receive(_ buffer: Int, byteCount: Int) throws(RDMAError) {
        let message = queue.receiveBuffer(buffer)
        guard byteCount >= Self.headerByteCount, byteCount <= message.count else {
            throw .protocolViolation("it sent a message of \(byteCount) bytes")
        }
        let returned = UInt32(littleEndian: message.loadUnaligned(as: UInt32.self))
        let payload = UnsafeRawBufferPointer(rebasing: message[Self.headerByteCount..<byteCount])
        try credits.receive(credits: Int(returned), hasPayload: !payload.isEmpty)
        if !payload.isEmpty, case .open = phase,
            undelivered?.writeBytes(payload) == nil
        {
            undelivered = ByteBuffer(bytes: payload)
        }
        try queue.postReceive(buffer)
    }

    private func deliver() {
        guard let delegate, let bytes = undelivered.take() else { return }
        credits.consumeReceived()
        delegate.streamReceived(bytes)
        self.delegate?.streamReadComplete()
    }

    private func fail(_ error: RDMAError) {
        onFailure(error)
        end(error)
    }

    private func end(_ error: RDMAError?) {
        if case .released = phase { return }
        if case .lingering(let timer) = phase { timer.cancel() }
        phase = .released
        keepalive.take()?.cancel()
        queue.release()
        // The delegate may be in the middle of a call to this stream.
        eventLoop.execute {
            self.deliver()
            self.delegate.take()?.streamEnded(error)
        }
    }
}
