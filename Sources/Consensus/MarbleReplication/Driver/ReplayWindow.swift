/// Measures the applied entries that no durable snapshot covers, which a restart would apply again.
struct ReplayWindow {
    /// The size of their payloads.
    private(set) var byteCount: UInt64 = 0
    /// The part of it that the snapshot in progress covers.
    private var coveredByteCount: UInt64 = 0

    mutating func add(byteCount applied: UInt64) { byteCount += applied }

    mutating func beginSnapshot() { coveredByteCount = byteCount }

    mutating func finishSnapshot() { byteCount -= exchange(&coveredByteCount, with: 0) }
}
