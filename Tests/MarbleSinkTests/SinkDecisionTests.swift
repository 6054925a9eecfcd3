import MarbleArrow
import MarbleConnector
import Testing

@testable import MarbleSink

struct SinkDecisionTests {
    private let hold: SinkHold = SinkHold(id: "a", table: "t", delivered: 5, offered: 9)

    @Test(arguments: [5, 7, 9] as [UInt64])
    func resumesWithinTheHold(index: UInt64) throws {
        let stored = SinkCheckpoint(id: "a", index: index)
        #expect(try SinkStart(stored: stored, hold: hold, recopies: false) == .resume(after: index))
        #expect(try SinkStart(stored: stored, hold: hold, recopies: true) == .recopy)
    }

    @Test(arguments: [
        nil, SinkCheckpoint(id: "a", index: 4), SinkCheckpoint(id: "a", index: 10),
        SinkCheckpoint(id: "b", index: 7),
    ])
    func aRestoreOfEitherSideRequiresARecopy(stored: SinkCheckpoint?) throws {
        #expect(throws: ConnectorError.self) {
            try SinkStart(stored: stored, hold: hold, recopies: false)
        }
        let fresh = SinkHold(id: "c", table: "t", delivered: 0, offered: 0)
        #expect(try SinkStart(stored: stored, hold: fresh, recopies: true) == .recopy)
    }

    @Test func anInterruptedFirstCopyStartsAgain() throws {
        let offered = SinkHold(id: "a", table: "t", delivered: 0, offered: 9)
        #expect(try SinkStart(stored: nil, hold: offered, recopies: false) == .copy)
    }

    @Test func aTransactionEndsOnlyAfterWholeCommits() throws {
        var buffer = CommitBuffer(after: 1, byteCountMax: 1)
        buffer.add(try rows(2), index: 2)
        buffer.add(try rows(3, 3, 6), index: 3)
        let (group, part) = (buffer.take(), buffer.take())
        #expect(group?.index == 3 && group?.rows.map(\.count) == [1, 2])
        #expect(part?.index == nil && part?.rows.map(\.count) == [1])
        buffer.add(nil, index: 5)
        let early = buffer.take()
        buffer.add(nil, index: 6)
        let end = buffer.take()
        #expect(early == nil && end?.index == 6)
    }

    @Test func aStandbyWaitsUntilTheReportsCeaseOrSaySo() {
        var standby = Standby()
        let reports: [(UInt64, ConnectorStatus.State, Int)] = [
            (1, .stopped, 0), (2, .following, 10), (2, .following, 20), (2, .following, 30),
            (3, .stopped, 31),
        ]
        let answers = reports.map { standby.takesOver(report: $0, state: $1, at: .seconds($2)) }
        #expect(answers == [false, false, false, true, true])
    }

    private func rows(_ indexes: UInt64...) throws -> SinkRows {
        let time = ArrowType.timestamp(.microsecond, timezone: nil)
        let times = ArrowColumnBuilder(time)
        for _ in indexes { times.appendNull() }
        let schema = ArrowSchema([
            ArrowField("id", .uint64), ArrowField("_commit_time", time),
            ArrowField("_operation", .utf8), ArrowField("_index", .uint64),
        ])
        let batch = try ArrowRecordBatch(
            schema: schema,
            columns: [
                ArrowArray(indexes), times.makeArray(), ArrowArray(indexes.map { _ in "insert" }),
                ArrowArray(indexes),
            ])
        return try SinkRows(
            batch, layout: SinkLayout(table: "t", stream: schema, hasPrevious: false))
    }
}
