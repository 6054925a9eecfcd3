import MarbleArrow
import MarbleEnvironment
import Testing

@testable import MarblePostgres

struct TableChangesTests {
    @Test(arguments: 0..<5) func netChangesKeepUnchangedValuesAcrossKeyUpdates(seed: Int) throws {
        var random = SplitMix64(seed: UInt64(seed))
        func cell(below limit: UInt64) -> Cell { .text([UInt8(random.next() % limit)]) }
        let names = ["id", "a", "b"]
        let schema = ArrowSchema(names.map { ArrowField($0, .utf8) })
        var changes = TableChanges(
            TargetTable(TableName(schema: "main", table: "t"), schema: schema, key: ["id"]),
            layout: StreamLayout(
                candidates: names.enumerated().map { .init(name: $1, types: [25], position: $0) }))
        changes.describe(
            names.map { .init(name: $0, type: 25, modifier: -1, isIdentity: $0 == "id") })
        var (upstream, copy): ([Cell: [Cell]], [Cell: [Cell]]) = ([:], [:])
        func filled(_ row: [Cell], from old: [Cell]) -> [Cell] {
            zip(row, old).map { $0 == .unchanged ? $1 : $0 }
        }
        for _ in 0..<3000 {
            let (key, other) = (cell(below: 6), cell(below: 6))
            if random.next() % 100 == 0 {
                upstream = [:]
                changes.truncate()
            } else if let old = upstream.removeValue(forKey: key) {
                if random.next() % 5 == 0 {
                    try changes.delete([key, .null, .null])
                } else {
                    let values: [Cell] = (0..<2).map { _ in
                        random.next() % 2 == 0 ? .unchanged : cell(below: 200)
                    }
                    let new = [upstream[other] == nil ? other : key] + values
                    upstream[new[0]] = filled(new, from: old)
                    try changes.update(old: new[0] == key ? nil : [key, .null, .null], new: new)
                }
            } else {
                let new = [key, cell(below: 200), .null]
                upstream[key] = new
                try changes.insert(new)
            }
            guard changes.hasMovedRow || random.next() % 10 == 0 else { continue }
            let net = changes.take()
            if net.isTruncated { copy = [:] }
            // `ChangeWriter` writes the rows that have a base first.
            for row in net.written.filter({ $0.base != nil })
                + net.written.filter({ $0.base == nil })
            {
                copy[row.cells[0]] = filled(
                    row.cells, from: row.base.flatMap { copy[$0[0]] } ?? row.cells)
            }
            for key in net.removed { copy[key[0]] = nil }
            try #require(copy == upstream)
        }
    }
}
