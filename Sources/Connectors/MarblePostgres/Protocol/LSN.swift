/// A position in PostgreSQL's write-ahead log.
struct LSN: RawRepresentable, Codable, Comparable, Sendable, CustomStringConvertible {
    let offset: UInt64

    init(_ offset: UInt64) { self.offset = offset }

    init?(rawValue: String) {
        let halves: [UInt32?] = rawValue.split(separator: "/").map { UInt32($0, radix: 16) }
        guard halves.count == 2, let high = halves[0], let low = halves[1] else { return nil }
        offset = UInt64(high) << 32 | UInt64(low)
    }

    var rawValue: String {
        [offset >> 32, offset & 0xFFFF_FFFF].map { String($0, radix: 16, uppercase: true) }.joined(
            separator: "/")
    }
    var description: String { rawValue }

    static func == (left: LSN, right: LSN) -> Bool { left.offset == right.offset }
    static func < (left: LSN, right: LSN) -> Bool { left.offset < right.offset }
}
