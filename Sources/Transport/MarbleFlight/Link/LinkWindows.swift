/// Decides how far the receive windows of a link grow beyond their configured size.
struct LinkWindows {
    /// The largest growth of one window. It covers 1 Gbit/s at 500 ms.
    static let growthMax = 64 << 20
    /// The largest growth of all streams of a connection together.
    static let totalGrowthMax = 128 << 20

    private let configuredByteCount: Int
    /// The growth that the peer last requested.
    private(set) var requestedGrowth = 0
    private var totalGrowth = 0

    init(configuredByteCount: Int) {
        self.configuredByteCount = configuredByteCount
    }

    /// The peer requests room for this many bytes in flight. Up to half of the configured window is
    /// consumed but not yet reopened at any time.
    mutating func requested(_ byteCount: Int) {
        requestedGrowth = (byteCount - configuredByteCount / 2).clamped(to: 0...Self.growthMax)
    }

    /// - Returns: by how much a window that has grown by `growth` so far grows now.
    mutating func grant(beyond growth: Int) -> Int {
        let granted = max(0, min(requestedGrowth - growth, Self.totalGrowthMax - totalGrowth))
        totalGrowth += granted
        return granted
    }

    /// A stream has ended.
    mutating func release(_ growth: Int) {
        totalGrowth -= growth
    }
}
