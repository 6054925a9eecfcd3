/// The limits that follow from the measured link to a peer.
struct RaftPeerLink: Sendable {
    /// How many appends and payload bytes may be in flight in addition to the configured limits.
    private(set) var extraMessageCount: Int = 0
    private(set) var extraByteCount: Int = 0
    /// Whether saving a round trip is worth additional messages.
    private(set) var isDistant: Bool = false

    /// A busy leader sends one append per turn of its event loop, at most about this often.
    private static let messageInterval: Duration = .microseconds(50)
    private static let extraMessageCountMax: Double = 8192
    /// With the default of 16 MiB, the total stays below the 64 MiB that a follower buffers for its disk.
    private static let extraByteCountMax: Double = 44 * 1024 * 1024
    private static let distantRoundTripMin: Duration = .milliseconds(2)

    init() {}

    init(_ estimate: RaftLinkEstimate) {
        let roundTrip = max(estimate.roundTrip, .zero)
        extraMessageCount = Int(min(roundTrip / Self.messageInterval, Self.extraMessageCountMax))
        // The configured limit covers the follower's disk. The factor lets the rate grow while this limit holds it back.
        let product = Double(max(estimate.bytesPerSecond ?? 0, 0)) * (roundTrip / .seconds(1))
        isDistant = roundTrip >= Self.distantRoundTripMin
        let window = isDistant ? Double(estimate.windowByteCount) : 0
        extraByteCount = Int(min(2 * max(product, window), Self.extraByteCountMax))
    }
}
