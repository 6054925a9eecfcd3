import MarbleReplication
import NIOCore
import Testing

@testable import MarbleDB

@Suite struct CommandTraitsTests {
    @Test func `commands have the entry kinds that releases gave them`() {
        for operation in CommandOperation.allCases {
            let number = operation.rawValue
            let payload = ByteBuffer(bytes: [1, number, 0])
            #expect(Database.isIncompatible(payload) == (number > 9))
            #expect(Database.isExtended(payload) == (14...15).contains(number))
            #expect(Database.needsPlacement(payload) == (16...36).contains(number))
            #expect((operation.traits.feature != nil) == (number > 5))
        }
    }

    @Test func `a payload has the kinds of its envelopes and its command`() {
        let checked = Verdict.accepted(rowCount: 0).attached(
            to: CommandEncoder.truncateTable(id: 1))
        let payload = CommandEncoder.timed(checked, at: CommitTime(microseconds: 1))
        #expect(CommandOperation.all(in: payload) == [.timed, .checked, .truncateTable])
        #expect(CommandOperation.all(in: ByteBuffer(bytes: [1, 24])) == [.timed])
        #expect(Database.spaceEffect(of: payload) == .frees)
    }

    @Test(arguments: [
        ["delete"], ["delete", "delete"], ["upsert", "delete"], ["delete", "insert"],
    ])
    func `a transaction frees space only if all its writes do`(operations: [String]) throws {
        let log = LoggedDatabase()
        try log.create("t", primaryKey: ["id"])
        let writes = try operations.map {
            try log.payload(
                DatabaseFixtures.batch([.init(id: 1)]), table: "t",
                appMetadata: #"{"operation": "\#($0)"}"#)
        }
        let command = CommandEncoder.transaction(writes, rowCount: writes.count, condition: nil)
        for payload in [command, CommandEncoder.timed(command, at: CommitTime(microseconds: 1))] {
            #expect(
                (Database.spaceEffect(of: payload) == .frees) == (Set(operations) == ["delete"]))
        }
    }

    @Test(arguments: ["upsert", "insert", "delete"])
    func `a write skips decoding exactly if it needs no verdict`(operation: String) throws {
        let log = LoggedDatabase()
        let commands = log.database.commands
        for name in ["ordinary", "partitioned"] { try log.create(name, primaryKey: ["id"]) }
        try log.commit(commands.partitionTableCommand(name: "partitioned", partitionBy: "id"))
        try log.commit(commands.setLayoutCommand(ShardLayout(shardCount: 12)))
        let checker = WriteChecker(log.database)
        for name in ["ordinary", "partitioned"] {
            let payload = try log.payload(
                DatabaseFixtures.batch([.init(id: 1)]), table: name,
                appMetadata: #"{"operation": "\#(operation)"}"#)
            let isChecked = name == "partitioned" && operation != "upsert"
            #expect(checker.needsNoVerdict(payload) == !isChecked)
            #expect(checker.scope(of: PlannedWrite(command: payload)).needsVerdict == isChecked)
        }
    }
}
