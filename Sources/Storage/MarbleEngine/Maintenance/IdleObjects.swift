/// Finds the staging tables or sessions that their node has abandoned without dropping them, as when it has failed.
struct IdleObjects {
    /// An object that hasn't changed for so long is abandoned.
    static let idleTimeMax: Duration = .seconds(3600)
    static let reviewInterval: Duration = idleTimeMax / 12

    /// By name: each object's version, and when that was first seen.
    private var seen: [String: (version: UInt64, since: Instant)] = [:]

    /// Takes all objects, and returns the names of the abandoned ones.
    mutating func update(_ objects: [(name: String, version: UInt64)], now: Instant) -> [String] {
        let before = exchange(&seen, with: [:])
        for (name, version) in objects {
            seen[name] = before[name]?.version == version ? before[name] : (version, now)
        }
        return seen.filter { now - $0.value.since >= Self.idleTimeMax }.keys.sorted()
    }
}
