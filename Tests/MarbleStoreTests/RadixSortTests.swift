import MarbleArrow
import Testing

@Suite struct RadixSortTests {
    @Test(arguments: [0, 1, 95, 96, 97, 5000], [UInt32.max, 0xFF, 0xFF00FF, 0x10])
    func `numbers and rows are sorted as by comparisons`(count: Int, mask: UInt32) {
        var generator = SeededGenerator(seed: UInt64(count))
        var numbers = (0..<count).map { _ in UInt32.random(in: 0 ... .max, using: &generator) & mask
        }
        var rows = numbers.enumerated().map { RankedRow(rank: UInt64($1) << 20, row: UInt32($0)) }
        let expected = (numbers.sorted(), rows.sorted(by: RankedRow.isBefore).map(\.row))
        RadixSort.sort(&numbers)
        RadixSort.sort(&rows)
        #expect(numbers == expected.0)
        #expect(rows.map(\.row) == expected.1)
    }
}
