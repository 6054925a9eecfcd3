import MarbleArrow
import MarbleStore
import Testing

@testable import MarbleDB

struct WaitingResultsTests {
    private let log: LoggedDatabase = LoggedDatabase()
    private let waiting: WaitingResults = WaitingResults()

    /// The result of a refresh in a round of its own.
    private func part(rowCount: Int64) async throws -> SharedCommitBudget.Part {
        var transaction = try DatabaseTransaction(log.database)
        let rows = DatabaseFixtures.batch((0..<rowCount).map { DatabaseFixtures.Row(id: $0) })
        _ = try transaction.write(TableWrite(table: "t", operation: .upsert, rows: rows))
        return try await SharedCommitBudget(viewCount: 2, waiting: waiting).part(of: transaction)
    }

    @Test func `large results leave the memory while those of other rounds fill it`() async throws {
        try log.create()
        let others = waiting.count(byteCount: log.database.storage.budget.waitingResultByteCountMax)
        let (small, large) = (try await part(rowCount: 1), try await part(rowCount: 10_000))
        withExtendedLifetime(others) {}
        #expect(small.commit.writes.count == 1 && large.commit.writes.isEmpty)
        #expect(large.commit.drafts.map(\.rows.memoryByteCount) == [0])
        #expect(try large.state.captured("t").capture.rowCount == 10_000)
    }

    @Test func `a result is counted only while it exists`() async throws {
        try log.create()
        _ = waiting.count(byteCount: log.database.storage.budget.waitingResultByteCountMax)
        let large = try await part(rowCount: 10_000)
        #expect(large.commit.drafts.isEmpty)
    }
}
