import NIOCore

/// Decides which blocks of outgoing data are compressed, and with which codec.
struct CompressionPolicy {
    /// The link rates below which a codec produces its output faster than the link carries it, with
    /// time left for other work. On typical rows, Zstandard produces about 90 MB/s and LZ4 360 MB/s.
    private static let zstdBytesPerSecondMax = 40_000_000
    private static let lz4BytesPerSecondMax = 200_000_000
    /// From this round trip on, a link is presumed slow until it is measured to be fast. A shorter link
    /// must show a persistent queue first, because a busy receiver also lowers the measured rate.
    private static let distantRoundTrip = TimeAmount.milliseconds(4)
    /// The same for a round trip that has risen, which a busy receiver can cause too.
    private static let risenRoundTrip = TimeAmount.milliseconds(20)
    private static let voteRange: ClosedRange<Int> = -16...16
    private static let failuresToBackOff = 3
    private static let skippedByteCountRange = (128 << 10)...(4 << 20)
    /// Data is skipped for no longer than this, because the next column of a batch may compress well.
    private static let skippedTimeMax = TimeAmount.milliseconds(20)

    private let mode: FlightLinkOptions.Compression
    /// The codec that suits the link; `nil` for none.
    private(set) var codec: FlightLinkCodec?
    /// The recent ratio of message bytes to bytes on the wire.
    var ratio: Double { recentWireByteCount > 0 ? recentByteCount / recentWireByteCount : 1 }
    private var recentByteCount = 0.0
    private var recentWireByteCount = 0.0
    /// Positive while most samples of the kernel show a fast link: then the queue is that of a busy receiver.
    private var fastSocketVotes: Int = 0
    private var failureCount = 0
    private var skippedByteCountMax = skippedByteCountRange.lowerBound
    private var remainingSkippedByteCount = 0

    init(_ mode: FlightLinkOptions.Compression) {
        self.mode = mode
        codec = mode == .always ? .zstd : nil
    }

    /// The codec to try on the next block; `nil` to send the data as it is.
    var nextCodec: FlightLinkCodec? { remainingSkippedByteCount > 0 ? nil : codec }

    /// The largest compressed size that is worth decompressing.
    static func usefulByteCountMax(of byteCount: Int) -> Int { byteCount - byteCount / 16 }

    /// - Parameter socketRate: Returns the kernel's latest rate sample, if there is one.
    mutating func linkMeasured(_ link: LinkEstimator, socketRate: () -> Int? = { nil }) {
        skippedByteCountMax = link.byteCount(in: Self.skippedTimeMax)
            .clamped(to: Self.skippedByteCountRange)
        switch mode {
        case .off: break
        case .always: codec = codec(for: link.bytesPerSecond ?? 0) ?? .lz4
        case .automatic:
            let isDistant =
                link.lowestRoundTrip ?? .zero >= Self.distantRoundTrip
                || link.roundTrip ?? .zero >= Self.risenRoundTrip
            if !isDistant, link.isSaturated, let rate = socketRate() {
                let vote: Int = rate < Self.lz4BytesPerSecondMax ? -1 : 1
                fastSocketVotes = (fastSocketVotes + vote).clamped(to: Self.voteRange)
            }
            let isSlow: Bool = isDistant || (link.isSaturated && fastSocketVotes <= 0)
            codec = isSlow ? codec(for: link.bytesPerSecond ?? 0) : nil
        }
    }

    /// The current codec is kept up to a quarter beyond its threshold, so that noise does not change it.
    private func codec(for bytesPerSecond: Int) -> FlightLinkCodec? {
        func suits(_ candidate: FlightLinkCodec, below threshold: Int) -> Bool {
            bytesPerSecond < (codec == candidate ? threshold + threshold / 4 : threshold)
        }
        if suits(.zstd, below: Self.zstdBytesPerSecondMax) { return .zstd }
        return suits(.lz4, below: Self.lz4BytesPerSecondMax) ? .lz4 : nil
    }

    /// A block was tried with ``nextCodec``.
    /// - Parameter compressedByteCount: `nil` if the block did not compress usefully.
    mutating func tried(_ byteCount: Int, compressedByteCount: Int?) {
        record(byteCount, onWire: compressedByteCount ?? byteCount)
        failureCount = compressedByteCount == nil ? failureCount + 1 : 0
        guard mode == .automatic, failureCount >= Self.failuresToBackOff else { return }
        let doublings = min(failureCount - Self.failuresToBackOff, 16)
        remainingSkippedByteCount = min(byteCount << doublings, skippedByteCountMax)
    }

    /// Data was sent without trying a codec.
    mutating func skipped(_ byteCount: Int) {
        record(byteCount, onWire: byteCount)
        remainingSkippedByteCount = max(0, remainingSkippedByteCount - byteCount)
    }

    /// Averages over about 4 MiB.
    private mutating func record(_ byteCount: Int, onWire wireByteCount: Int) {
        let kept = max(0, 1 - Double(byteCount) / Double(4 << 20))
        recentByteCount = recentByteCount * kept + Double(byteCount)
        recentWireByteCount = recentWireByteCount * kept + Double(wireByteCount)
    }
}
