/// Derives OIDs from names, so that all nodes and statements agree on them without storing them.
struct ObjectIDs {
    /// Above PostgreSQL's own, and positive in a signed integer.
    private static let range: Range<UInt32> = 16384..<1 << 31

    private var assigned: [[UInt8]: UInt32] = [:]
    private var taken: Set<UInt32> = []

    /// Of two names with the same hash, the later one gets the next free number.
    mutating func id(of parts: [String]) -> UInt32 {
        let key = Array(parts.joined(separator: "\0").utf8)
        if let known = assigned[key] { return known }
        // This is FNV-1a.
        var hash = key.reduce(UInt32(2_166_136_261)) { ($0 ^ UInt32($1)) &* 16_777_619 }
        var id: UInt32 { Self.range.lowerBound + hash % UInt32(Self.range.count) }
        while !taken.insert(id).inserted { hash &+= 1 }
        assigned[key] = id
        return id
    }
}
