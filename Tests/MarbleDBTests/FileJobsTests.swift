import MarbleEnvironment
import Testing

@testable import MarbleDB

@Suite struct FileJobsTests {
    @Test func `without threads, snapshots and splits run the jobs that they wait for`() throws {
        let log = LoggedDatabase(
            Database(
                configuration: DatabaseConfiguration(), fileSystem: VirtualFileSystem(),
                directory: "tables",
                sealedRowCount: 10, hasThreads: false))
        let commands = log.database.commands
        let rows = (0..<100).map { DatabaseFixtures.Row(id: $0) }
        try log.create(primaryKey: ["id"])
        // Each merge needs the files of the previous one.
        for _ in 0..<3 {
            try log.write(rows)
            try log.commit(commands.compactTableCommand(name: "t"))
        }
        _ = try SnapshotChunks(of: log.database)
        try log.write(rows)
        try log.commit(commands.partitionTableCommand(name: "t", partitionBy: "id"))
        try log.commit(commands.setLayoutCommand(ShardLayout(shardCount: 12)))
        try log.write(rows)
        try log.commit(commands.setLayoutCommand(ShardLayout(shardCount: 24, splitCount: 1)))
        #expect(log.database.failure == nil)
        #expect(try log.rows() == rows)
    }
}
