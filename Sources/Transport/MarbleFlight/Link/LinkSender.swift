import NIOCore
import NIOHTTP2

/// The sending side of a negotiated link: sizes and compresses frames, places marks, and reports the
/// measurements. Bound to the connection's event loop.
final class LinkSender {
    /// How much is compressed before the event loop serves other connections.
    private static let turnByteCountMax = 512 << 10
    private static let turnPause = TimeAmount.microseconds(50)
    /// Small frames are added to the metrics in batches of this size, or with the next receipt.
    private static let reportedByteCountMin = 16 << 10

    let reporter: LinkReporter
    private let eventLoop: any EventLoop
    private var estimator = LinkEstimator()
    private var policy: CompressionPolicy
    private var unreported = (before: 0, after: 0)
    private var hasHint = false
    private var turnByteCount = 0
    /// Set while sending pauses for other work of the event loop.
    private var pause: Scheduled<Void>?

    init(_ configuration: LinkConfiguration, on eventLoop: any EventLoop) {
        reporter = LinkReporter(configuration)
        policy = CompressionPolicy(configuration.options.compression)
        self.eventLoop = eventLoop
        if let known = configuration.endpoint.flatMap(configuration.options.registry.estimate(to:))
        {
            hint(roundTrip: TimeAmount(known.roundTrip))
        }
    }

    /// Takes the round trip of another connection or of the other end, if it is the first.
    func hint(roundTrip: TimeAmount) {
        guard !hasHint, roundTrip > .zero else { return }
        hasHint = true
        estimator.hint(roundTrip: roundTrip)
    }

    /// Whether a frame of any size may be sent.
    var isOpen: Bool { pause == nil && estimator.isOpen }

    func allows(_ byteCount: Int) -> Bool {
        (pause == nil || byteCount <= LinkEstimator.smallByteCountMax)
            && estimator.allows(byteCount)
    }

    /// The most data in the next frame, before compression.
    var frameByteCountMax: Int {
        guard policy.nextCodec != nil else { return estimator.spacing }
        return min(2 * estimator.spacing, CompressedBlock.byteCountRange.upperBound)
    }

    /// Begins the measurements.
    func start(_ output: inout HTTP2Output) {
        if estimator.probesWithoutData(at: eventLoop.now) { writeMark(&output) }
    }

    /// Prepares a frame of data: writes the mark that must precede it, if any, and compresses it.
    ///
    /// - Parameter readyByteCount: The size of the buffer that the data is the first part of.
    /// - Returns: `nil` if the data is to be sent as it is.
    func prepare(
        _ data: ByteBuffer, of readyByteCount: Int, _ output: inout HTTP2Output
    ) -> CompressedBlock? {
        if estimator.marksBefore(readyByteCount, at: eventLoop.now) { writeMark(&output) }
        let byteCount = data.readableBytes
        var block: CompressedBlock?
        if let codec = policy.nextCodec, CompressedBlock.byteCountRange.contains(byteCount) {
            block = CompressedBlock(
                compressing: data, with: codec,
                byteCountMax: CompressionPolicy.usefulByteCountMax(of: byteCount))
            policy.tried(byteCount, compressedByteCount: block?.bytes.readableBytes)
            turnByteCount += byteCount
        } else {
            policy.skipped(byteCount)
        }
        let wireByteCount =
            block.map { CompressedBlock.prefixByteCount + $0.bytes.readableBytes } ?? byteCount
        estimator.sent(HTTP2FrameHeader.byteCount + wireByteCount)
        unreported.before += byteCount
        unreported.after += wireByteCount
        if unreported.before >= Self.reportedByteCountMin { reportBytes() }
        return block
    }

    /// Writes the mark that must follow the prepared frame, if any.
    func frameWritten(_ output: inout HTTP2Output) {
        if estimator.isMarkDue {
            estimator.markData(at: eventLoop.now)
            writeMark(&output)
        }
    }

    /// Pauses large frames after much compression, and then has the connection continue.
    func pauseIfLong(_ connection: HTTP2Connection) {
        guard turnByteCount >= Self.turnByteCountMax, pause == nil else { return }
        pause = eventLoop.assumeIsolated().scheduleTask(in: Self.turnPause) {
            self.pause = nil
            self.turnByteCount = 0
            connection.sendWaiting()
        }
    }

    /// - Returns: whether a mark was written.
    func receiptCame(on channel: (any Channel)?, _ output: inout HTTP2Output)
        throws(HTTP2ConnectionError) -> Bool
    {
        let now = eventLoop.now
        guard estimator.receiptCame(at: now) else {
            throw HTTP2ConnectionError(.protocolError, "received a receipt without a mark")
        }
        policy.linkMeasured(estimator) { channel.flatMap(SocketRate.bytesPerSecond(of:)) }
        reportBytes()
        reporter.publish(estimate, at: now)
        if estimator.isMarkDue {
            estimator.markData(at: now)
        } else if !estimator.probesWithoutData(at: now) {
            return false
        }
        writeMark(&output)
        return true
    }

    /// The connection has closed.
    func end() {
        pause?.cancel()
        reportBytes()
        reporter.publish(nil, at: eventLoop.now)
    }

    private var estimate: FlightLinkEstimate? {
        estimator.roundTrip.map {
            FlightLinkEstimate(
                roundTrip: .nanoseconds($0.nanoseconds), bytesPerSecond: estimator.bytesPerSecond,
                inFlightByteCountMax: beforeCompression(estimator.limit), codec: policy.codec)
        }
    }

    private func beforeCompression(_ wireByteCount: Int) -> Int {
        Int(min(Double(wireByteCount) * policy.ratio, Double(LinkEstimator.limitRange.upperBound)))
    }

    /// Requests windows for two round trips, so that the rate can double in each. A short link thus keeps
    /// the configured windows, however fast it is.
    private func writeMark(_ output: inout HTTP2Output) {
        let byteCount = beforeCompression(
            estimator.byteCount(in: (estimator.roundTrip ?? .zero) * 2))
        output.write {
            $0.writeMark(windowByteCount: byteCount, roundTrip: estimator.roundTrip ?? .zero)
        }
    }

    private func reportBytes() {
        guard unreported.before > 0 else { return }
        reporter.sent(byteCountBefore: unreported.before, after: unreported.after)
        unreported = (0, 0)
    }
}
