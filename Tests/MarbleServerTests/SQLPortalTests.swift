import MarbleArrow
import MarbleFlight
import NIOConcurrencyHelpers
import NIOCore
import Testing

@testable import MarbleSQLService

private final class Caller: SQLCaller {
    let identity: FlightIdentity? = nil
    let address: SocketAddress? = nil
    let session: NameSession? = nil
    let hasLostSession: Bool = false

    func openSession() throws -> NameSession { throw CancellationError() }
    func checkSession(isSettingUp: Bool, isQualified: Bool) {}
}

private func batch(_ numbers: Range<Int64>) throws -> ArrowRecordBatch {
    var rows = ArrowRecordBatchBuilder(schema: ArrowSchema([ArrowField("n", .int64)]))
    for number in numbers { rows.columns[0].append(.int(number)) }
    return try rows.makeBatch()
}

@Suite(.timeLimit(.minutes(1)))
struct SQLPortalTests {
    private let running: RunningStatements
    private let outcomes: AsyncStream<RunningStatements.Outcome>
    private let producedCount: NIOLockedValueBox<Int> = NIOLockedValueBox(0)

    init() {
        let (outcomes, ended) = AsyncStream.makeStream(of: RunningStatements.Outcome.self)
        self.outcomes = outcomes
        running = RunningStatements(timeout: nil) { outcome, _ in ended.yield(outcome) }
    }

    /// A query that counts from zero in batches of three rows, and ends with an empty batch, as the SQL process does.
    private func counting(batchCount: Int64, isBounded: Bool = false, of caller: Caller = Caller())
        -> SQLPortal
    {
        SQLPortal(isBounded: isBounded) { take in
            try await running.track("count", of: caller) {
                try await RunningStatements.interruptibly {
                    try await take(ArrowStreamPart(FlightData(schema: batch(0..<0).schema)))
                    for number in 0..<batchCount {
                        producedCount.withLockedValue { $0 += 1 }
                        try await take(
                            ArrowStreamPart(FlightData(batch: batch(3 * number..<3 * number + 3))))
                    }
                    try await take(.rows(batch(0..<0)))
                    return SQLOutcome()
                }
            }
        }
    }

    private func expect(
        _ numbers: Range<Int64>, from portal: SQLPortal, limit: Int?, isComplete: Bool = false
    ) async throws {
        var values: [ArrowValue] = []
        let hasEnded = try await portal.fetch(rowCountMax: limit) { rows in
            values += (0..<rows.rowCount).map { rows.columns[0].value(at: $0) }
        }
        #expect(values == numbers.map { .int($0) })
        #expect(hasEnded == isComplete)
    }

    @Test(arguments: [false, true], [3, 4, nil])
    func `a fetch continues where the last one stopped`(isBounded: Bool, lastLimit: Int?)
        async throws
    {
        let portal = counting(batchCount: 3, isBounded: isBounded)
        try await expect(0..<0, from: portal, limit: 0)
        #expect(portal.schema?.fields.map(\.name) == ["n"])
        try await expect(0..<2, from: portal, limit: 2)
        try await expect(2..<6, from: portal, limit: 4)
        try await expect(6..<9, from: portal, limit: lastLimit, isComplete: true)
        try await expect(0..<0, from: portal, limit: 1, isComplete: true)
    }

    @Test func `a query waits for the next fetch, and ends with its portal`() async throws {
        try await expect(0..<6, from: counting(batchCount: .max), limit: 6)
        #expect(await outcomes.first { _ in true } == .cancelled)
        #expect(producedCount.withLockedValue { $0 } == 3)
    }

    @Test func `a statement stays interruptible after a nested part has ended`() async {
        let statement = Task {
            try await running.track("copy", of: Caller()) {
                try await RunningStatements.interruptibly {
                    try await RunningStatements.interruptibly {}
                    RunningStatements.own?.cancel()
                    #expect(Task.isCancelled)
                }
            }
        }
        let error = await #expect(throws: FlightError.self) { try await statement.value }
        #expect(error?.reason == .statementCancelled)
    }

    @Test func `a cancelled statement reports the effect that it has noted`() async {
        let statement = Task {
            try await running.track("refresh", of: Caller()) {
                try await RunningStatements.interruptibly {
                    RunningStatements.own?.cancel()
                    RunningStatements.own?.noteEffect("it continues")
                }
            }
        }
        let error = await #expect(throws: FlightError.self) { try await statement.value }
        #expect(error?.message == "the statement was cancelled by its client, but it continues")
    }

    @Test func `a cancellation ends a statement's wait for memory`() async throws {
        let caller = Caller()
        let account = MemoryAccount(limitByteCount: 40 << 20)
        let share = CallerMemory(account, owner: MemoryOwner(identity: nil, address: nil))
        let other = try share.reserve(20 << 20, for: .statement)
        defer { other.release() }
        let memory = StatementMemory { share.reservation(for: .statement) }
        let statement = Task {
            try await running.track("insert", of: caller) {
                try await memory.hold(20 << 20, for: \.parameters)
            }
        }
        while account.waiterCount == 0, !Task.isCancelled { await Task.yield() }
        running.cancelAll(of: caller)
        let error = await #expect(throws: FlightError.self) { try await statement.value }
        #expect(error?.reason == .statementCancelled)
    }

    @Test func `a client cancels only its own statements`() async throws {
        let caller = Caller()
        let (own, other) = (counting(batchCount: .max, of: caller), counting(batchCount: 3))
        for portal in [own, other] { try await expect(0..<1, from: portal, limit: 1) }
        running.cancelAll(of: caller)
        for _ in 0..<2 {
            let error = await #expect(throws: FlightError.self) {
                try await own.fetch(rowCountMax: nil) { _ in }
            }
            #expect(error?.reason == .statementCancelled)
        }
        try await expect(1..<9, from: other, limit: nil, isComplete: true)
    }

    @Test func `a change runs once, however its rows are fetched`() async throws {
        let portal = SQLPortal(isBounded: true) { _ in
            producedCount.withLockedValue { $0 += 1 }
            return SQLOutcome(rowCount: 3, rows: try batch(0..<3))
        }
        try await expect(0..<2, from: portal, limit: 2)
        #expect(portal.outcome?.rowCount == 3)
        try await expect(2..<3, from: portal, limit: 2, isComplete: true)
        #expect(producedCount.withLockedValue { $0 } == 1)
    }
}
