import NIOCore

/// The end of a session that supplies a ``MultipathStream`` with subflows. Called on the stream's event loop.
protocol MultipathSession: AnyObject {
    /// Whether the other end may use large buffers and raise alarms.
    var isTrusted: Bool { get }
    /// Called several times a second.
    func streamTicked(now: NIODeadline)
    /// The stream has ended and closed its subflows.
    func streamFinished()
}

/// Runs a ``MultipathCore`` on sockets and a timer.
final class MultipathStream: ByteStream, @unchecked Sendable {
    // Sendable because references travel to the event loop; all state is used there.

    /// The bytes that have passed through a path's subflows.
    struct Traffic {
        var sentByteCount = 0
        var receivedByteCount = 0
    }

    /// The capacity of each buffer once the other end is trusted.
    private static let capacity = 64 << 20

    let eventLoop: any EventLoop
    let localAddress: SocketAddress?
    let remoteAddress: SocketAddress?
    private(set) var core = MultipathCore()
    private(set) var traffic = [Traffic](repeating: Traffic(), count: MultipathCore.pathCountMax)

    private let alarm: PathAlarm
    private var session: (any MultipathSession)?
    private var delegate: (any ByteStreamDelegate)?
    private var subflows = [Subflow?](repeating: nil, count: MultipathCore.pathCountMax)
    private var timer: (deadline: NIODeadline, task: Scheduled<Void>)?
    private var isTrusted = false
    private var isClosed = false
    private var isFinishing = false
    private var isWriterWaiting = false
    private var isDelivering = false
    private var isReadIncomplete = false
    private var isTransmitting = false
    private var isTransmissionDue = false

    /// Creates a stream without subflows. The session attaches the first one next.
    init(
        localAddress: SocketAddress?, remoteAddress: SocketAddress?, session: any MultipathSession,
        alarm: PathAlarm, eventLoop: any EventLoop
    ) {
        self.localAddress = localAddress
        self.remoteAddress = remoteAddress
        self.session = session
        self.alarm = alarm
        self.eventLoop = eventLoop
        core.isReading = false
    }

    // MARK: From the session

    /// - Returns: The subflow that this one replaces, which the caller closes.
    func attach(_ subflow: Subflow, path: Int, roundTrip: TimeAmount) -> Subflow? {
        guard core.outcome == nil else { return subflow }
        let replaced = subflows[path]
        subflows[path] = subflow
        core.attach(path, roundTrip: roundTrip, now: .now())
        transmit()
        return replaced
    }

    func fail(_ error: MultipathError) {
        core.fail(error)
        transmit()
    }

    func warn() {
        core.warn(now: .now())
        transmit()
    }

    // MARK: ByteStream

    func start(_ delegate: any ByteStreamDelegate) {
        self.delegate = delegate
        setReading(true)
    }

    func write(_ bytes: inout ByteBuffer) {
        core.write(&bytes)
        if bytes.readableBytes > 0 { isWriterWaiting = true }
    }

    func flush() { transmit() }

    func setReading(_ isReading: Bool) {
        core.isReading = isReading
        guard isReading else { return }
        eventLoop.execute {
            self.deliver()
            self.completeRead()
        }
    }

    func close() {
        isClosed = true
        delegate = nil
        core.close(now: .now())
        // The input is discarded from now on, so that the other end isn't blocked by flow control.
        setReading(true)
        transmit()
    }

    // MARK: Work

    private func deliver() {
        guard !isDelivering, delegate != nil || isClosed else { return }
        isDelivering = true
        while core.isReading, let bytes = core.read() {
            isReadIncomplete = true
            delegate?.streamReceived(bytes)
        }
        isDelivering = false
    }

    private func completeRead() {
        if isReadIncomplete, !isDelivering {
            isReadIncomplete = false
            delegate?.streamReadComplete()
        }
        transmit()
    }

    private func transmit() {
        // A socket that fails, and a delegate that writes, call this method again.
        isTransmissionDue = true
        guard !isTransmitting, !isFinishing else { return }
        isTransmitting = true
        defer { isTransmitting = false }
        if !isTrusted, session?.isTrusted == true {
            isTrusted = true
            core.capacity = Self.capacity
            alarm.add(self)
        }
        while isTransmissionDue {
            isTransmissionDue = false
            let now = NIODeadline.now()
            core.advance(now: now)
            if isWriterWaiting, core.isWritable, core.outcome == nil {
                isWriterWaiting = false
                delegate?.streamIsWritable()
            }
            for path in subflows.indices {
                guard let bytes = core.takeOutput(for: path, now: now) else { continue }
                traffic[path].sentByteCount += bytes.readableBytes
                subflows[path]?.send(bytes, backlogMax: 4 * core.capacity)
            }
            if core.takeAlarm(), isTrusted { alarm.raise(now: now) }
        }
        guard core.outcome != nil else { return setTimer() }
        isFinishing = true
        eventLoop.execute { self.finish() }
    }

    private func setTimer() {
        let deadline = core.deadline(now: .now())
        if let timer, timer.deadline <= deadline { return }
        timer?.task.cancel()
        let task = eventLoop.scheduleTask(deadline: deadline) {
            // A task that ran long may have delayed the timer; the event loop reads its sockets before the next one.
            self.eventLoop.scheduleTask(in: .microseconds(100)) { self.tick() }
            return
        }
        timer = (deadline, task)
    }

    private func tick() {
        timer = nil
        transmit()
        if core.outcome == nil { session?.streamTicked(now: .now()) }
    }

    private func finish() {
        timer.take()?.task.cancel()
        alarm.remove(self)
        for path in subflows.indices { subflows[path].take()?.close() }
        // Like a socket, the stream delivers the remaining input before its end, even if reading is suspended.
        while let bytes = core.read() {
            isReadIncomplete = true
            delegate?.streamReceived(bytes)
        }
        completeRead()
        session.take()?.streamFinished()
        let error: MultipathError? =
            if case .failed(let error) = core.outcome { error } else { nil }
        delegate.take()?.streamEnded(error)
    }
}

extension MultipathStream: SubflowReceiver {
    private func path(of subflow: Subflow) -> Int? { subflows.firstIndex { $0 === subflow } }

    func subflow(_ subflow: Subflow, received bytes: ByteBuffer) {
        guard let path = path(of: subflow) else { return }
        traffic[path].receivedByteCount += bytes.readableBytes
        core.receive(bytes, on: path, now: .now())
        deliver()
    }

    func subflowReadComplete(_ subflow: Subflow) { completeRead() }

    func subflowClosed(_ subflow: Subflow) {
        guard let path = path(of: subflow) else { return }
        subflows[path] = nil
        core.detach(path, now: .now())
        completeRead()
    }
}
