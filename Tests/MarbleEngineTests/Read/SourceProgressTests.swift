import MarbleArrow
import MarbleDB
import MarbleStore
import Testing

@testable import MarbleEngine

@Suite struct SourceProgressTests {
    /// The encoding of the `int8` 7.
    private static let key: [UInt8] = [0x87]

    /// A source that has returned the keys 5 and 7.
    private static var progress: SourceProgress {
        var rows = ArrowRecordBatchBuilder(schema: ArrowSchema([ArrowField("id", .int8)]))
        for key: Int64 in [5, 7] { rows.columns[0].append(.int(key)) }
        var progress = SourceProgress()
        progress.add(rows.finish())
        return progress
    }

    @Test func `a scan in key order continues after the last key, within its bounds`() {
        var request = ScanRequest(table: "t")
        (request.part, request.limit) = (.keys(from: [1], below: [0xf0]), 10)
        let ascending = Self.progress.remainder(of: request, in: .key(columns: [0]))
        #expect(ascending?.part == .keys(from: Self.key + [0], below: [0xf0]))
        #expect(ascending?.limit == 8)
        request.order = .keyDescending
        let descending = Self.progress.remainder(of: request, in: .key(columns: [0]))
        #expect(descending?.part == .keys(from: [1], below: Self.key))
    }

    @Test func `a scan without a key continues at an offset, in log order`() {
        var request = ScanRequest(table: "t")
        (request.offset, request.limit, request.isUnordered) = (3, 10, true)
        let rest = Self.progress.remainder(of: request, in: .log)
        #expect(rest?.offset == 5 && rest?.limit == 8 && rest?.isUnordered == false)
    }

    @Test func `a scan in a replica's own order can only be repeated before its first row`() {
        let request = ScanRequest(table: "t")
        #expect(SourceProgress().remainder(of: request, in: .stored) == request)
        #expect(Self.progress.remainder(of: request, in: .stored) == nil)
    }
}
