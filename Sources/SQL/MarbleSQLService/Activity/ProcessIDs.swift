/// Assigns a node's pids. The last six digits are a counter, and those before them are derived from the node's ID.
package struct ProcessIDs: Sendable {
    /// What has a pid.
    package enum Key: Hashable, Sendable {
        case registered(UInt64), statement(UInt64), transaction(UInt64), refresh(Int)
    }

    static let numberCount: Int32 = 1_000_000
    /// The largest prime for which all pids have 31 bits.
    private static let prefixCount: UInt64 = 2143

    private var pids: [Key: Int32] = [:]
    private var used: Set<Int32> = []
    private var number: Int32

    /// - Parameter start: should be random, so that a pid from before a restart is unlikely to name other work.
    init(start: Int32) { number = start }

    /// Whether a node can have a pid. Several can if their IDs have the same remainder.
    package static func isPossible(_ pid: Int32, on node: UInt64) -> Bool {
        pid > 0 && UInt64(pid / numberCount) == node % prefixCount
    }

    /// Returns the same pid for a key until it is released. If all are in use, it returns 0, which names nothing.
    mutating func pid(of key: Key, on node: UInt64) -> Int32 {
        if let known = pids[key] { return known }
        guard used.count < Self.numberCount - 1 else { return 0 }
        let base = Int32(node % Self.prefixCount) * Self.numberCount
        repeat {
            number = number % (Self.numberCount - 1) + 1
        } while !used.insert(base + number).inserted
        pids[key] = base + number
        return base + number
    }

    mutating func release(_ key: Key) {
        if let pid = pids.removeValue(forKey: key) { used.remove(pid) }
    }

    mutating func releaseAll(except kept: Set<Key>) {
        for key in pids.keys.filter({ !kept.contains($0) }) { release(key) }
    }
}
