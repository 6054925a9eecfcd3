import MarbleArrow
import MarbleEnvironment
import MarbleReplication
import MarbleStore
import NIOCore
import Testing

@testable import MarbleDB

@Suite struct MemtableScaleTests {
    private let log = LoggedDatabase(Self.database())
    private let triple = MemtableScale(shardCount: 12, heldCount: 4)

    private var storage: TableStorage { log.database.storage }

    private static func database() -> Database {
        Database(
            configuration: DatabaseConfiguration(), fileSystem: VirtualFileSystem(),
            directory: "tables", hasThreads: false)
    }

    private func distribute() throws {
        try log.commit(CommandEncoder.setLayout(ShardLayout(shardCount: 12)))
    }

    private func set(_ scale: MemtableScale) throws {
        try log.commit(CommandEncoder.setMemtableScale(scale))
    }

    /// Creates a table whose ledger counts rows of other nodes' shards.
    private func create(
        _ name: String, mebibytes: Int, key: [String] = ["id"], partitionBy: String = "id"
    ) throws {
        let schema = ArrowSchema(
            ["id", "part"].map { ArrowField($0, .int64, nullable: false) },
            metadata: ["marble.partition_by": partitionBy])
        try log.commit(
            log.database.createTableCommand(
                name: name, schemaMessage: DatabaseFixtures.schemaMessage(schema), primaryKey: key))
        let table: Table = try log.database.catalog.find(name)
        let write = ShardedWrite(
            pieces: [], missingShards: [], rowCount: 0, byteCount: mebibytes << 20)
        try storage.changing(table) {
            _ = try table.partitioned?.write(write, as: .upsert, version: log.database.lastApplied)
        }
    }

    /// By table, in the order of their creation.
    private var unsealedMebibytes: [Int] {
        log.database.catalog.current.sortedByID.map { $0.store.changes.byteCount >> 20 }
    }

    @Test func `the command carries the scale, and earlier releases stop at it`() throws {
        let command: ByteBuffer = CommandEncoder.setMemtableScale(triple)
        #expect(Database.needsStrictReader(command))
        #expect(throws: DatabaseError.self) { try log.commit(command) }
        #expect(storage.memtableScale == .one)
        try distribute()
        try log.commit(command)
        #expect(storage.memtableScale == triple)
        for (numerator, isValid) in [(11, false), (12, true), (96, true), (97, false)] {
            var changed: ByteBuffer = command
            changed.setInteger(UInt64(numerator), at: 16, endianness: .little)
            #expect((Database.flaw(of: changed) == nil) == isValid)
        }
    }

    @Test func `a snapshot has the scale, and is as before once the scale is one again`() throws {
        try distribute()
        try create("t", mebibytes: 60)
        let copy: Database = Self.database()
        func version(of snapshot: SnapshotChunks) -> Int {
            Int(snapshot.chunks[0].getInteger(at: 16, endianness: .little, as: UInt32.self) ?? 0)
        }
        let earlier: Int = version(of: try SnapshotChunks(of: log.database))
        for (scale, increment, mebibytes) in [(triple, 48, 20), (.one, 0, 60)] {
            try set(scale)
            let snapshot = try SnapshotChunks(of: log.database)
            #expect(version(of: snapshot) == earlier + increment)
            try copy.restore(from: snapshot, index: log.database.lastApplied)
            #expect(copy.storage.memtableScale == scale)
            #expect(copy.snapshotByteCount == mebibytes << 20)
            #expect(copy.stateHash() == log.database.stateHash())
        }
    }

    @Test func `the limit of all memtables applies to a node's share`() throws {
        try distribute()
        try set(triple)
        for name in ["a", "b", "c", "d"] { try create(name, mebibytes: 180) }
        #expect(unsealedMebibytes == [180, 180, 180, 180])
        #expect(storage.memtableByteCount == 240 << 20)
        try create("e", mebibytes: 90)
        #expect(unsealedMebibytes == [0, 180, 180, 180, 90])
    }

    @Test(arguments: [[], ["id", "part"]])
    func `a table whose rows may be in one shard counts in full`(key: [String]) throws {
        try distribute()
        try set(triple)
        try create("spread", mebibytes: 180)
        for name in ["a", "b"] {
            try create(name, mebibytes: 100, key: key, partitionBy: key.first ?? "*")
        }
        #expect(unsealedMebibytes == [180, 0, 100])
    }

    @Test func `a lower scale seals idle tables, and leaves no memory accounted`() throws {
        try distribute()
        try set(triple)
        let names: [String] = ["a", "b", "c", "d", "e", "f", "g"]
        for name in names { try create(name, mebibytes: name == "a" ? 100 : 60) }
        try set(.one)
        #expect(unsealedMebibytes == [0, 0, 0, 60, 60, 60, 60])
        #expect(storage.memtableByteCount == 240 << 20)
        try set(MemtableScale(shardCount: 10, heldCount: 7))
        for name in names { try log.commit(log.database.dropTableCommand(name: name)) }
        #expect(storage.memtableByteCount == 0)
    }
}
