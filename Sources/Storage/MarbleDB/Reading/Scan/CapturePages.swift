import MarbleReplication
import MarbleStore

/// The captures of a fixed set of tables. Copies share pages, so replacing one capture doesn't copy all the others.
struct CapturePages: Sendable {
    typealias Captured = DatabaseState.Captured

    private static let pageSize: Int = 64

    private var positions: [String: Int] = [:]
    private var pages: [[Captured]] = []
    /// How many tables have each coverage. Nearly all have the same.
    private(set) var coverages: [ShardCoverage: Int] = [:]
    /// How many tables have shards on other nodes only.
    private(set) var partialCount: Int = 0

    init(capturing tables: [Table]) {
        positions.reserveCapacity(tables.count)
        for (position, table) in tables.enumerated() {
            if position.isMultiple(of: Self.pageSize) { pages.append([]) }
            let capture: TableCapture = table.store.capture()
            positions[table.name] = position
            pages[pages.count - 1].append((table, capture))
            count(capture, times: 1)
        }
    }

    /// In any order.
    var all: [Captured] { pages.flatMap { $0 } }

    subscript(name: String) -> Captured? {
        positions[name].map { pages[$0 / Self.pageSize][$0 % Self.pageSize] }
    }

    /// Does nothing for a name that isn't in the set.
    mutating func replace(_ name: String, with capture: TableCapture) {
        guard let position = positions[name] else { return }
        let (page, slot): (Int, Int) = position.quotientAndRemainder(dividingBy: Self.pageSize)
        count(capture, times: 1)
        count(pages[page][slot].capture, times: -1)
        pages[page][slot].capture = capture
    }

    private mutating func count(_ capture: TableCapture, times factor: Int) {
        guard let coverage = ShardCoverage(capture) else { return }
        let count: Int = coverages[coverage, default: 0] + factor
        coverages[coverage] = count > 0 ? count : nil
        if capture.shards?.ledger != nil, !coverage.missing.isEmpty { partialCount += factor }
    }
}
