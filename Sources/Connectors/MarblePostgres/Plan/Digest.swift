/// A hash of a list, which can tell whether a longer list begins with it.
struct Digest: RawRepresentable, Codable, Equatable, Sendable {
    /// The list's length, a colon, and the hash in base 36.
    let rawValue: String
    let count: Int

    init?(rawValue: String) {
        guard let count = UInt32(rawValue.prefix { $0 != ":" }) else { return nil }
        (self.rawValue, self.count) = (rawValue, Int(count))
    }

    /// FNV-1a, with a zero byte after each item.
    init(_ items: some Collection<String>) {
        count = items.count
        let hash: UInt64 = items.flatMap { Array($0.utf8) + [0] }.reduce(0xCBF2_9CE4_8422_2325) {
            ($0 ^ UInt64($1)) &* 0x100_0000_01B3
        }
        rawValue = "\(count):\(String(hash, radix: 36))"
    }

    func begins(_ items: [String]) -> Bool { self == Digest(items.prefix(count)) }
}
