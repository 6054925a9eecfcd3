import NIOCore

/// Counts failed authentications by address, and says how long each has to wait for its answer.
struct FailedAttempts {
    private struct Entry {
        var count = 0
        var last = NIODeadline.uptimeNanoseconds(0)
    }

    /// Failures that are older than this are forgotten.
    static let memory = TimeAmount.seconds(60)
    private static let delayMin = TimeAmount.milliseconds(50)
    private static let delayMax = TimeAmount.seconds(1)
    private static let addressesMax = 4096

    private var entries: [String: Entry] = [:]
    /// The addresses that are remembered.
    var addressCount: Int { entries.count }

    /// - Returns: how many failures the address has had, each within ``memory`` of the one before, and how
    ///   long to delay the answer.
    mutating func failed(_ address: String, now: NIODeadline) -> (count: Int, delay: TimeAmount) {
        makeRoom(now)
        var entry = entries[address] ?? Entry()
        if now - entry.last > Self.memory { entry.count = 0 }
        entry.count += 1
        entry.last = now
        entries[address] = entry
        let doublings = min(entry.count - 1, 10)
        let delay = TimeAmount.nanoseconds(Self.delayMin.nanoseconds << Int64(doublings))
        return (entry.count, min(delay, Self.delayMax))
    }

    private mutating func makeRoom(_ now: NIODeadline) {
        guard entries.count >= Self.addressesMax else { return }
        entries = entries.filter { now - $0.value.last <= Self.memory }
        // Delays by address don't slow down an attack from so many addresses anyway.
        if entries.count >= Self.addressesMax { entries.removeAll() }
    }
}
