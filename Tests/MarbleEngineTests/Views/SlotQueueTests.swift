import Testing

@testable import MarbleEngine

/// Four slots. Times are in seconds.
@Suite struct SlotQueueTests {
    private let start: ContinuousClock.Instant = .now
    private var queue: SlotQueue = SlotQueue(slotCount: 4)

    /// Returns those that get a slot.
    private mutating func add(_ ids: ClosedRange<Int>, expecting seconds: Int) -> [Int] {
        for id in ids { queue.add(id, expecting: .seconds(seconds), waitingSince: start) }
        return ids.compactMap { _ in queue.admit(at: start) }
    }

    private mutating func displaced(at seconds: Int) -> [Int] {
        (1...9).filter { queue.displace($0, at: start + .seconds(seconds)) != nil }
    }

    @Test mutating func `slow views leave one slot to quick ones`() {
        let admitted = add(1...5, expecting: 60) + add(6...7, expecting: 0)
        #expect(admitted == [1, 2, 3, 6])
    }

    @Test mutating func `a brief view uses the last slot beside much slower ones`() {
        _ = add(1...3, expecting: 60) + add(4...4, expecting: 2)
        let admitted = [5, 6].map { queue.admit(at: start + .seconds($0)) }
        #expect(admitted == [nil, 4])
    }

    @Test(arguments: [0, 5])
    mutating func `the youngest gives way to a much quicker view`(seconds: Int) {
        _ = add(1...4, expecting: 0) + add(5...5, expecting: 60) + add(6...6, expecting: seconds)
        let results = [displaced(at: 2 * seconds + 1), displaced(at: 2 * seconds + 2)]
        #expect(results == [[], [4]])
        #expect(queue.start(of: 6) != nil)
    }

    @Test mutating func `the oldest and those that commit are never displaced`() {
        _ = add(1...5, expecting: 0)
        for id in 2...4 { queue.noteCommitting(id) }
        let results = displaced(at: 100)
        #expect(results.isEmpty)
    }
}
