import MarbleArrow
import MarbleEnvironment
import TestTier
import Testing

@testable import MarbleStore

@Suite struct TableFileKeysTests {
    private struct Row: Codable { var id: Int64 }

    private func batch(_ ids: some Sequence<Int64>) throws -> ArrowRecordBatch {
        try ArrowRowEncoder().encode(ids.map(Row.init))
    }

    @Test(arguments: seeds(40))
    func `keys that are counted up are found, whichever of them are missing`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let start = [-1000, .min, .max - 1999][Int(seed % 3)] as Int64
        let all = Array(start...start + 1999)
        var left = all.filter { _ in UInt64.random(in: 0..<1000, using: &random) >= seed }[...]
        var writer = try TableFileWriter(
            TableDirectory(fileSystem: VirtualFileSystem(), path: "/tables"), name: "t",
            schema: batch(all).schema, keyColumns: [0])
        var batches: [[Int64]] = []
        while !left.isEmpty {
            let ids = left.prefix([1, 127, 128, 129, 300].randomElement(using: &random) ?? 1)
            try writer.append(batch(ids))
            batches.append(Array(ids))
            left = left.dropFirst(ids.count)
        }
        let sought = SoughtKeys(ChunkKeys(of: try batch(all), columns: [0]), rows: Array(0..<2000))
        // Past the filter, which would hide most mistakes about missing keys.
        let found = try writer.finish().find(Array(all.indices), of: sought)
        #expect(found.map { all[$0.position] } == Array(batches.joined()))
        #expect(found.allSatisfy { batches[$0.chunk][$0.row] == all[$0.position] })
    }
}
