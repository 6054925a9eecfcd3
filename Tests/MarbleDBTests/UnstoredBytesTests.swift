import MarbleEnvironment
import Testing

@testable import MarbleDB

/// The size that a node's disk reserve follows.
@Suite struct UnstoredBytesTests {
    @Test func `new rows count at once, and overwritten rows only until they are measured`() throws
    {
        let log = LoggedDatabase(
            Database(
                configuration: DatabaseConfiguration(), fileSystem: VirtualFileSystem(),
                directory: "tables", sealedRowCount: 1 << 20, hasThreads: false))
        let rows = (0..<1000 as Range<Int64>).map { DatabaseFixtures.Row(id: $0, price: 1) }
        try log.create(primaryKey: ["id"])
        try log.write(rows)
        let once = log.database.unstoredByteCount
        for _ in 1..<40 { try log.write(rows) }
        #expect(once > 0 && log.database.unstoredByteCount == 40 * once)

        _ = log.database.maintain()
        let measured = log.database.unstoredByteCount
        #expect((once...10 * once).contains(measured))
        try log.write(rows)
        #expect(log.database.unstoredByteCount == measured + once)
    }
}
