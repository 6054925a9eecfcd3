import MarbleArrow
import MarbleReplication
import MarbleStore
import NIOCore
import Testing

@testable import MarbleDB
@testable import MarbleEngine

@Suite struct CutContentsTests {
    /// The tables `t0`, `t1` and so on, with three shards. The node lacks shard 2 of `t1`.
    private func state(tableCount: Int) throws -> DatabaseState {
        let database = Database()
        func apply(_ command: ByteBuffer) {
            _ = database.apply([
                RaftEntry(
                    index: database.lastApplied + 1, term: 1, kind: .command, payload: command)
            ])
        }
        database.commands.setShardCount(3)
        let schema = ArrowSchema(
            [ArrowField("id", .int64)], metadata: ["marble.partition_by": "id"])
        for number in 0..<tableCount {
            apply(
                try database.createTableCommand(
                    name: "t\(number)",
                    schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(schema)),
                    primaryKey: ["id"]))
        }
        database.storage.changeCopies(of: try database.catalog.find("t1")) { $0.set(nil, for: 2) }
        return try database.reader.state(of: nil)
    }

    @Test(arguments: [3, 1100])
    func `an answer lists only the requested tables and those with other shards`(count: Int) throws
    {
        let state: DatabaseState = try state(tableCount: count)
        let brief = try CutContents(answer: CutContents(state, described: ["t2", "absent"]).answer)
        #expect(brief.tables.keys.sorted() == ["t1", "t2"])
        #expect(brief.others?.held == .all(3))
        let full = try CutContents(answer: CutContents(state, described: nil).answer)
        #expect(full.tables.count == count && full.others == nil)
        for contents in [brief, full] { #expect(contents.held(inMapOf: 6).shards == [0, 1, 3, 4]) }
    }

    @Test(arguments: ["[]", "[1]", "\([Bool](repeating: true, count: 65))"])
    func `a malformed summary is refused`(others: String) {
        let answer = ByteBuffer(string: #"{"index": 1, "tables": {}, "others": \#(others)}"#)
        #expect(throws: EngineError.self) { try CutContents(answer: answer) }
    }
}
