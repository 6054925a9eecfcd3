import Foundation
import Testing

@testable import MarbleSQLProcess

/// Without the scan library, these queues grow by several entries per statement, up to 32,768 each.
@Suite struct EvictionQueueTests {
    private static let folder = FileManager.default.currentDirectoryPath + "/.build/duckdb"

    @Test(
        .enabled(if: FileManager.default.fileExists(atPath: folder + "/libmarble-duckdb-scans.so")),
        arguments: [false, true])
    func freedBuffersDoNotAccumulate(keepsPlan: Bool) throws {
        let database = try SQLDatabase(
            libraryPath: Self.folder + "/libduckdb.so",
            limits: SQLLimits(
                memoryByteCountMax: 64 << 20, threadCount: 1,
                spillDirectory: NSTemporaryDirectory() + "/marble-\(UUID())",
                spillByteCountMax: 1 << 20))
        let connection = try database.connect()
        let text = "SELECT count(*) FROM range(100) t(n) GROUP BY n::varchar"
        // It is planned first, so that its own planning can't purge the queues.
        let sizes = try SQLStatement(
            """
            SELECT (max(total_insertions) >= 400)::varchar, (max(approximate_size) < 300)::varchar
            FROM duckdb_eviction_queues()
            """, on: connection)
        let kept = try SQLStatement(text, on: connection)
        for _ in 0..<400 {
            let statement = keepsPlan ? kept : try SQLStatement(text, on: connection)
            try statement.start()
            while try statement.next() != nil {}
            if keepsPlan { try #require(statement.releaseExecution()) }
        }
        try sizes.start()
        #expect(try sizes.next()?.textRows == [["true", "true"]])
    }
}
