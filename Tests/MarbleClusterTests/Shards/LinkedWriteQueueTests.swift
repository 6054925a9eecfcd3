import MarbleRaft
import MarbleReplication
import NIOCore
import Testing

@Suite struct LinkedWriteQueueTests {
    private var queue = LinkedWriteQueue()

    private mutating func append(_ name: String, shards: [Int], byteCount: Int = 10) {
        let payload = ByteBuffer(repeating: 0, count: byteCount)
        queue.append(.init(command: ByteBuffer(string: name), pieces: shards.map { ($0, payload) }))
    }

    private mutating func park(
        _ parcels: some Sequence<LinkedWriteQueue.Parcel>, at index: RaftIndex
    ) {
        for parcel in parcels {
            queue.parked(parcel, at: RaftLink(shard: parcel.shard, index: index, term: 1))
        }
    }

    /// Each as "command term shard:index …".
    private mutating func takeCommits() -> [String] {
        queue.takeCommits().compactMap(RaftLinks.split).map { command, trailer in
            ([String(buffer: command), "\(trailer.rootTerm)"]
                + trailer.links.map { "\($0.shard):\($0.index)" }).joined(separator: " ")
        }
    }

    @Test mutating func `a write waits for all its pieces and for the writes before it`() {
        append("a", shards: [0, 1])
        append("b", shards: [2])
        let parcels = queue.takeParcels(rootTerm: 5)
        #expect(parcels.map(\.shard) == [0, 1, 2])
        #expect(queue.takeParcels(rootTerm: 5).isEmpty)
        park(parcels[1...], at: 8)
        #expect(takeCommits() == [])
        park(parcels[..<1], at: 9)
        #expect(takeCommits() == ["a 5 0:9 1:8", "b 5 2:8"])
        #expect(queue.byteCount == 32)
        queue.commitEnded(appliedCount: 2)
        #expect(queue.count == 0 && queue.byteCount == 0)
    }

    @Test mutating func `a flight is committed whole, without waiting for the next`() {
        append("a", shards: [0])
        append("b", shards: [1])
        let first = queue.takeParcels(rootTerm: 5)
        append("c", shards: [0])
        append("d", shards: [1])
        let second = queue.takeParcels(rootTerm: 5)
        park([first[0], second[0]], at: 1)
        #expect(queue.takeCommits(keepsFlights: true).isEmpty)
        park([first[1]], at: 1)
        #expect(queue.takeCommits(keepsFlights: true).count == 2)
    }

    @Test mutating func `one commit request is outstanding at a time`() {
        append("a", shards: [0])
        park(queue.takeParcels(rootTerm: 5), at: 1)
        #expect(takeCommits() == ["a 5 0:1"])
        append("empty", shards: [])
        #expect(queue.takeParcels(rootTerm: 5).isEmpty)
        #expect(takeCommits() == [])
        queue.commitEnded(appliedCount: 1)
        #expect(takeCommits() == ["empty 5"])
    }

    @Test mutating func `an inlined write keeps its place, and is parked if it is refused`() {
        append("a", shards: [0])
        let piece = ByteBuffer(string: "row")
        queue.append(.init(command: ByteBuffer(string: "b"), pieces: [(1, piece)]), isInlined: true)
        let parcels = queue.takeParcels(rootTerm: 5)
        #expect(parcels.map(\.shard) == [0])
        #expect(takeCommits() == [])
        park(parcels, at: 1)
        #expect(takeCommits() == ["a 5 0:1", "b\u{3}\0\0\0\0\0\0\0row\0\0\0\0\0 5"])
        queue.commitEnded(appliedCount: 1)
        park(queue.takeParcels(rootTerm: 5), at: 2)
        #expect(takeCommits() == ["b 5 1:2"])
    }

    @Test mutating func `only a failed piece is sent again`() {
        append("a", shards: [0, 1])
        let parcels = queue.takeParcels(rootTerm: 5)
        park(parcels[..<1], at: 1)
        queue.parkingFailed(parcels[1])
        park(queue.takeParcels(rootTerm: 5), at: 2)
        #expect(takeCommits() == ["a 5 0:1 1:2"])
    }

    @Test mutating func `a new term parks everything again and ignores earlier results`() {
        append("a", shards: [0, 1, 2])
        let stale = queue.takeParcels(rootTerm: 5)
        park(stale[..<1], at: 1)
        let current = queue.takeParcels(rootTerm: 6)
        #expect(current.map(\.shard) == [0, 1, 2])
        park(current[..<2], at: 7)
        queue.parkingFailed(stale[1])
        park(stale[2...], at: 1)
        #expect(queue.takeParcels(rootTerm: 6).isEmpty)
        #expect(takeCommits() == [])
        park(current[2...], at: 7)
        #expect(takeCommits() == ["a 6 0:7 1:7 2:7"])
    }

    @Test mutating func `a new term waits for the outstanding request`() {
        append("a", shards: [0])
        append("b", shards: [1])
        park(queue.takeParcels(rootTerm: 5), at: 1)
        #expect(takeCommits().count == 2)
        #expect(queue.takeParcels(rootTerm: 6).isEmpty)
        queue.commitEnded(appliedCount: 1)
        park(queue.takeParcels(rootTerm: 6), at: 2)
        #expect(takeCommits() == ["b 6 1:2"])
    }

    @Test(arguments: [false, true])
    mutating func `a refused request keeps its links unless it is parked again`(parksAgain: Bool) {
        append("a", shards: [0])
        park(queue.takeParcels(rootTerm: 5), at: 1)
        #expect(takeCommits() == ["a 5 0:1"])
        queue.commitEnded(appliedCount: 0, parksAgain: parksAgain)
        park(queue.takeParcels(rootTerm: 5), at: 2)
        #expect(takeCommits() == [parksAgain ? "a 5 0:2" : "a 5 0:1"])
    }

    @Test mutating func `about 8 MiB are being parked at a time`() {
        append("a", shards: [0, 1, 2, 3], byteCount: 4 << 20)
        let first = queue.takeParcels(rootTerm: 5)
        #expect(first.map(\.shard) == [0, 1])
        park(first[..<1], at: 1)
        #expect(queue.takeParcels(rootTerm: 5).map(\.shard) == [2])
    }

    @Test mutating func `the earliest parked piece of each shard is held`() {
        append("a", shards: [1, 2])
        append("b", shards: [0, 1])
        let parcels = queue.takeParcels(rootTerm: 5)
        park(parcels[..<1], at: 9)
        park(parcels[2...], at: 4)
        #expect(queue.earliestLinks == [0, 1].map { RaftLink(shard: $0, index: 4, term: 1) })
    }
}
