/// Finds the keys of a topic that a snapshot has not written again. It needs 16 bytes for each of the snapshot's keys.
struct StaleKeys {
    /// The offsets that the topic had before the snapshot, by partition.
    let earlier: [Range<Int64>]
    private var hashes: [UInt128] = []
    private var isSorted: Bool = true

    init(in earlier: [Range<Int64>]) { self.earlier = earlier }

    mutating func noteKeys(of buffer: MessageBuffer) {
        for case (let key?, _) in buffer.messages { hashes.append(Self.hash(buffer[key])) }
        isSorted = false
    }

    mutating func isStale(_ key: Bytes) -> Bool {
        if !exchange(&isSorted, with: true) { hashes.sort() }
        let hash = Self.hash(key)
        var range = hashes.indices
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            guard hashes[middle] != hash else { return false }
            range =
                hashes[middle] < hash ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        return true
    }

    private static func hash(_ key: Bytes) -> UInt128 {
        [UInt8(0), 1].reduce(0) { result, salt in
            var hasher = Hasher()
            hasher.combine(salt)
            hasher.combine(bytes: key)
            return result << 64 | UInt128(UInt(bitPattern: hasher.finalize()))
        }
    }
}
