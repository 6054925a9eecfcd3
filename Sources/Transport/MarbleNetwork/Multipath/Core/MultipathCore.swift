import DequeModule
package import NIOCore

/// One end of a reliable, ordered byte stream over several TCP connections (subflows), one per path. It performs no I/O and
/// reads no clock.
///
/// After any input, and at ``deadline(now:)``, the caller calls ``advance(now:)`` and writes each path's
/// ``takeOutput(for:now:)`` to its subflow.
package struct MultipathCore {
    /// How a stream has ended.
    package enum Outcome: Equatable {
        case closed
        case failed(MultipathError)
    }

    /// The maximum number of paths.
    package static let pathCountMax: Int = 8
    /// A backlog up to this size is small traffic, which isn't striped.
    private static let smallByteCountMax = 32 << 10
    private static let tickInterval = TimeAmount.milliseconds(250)
    private static let silenceMax = TimeAmount.seconds(30)
    private static let lingerMax = TimeAmount.seconds(10)

    /// The memory for unacknowledged data, and the same again for received data, in bytes. It must not decrease.
    package var capacity: Int = MultipathFrame.initialCredit
    /// Whether the caller calls ``read()`` after each input.
    package var isReading: Bool = true
    /// `nil` while the stream is open or sends its last bytes. Received bytes remain readable after the end.
    package private(set) var outcome: Outcome?
    /// For each path, how often it stopped responding or closed while another path continued.
    private(set) var failoverCounts = [Int](repeating: 0, count: pathCountMax)

    private var paths = [PathState?](repeating: nil, count: pathCountMax)
    private var outgoing = SendBuffer()
    private var incoming = ReorderBuffer()
    /// The paths that data is sent on.
    private var usable: PathSet = []
    /// The segments that were only in flight on paths that are no longer usable, oldest first.
    private var stranded: Deque<UInt64> = []
    /// The paths that failed at these times, until another path has confirmed that the peer is alive.
    private var pendingFailovers: [Int: NIODeadline] = [:]
    /// Until then, small traffic is sent on all usable paths.
    private var redundantUntil = NIODeadline.distantPast
    private var hasAlarm = false
    /// Whether a working subflow was closed and nothing has arrived since, as happens when the peer's process exits.
    private var isPeerLeaving = false
    private var closedAt: NIODeadline?

    /// Creates a stream without paths.
    package init() {}

    // MARK: Paths

    /// Adds a subflow, which replaces the path's previous one.
    ///
    /// - Parameter roundTrip: The duration of the subflow's handshake.
    package mutating func attach(_ path: Int, roundTrip: TimeAmount, now: NIODeadline) {
        paths[path] = PathState(roundTrip: roundTrip, now: now)
        // The last credit may have been lost with the previous subflow.
        paths[path]?.isAcknowledgementDue = true
        pendingFailovers[path] = nil
        isPeerLeaving = false
        forgetCopies(on: path)
    }

    /// Removes a subflow that has closed.
    package mutating func detach(_ path: Int, now: NIODeadline) {
        guard let state = paths[path].take() else { return }
        if !state.hasBeenSuspect(for: PathState.downDelay, now: now) { isPeerLeaving = true }
        if state.suspectSince == nil { pendingFailovers[path] = now }
        forgetCopies(on: path)
        for index in paths.indices { paths[index]?.requestProbe() }
        if paths.allSatisfy({ $0 == nil }) { fail(.connectionsClosed) }
    }

    private mutating func forgetCopies(on path: Int) {
        outgoing.lost(path: path)
        // Makes `advance` look for stranded segments.
        usable = []
    }

    /// Whether the path has a subflow that hasn't been silent for long.
    func isUp(_ path: Int, now: NIODeadline) -> Bool {
        paths[path]?.hasBeenSuspect(for: PathState.downDelay, now: now) == false
    }

    func roundTrip(of path: Int) -> TimeAmount? { paths[path]?.estimate.roundTrip }

    // MARK: Warnings

    /// Whether this stream has detected a silent path, at either end, since the last call.
    mutating func takeAlarm() -> Bool {
        defer { hasAlarm = false }
        return hasAlarm
    }

    /// Reacts to another stream's alarm. Otherwise a request that passes through several streams would wait for a timeout in each.
    mutating func warn(now: NIODeadline) {
        if now >= redundantUntil - Self.tickInterval { sendWarning(isFirstHand: false) }
        beginRedundancy(now: now)
    }

    private mutating func sendWarning(isFirstHand: Bool) {
        for index in paths.indices where paths[index]?.suspectSince == nil {
            paths[index]?.sendWarning(isFirstHand: isFirstHand)
        }
    }

    /// Probes all paths, and duplicates small traffic until the probes have shown which paths work.
    private mutating func beginRedundancy(now: NIODeadline) {
        let timeout = paths.lazy.compactMap { $0?.responseTimeout }.max() ?? .zero
        redundantUntil = now + Self.tickInterval + timeout * 2
        for index in paths.indices { paths[index]?.requestProbe() }
    }

    // MARK: Receiving

    /// Processes bytes from a path's subflow.
    package mutating func receive(_ bytes: ByteBuffer, on path: Int, now: NIODeadline) {
        guard outcome == nil else { return }
        paths[path]?.heard(now: now)
        isPeerLeaving = false
        var bytes = bytes
        do {
            while let frame = try paths[path]?.decoder.next(from: &bytes) {
                try process(frame, on: path, now: now)
            }
        } catch {
            return fail(error)
        }
        // On a slow path, a part of a segment shows sooner that the path works.
        if paths[path]?.decoder.isInsideSegment == true { paths[path]?.isAcknowledgementDue = true }
        if incoming.isComplete { outcome = .closed }
    }

    private mutating func process(
        _ frame: MultipathFrame, on path: Int, now: NIODeadline
    ) throws(MultipathError) {
        switch frame {
        case .segment(let sequence, let payload):
            try incoming.insert(payload, sequence: sequence, isReadSoon: isReading)
            paths[path]?.receivedFrame()
        case .probe:
            paths[path]?.receivedFrame()
        case .acknowledgement(let frameCount, let credit):
            outgoing.raiseCredit(to: credit)
            let sentAt = try paths[path]?.acknowledge(
                frameCount: frameCount, in: &outgoing, now: now)
            if let sentAt { countFailovers(confirmedBy: path, sentAt: sentAt) }
        case .warning(let isFirstHand):
            hasAlarm = hasAlarm || isFirstHand
            beginRedundancy(now: now)
        }
    }

    /// A stalled peer makes all paths suspect, which is no failover.
    private mutating func countFailovers(confirmedBy path: Int, sentAt: NIODeadline) {
        guard !pendingFailovers.isEmpty else { return }
        pendingFailovers[path] = nil
        for (failed, failedAt) in pendingFailovers where failedAt <= sentAt {
            failoverCounts[failed] += 1
            pendingFailovers[failed] = nil
        }
    }

    /// The next received bytes, in order.
    package mutating func read() -> ByteBuffer? { incoming.read() }

    // MARK: Sending

    /// Whether ``write(_:)`` accepts a useful amount.
    package var isWritable: Bool { outgoing.isWritable }

    /// Accepts a prefix of `bytes`, and advances their reader index past it.
    package mutating func write(_ bytes: inout ByteBuffer) {
        if closedAt == nil { outgoing.write(&bytes) }
    }

    /// Ends the stream once the accepted bytes are delivered, or can't be.
    package mutating func close(now: NIODeadline) {
        guard closedAt == nil else { return }
        closedAt = now
        outgoing.end()
    }

    /// Ends the stream at once.
    mutating func fail(_ error: MultipathError) {
        if outcome == nil { outcome = .failed(error) }
    }

    /// The time at which ``advance(now:)`` must be called if there is no input before.
    package func deadline(now: NIODeadline) -> NIODeadline {
        paths.reduce(now + Self.tickInterval) { min($0, $1?.responseDeadline ?? .distantFuture) }
    }

    /// Detects silent paths and the end of the stream, and assigns segments to paths.
    package mutating func advance(now: NIODeadline) {
        guard outcome == nil else { return }
        for index in paths.indices where paths[index]?.checkResponse(now: now) == true {
            pendingFailovers[index] = now
            hasAlarm = true
            sendWarning(isFirstHand: true)
            beginRedundancy(now: now)
        }
        checkForEnd(now: now)
        updateUsablePaths()
        if !outgoing.isEmpty { assignSegments(now: now) }
        if incoming.isCreditDue(capacity: capacity) {
            // On all paths, because nothing repeats a lost acknowledgement.
            for index in paths.indices { paths[index]?.isAcknowledgementDue = true }
        }
        if paths.contains(where: { $0?.isAcknowledgementDue == true }) {
            incoming.grantCredit(capacity: capacity)
        }
    }

    /// The bytes to write to a path's subflow.
    package mutating func takeOutput(for path: Int, now: NIODeadline) -> ByteBuffer? {
        let credit = incoming.grantedCredit
        return paths[path]?.takeOutput(credit: credit, now: now)
    }

    private mutating func checkForEnd(now: NIODeadline) {
        func allPathsAreSuspect(for duration: TimeAmount) -> Bool {
            paths.allSatisfy { $0?.hasBeenSuspect(for: duration, now: now) ?? true }
        }
        let isDown = allPathsAreSuspect(for: PathState.downDelay)
        if let closedAt, outgoing.isEmpty || isDown || now - closedAt >= Self.lingerMax {
            outcome = .closed
        } else if isDown, isPeerLeaving {
            outcome = .failed(.connectionsClosed)
        } else if isDown, allPathsAreSuspect(for: Self.silenceMax) {
            outcome = .failed(.noResponse)
        }
    }

    private mutating func updateUsablePaths() {
        var responding: PathSet = []
        var lastToFail: (path: Int, at: NIODeadline)?
        for index in paths.indices where paths[index] != nil {
            guard let since = paths[index]?.suspectSince else {
                responding.insert(.only(index))
                continue
            }
            if since >= lastToFail?.at ?? .distantPast { lastToFail = (index, since) }
        }
        // If no path responds, the peer is probably just slow.
        if responding.isEmpty, let lastToFail { responding = .only(lastToFail.path) }
        guard responding != usable else { return }
        usable = responding
        stranded = Deque(
            outgoing.sequences.filter { outgoing.payload(of: $0, missingFrom: responding) != nil })
    }

    private mutating func assignSegments(now: NIODeadline) {
        var scheduler = PathScheduler(paths, usable: usable, now: now)
        let isBulk = outgoing.backlogByteCount > Self.smallByteCountMax
        func selectPath(byteCount: Int) -> Int? {
            isBulk ? scheduler.stripe(byteCount: byteCount) : scheduler.quickest
        }
        while let sequence = stranded.first {
            if let payload = outgoing.payload(of: sequence, missingFrom: usable) {
                guard let path = selectPath(byteCount: payload.readableBytes) else { return }
                send(sequence, on: path, isBulk: isBulk, now: now)
            }
            stranded.removeFirst()
        }
        while let byteCount = outgoing.nextByteCount(capacity: capacity),
            let path = selectPath(byteCount: byteCount)
        {
            send(outgoing.makeSegment(byteCount: byteCount), on: path, isBulk: isBulk, now: now)
        }
        guard !isBulk, now < redundantUntil else { return }
        for path in paths.indices where usable.contains(.only(path)) {
            for sequence in outgoing.sequences { send(sequence, on: path, isBulk: false, now: now) }
        }
    }

    /// Does nothing if the segment is acknowledged, or already in flight on the path.
    private mutating func send(_ sequence: UInt64, on path: Int, isBulk: Bool, now: NIODeadline) {
        guard let payload = outgoing.payload(of: sequence, missingFrom: .only(path)) else { return }
        outgoing.sent(sequence, on: path)
        paths[path]?.send(payload, sequence: sequence, isBulk: isBulk, now: now)
    }
}
