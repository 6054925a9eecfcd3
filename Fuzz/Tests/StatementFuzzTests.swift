import Foundation
import MarbleEnvironment
import Testing

@Suite struct StatementFuzzTests {
    /// Changed bytes rarely get past a keyword, so this exchanges whole words of the corpus.
    @Test func `statements survive changes of their words`() throws {
        let folder = URL(filePath: #filePath).deletingLastPathComponent().appending(
            path: "../Corpus/sql")
        let seeds = try FileManager.default.contentsOfDirectory(atPath: folder.path).sorted().map {
            [UInt8](try Data(contentsOf: folder.appending(path: $0))).split(
                separator: 32, omittingEmptySubsequences: false)
        }
        let words = Array(seeds.joined())
        var (random, acceptedCount) = (SplitMix64(seed: 1), 0)
        func below(_ count: Int) -> Int { Int(random.next(below: UInt64(count))) }
        for _ in 0..<10_000 {
            var statement = seeds[below(seeds.count)]
            for _ in 0...below(3) {
                let start = below(statement.count + 1)
                statement.replaceSubrange(
                    start..<min(start + below(4), statement.count),
                    with: (0..<below(3)).map { _ in words[below(words.count)] })
            }
            if Array(statement.joined(separator: [32])).withUnsafeBytes(StatementTarget.run)
                == .accepted
            {
                acceptedCount += 1
            }
        }
        #expect((1000...9000).contains(acceptedCount))
    }
}
