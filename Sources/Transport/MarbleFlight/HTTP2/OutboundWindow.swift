/// How much may be sent before the peer opens the window further (RFC 9113, 6.9).
struct OutboundWindow {
    private static let byteCountMax = Int(Int32.max)

    /// Negative if the peer has made the window smaller than what was already sent.
    private(set) var byteCount: Int

    init(_ byteCount: Int) {
        self.byteCount = byteCount
    }

    mutating func sent(_ byteCount: Int) {
        self.byteCount -= byteCount
    }

    /// - Returns: whether the window is still within the protocol's limit.
    mutating func changed(by delta: Int) -> Bool {
        byteCount += delta
        return byteCount <= Self.byteCountMax
    }
}
