import MarbleArrow
import Testing

@testable import MarbleStore

@Suite struct RowIndexTests {
    private struct Row: Codable {
        var wide: Int64 = 1
        var narrow: Int32 = 2
        var text: String? = "three"
    }

    @Test func `values are compared at the offsets of both slices`() throws {
        let rows = try ArrowRowEncoder().encode(
            (0..<4).map { Row(wide: Int64($0), narrow: Int32($0), text: "\($0)") })
        for column in rows.columns {
            let (left, right) = (
                column.slice(offset: 1, length: 3), column.slice(offset: 2, length: 2)
            )
            #expect(left.areIdentical([(1, 0), (2, 1)], to: right))
            #expect(!left.areIdentical([(1, 0), (1, 1)], to: right))
        }
    }

    @Test func `rows that only share a hash are not identical`() throws {
        let indexed = try ArrowRowEncoder().encode([Row(wide: 7), Row()])
        let index = RowIndex(indexed.slice(offset: 1, length: 1))
        for other in [Row(wide: 1 << 40 + 1), Row(narrow: 3), Row(text: "four"), Row(text: nil)] {
            let rows = try ArrowRowEncoder().encode([Row(), other, Row()]).slice(
                offset: 1, length: 2)
            let matches = index.identicalRows(
                among: [0, 1], of: rows.columns, hashes: [index.hashes[0], index.hashes[0]])
            #expect(matches.map(\.row) == [1], "\(other)")
        }
    }
}
