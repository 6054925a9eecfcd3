import Testing

@testable import MarbleFlightSQL

@Suite struct RecentValuesTests {
    @Test func `the least recently used value is evicted`() {
        let values = RecentValues<Int, Int>(countMax: 3)
        for key in 1...4 { values.set(key, for: key) }
        #expect(values.use(2) == 2)
        #expect(values[3] == 3)
        values.set(5, for: 5)
        #expect((1...5).compactMap { values[$0] } == [2, 4, 5])
    }

    @Test func `only current values count, and the newest is kept at any size`() {
        let values = RecentValues<Int, Int>(countMax: .max, byteCountMax: 10)
        for key in [1, 2, 2] { values.set(key, for: key, byteCount: 5) }
        values.remove(2)
        values.set(3, for: 3, byteCount: 5)
        #expect((1...4).compactMap { values[$0] } == [1, 3])
        values.set(4, for: 4, byteCount: 11)
        #expect((1...4).compactMap { values[$0] } == [4])
    }
}
