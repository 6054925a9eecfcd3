/// How much a peer may still send, and when it is told that it may send more: once half of the window is
/// used up (RFC 9113, 6.9).
struct InboundWindow {
    /// What each connection begins with, and each stream before the first SETTINGS (RFC 9113, 6.9.2).
    static let initialByteCount = 65_535

    private let target: Int
    /// What the peer may still send.
    private(set) var byteCount: Int
    /// What has arrived and waits to be read: the window isn't reopened for it before then.
    private(set) var heldByteCount = 0
    /// How much larger than the target the window is, for a long link.
    private(set) var growth = 0
    /// The peer sends nothing more.
    var isClosed = false

    init(_ byteCount: Int, target: Int) {
        self.byteCount = byteCount
        self.target = target
    }

    /// - Returns: whether the peer was allowed to send that.
    mutating func received(_ byteCount: Int) -> Bool {
        self.byteCount -= byteCount
        // Empty data is always allowed: the window can be negative after new settings have made it smaller.
        return byteCount == 0 || self.byteCount >= 0
    }

    mutating func held(_ byteCount: Int) {
        heldByteCount += byteCount
    }

    mutating func taken(_ byteCount: Int) {
        heldByteCount -= byteCount
    }

    /// What is held beyond the target, which only growth allows.
    var excessByteCount: Int { growth == 0 ? 0 : max(0, heldByteCount - target) }

    mutating func grow(by byteCount: Int) {
        growth += byteCount
    }

    /// The peer has acknowledged new settings, which make the window larger or smaller.
    mutating func changed(by delta: Int) {
        byteCount += delta
    }

    /// - Returns: by how much to open the window now.
    mutating func takeIncrement() -> Int? {
        guard !isClosed else { return nil }
        let room = byteCount + heldByteCount
        let size = min(target + growth, Int(Int32.max))
        guard size - room >= target - target / 2 else { return nil }
        let increment = min(size - room, Int(Int32.max))
        byteCount += increment
        return increment
    }
}
