import MarbleArrow
import Testing

@testable import MarbleStore

@Suite struct KeyFilterTests {
    @Test func `a filter passes every key that it has, and about one of eighty others`() {
        var random = SeededGenerator(seed: 4)
        let hashes = (0..<20_000).map { _ in random.next() }
        var builder = KeyFilterBuilder(keyCount: hashes.count)
        for hash in hashes { builder.insert(hash) }
        let filter = KeyFilter(ArrowBuffer(builder.bytes))
        #expect(hashes.allSatisfy { filter.mayContain($0) })
        let passed = (0..<20_000).count { _ in filter.mayContain(random.next()) }
        #expect(passed < 400)
        #expect(KeyFilter(.empty).mayContain(1))
    }

    @Test(arguments: [0, 1, 16, 17, 1000])
    func `testing many keys at once equals testing each`(count: Int) {
        var random = SeededGenerator(seed: 5)
        let hashes = (0..<2 * count).map { _ in random.next() }
        var builder = KeyFilterBuilder(keyCount: count)
        for hash in hashes where hash.isMultiple(of: 2) { builder.insert(hash) }
        for filter in [KeyFilter(ArrowBuffer(builder.bytes)), KeyFilter(.empty)] {
            var positions = (0..<count).map { 2 * $0 + 1 }
            let expected = positions.filter { filter.mayContain(hashes[$0]) }
            filter.removeAbsent(from: &positions, hashes: hashes)
            #expect(positions == expected)
        }
    }
}
