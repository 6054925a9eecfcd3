/// Where a sink's messages are stored. A topic that contradicts them was recreated or has lost messages.
struct TopicMarks: Codable {
    struct Sample: Codable {
        let partition: Int
        let offset: Int64
        let hash: UInt32
    }

    /// For each partition, the offset after the sink's last message.
    var ends: [Int64] = []
    /// One recent message.
    var sample: Sample?

    static func hash<Part: Collection<UInt8>>(key: Part, value: Part) -> UInt32 {
        FNV.hash([key.prefix(1024), value.prefix(1024)].joined())
    }

    func areWithin(_ actual: [Int64]) -> Bool {
        ends.count <= actual.count && zip(ends, actual).allSatisfy { $0 <= $1 }
    }
}
