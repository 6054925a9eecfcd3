import MarbleClient
import Synchronization
import Testing

@testable import MarbleFlight

/// What a write says of itself when none of its attempts succeeds.
@Suite struct RepeatedWriteTests {
    /// Fails with one error after the other.
    private final class FailingCalls: DatabaseCalls {
        private let errors: Mutex<[FlightError]>

        init(_ errors: [FlightError]) { self.errors = Mutex(errors) }

        private func next() -> FlightError {
            errors.withLock { errors in
                // Ends the attempts, as the time that they have would.
                if errors.count == 1 { withUnsafeCurrentTask { $0?.cancel() } }
                return errors.removeFirst()
            }
        }

        func put(
            _ batch: ArrowRecordBatch, to table: String, options: String
        ) throws(FlightError) -> [FlightPutResult] { throw next() }
        func get(_ ticket: FlightTicket) throws(FlightError) -> FlightReader<FlightData> {
            throw next()
        }
        func act(_ type: String, body: String) throws(FlightError) -> [UInt8] { throw next() }
        func schema(of table: String) throws(FlightError) -> ArrowSchema { throw next() }
        func close() {}
    }

    private struct Row: Codable { var id = 1 }

    private func code(after errors: FlightError...) async -> MarbleDatabaseError.Code? {
        let write = Task { try await MarbleDatabase(FailingCalls(errors)).write([Row()], to: "t") }
        return await #expect(throws: MarbleDatabaseError.self) { try await write.value }?.code
    }

    @Test func `one attempt without an answer leaves the outcome unknown`() async {
        let broken = FlightError(.unavailable, "the connection broke")
        let full = FlightError(.resourceExhausted, "the disk is full")
        var refused = FlightError(.unavailable, "nobody listens")
        refused.reach = .nowhere
        #expect(await code(after: broken, refused) == .outcomeUnknown)
        #expect(await code(after: broken, full) == .outcomeUnknown)
        #expect(await code(after: refused, broken) == .outcomeUnknown)
        #expect(await code(after: refused, refused) == .unavailable)
        #expect(await code(after: refused, full) == .limitExceeded)
    }

    @Test func `a refusal without an effect can be retried`() async {
        let noLeader = FlightError(.unavailable, "no leader is known", reason: .noLeader)
        let overloaded = FlightError(.resourceExhausted, "too many writes", reason: .overloaded)
        let unknown = FlightError(.unavailable, "the leader failed", reason: .outcomeUnknown)
        #expect(await code(after: overloaded, noLeader) == .unavailable)
        #expect(await code(after: unknown, noLeader) == .outcomeUnknown)
    }

    private final class FailingNodes: FlightService {
        let reason: ErrorReason
        let callCount = Mutex<Int>(0)

        init(_ reason: ErrorReason) { self.reason = reason }

        func listActions(context: FlightCallContext) async throws -> [FlightActionType] { [] }

        func doGet(
            _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
        ) async throws {
            callCount.withLock { $0 += 1 }
            throw FlightError(.unavailable, "the statement failed", reason: reason)
        }
    }

    @Test(arguments: [(ErrorReason.outcomeUnknown, 1), (.noLeader, 2)])
    func `a statement fails over only if it had no effect`(reason: ErrorReason, callCount: Int)
        async throws
    {
        let nodes = FailingNodes(reason)
        let servers: [FlightServer] = (0..<2).map { _ in
            FlightServer(configuration: .init(host: "127.0.0.1", port: 0), service: nodes)
        }
        for server in servers { try await server.start() }
        let database = try await MarbleDatabase.connect(
            to: servers.map { "127.0.0.1:\($0.boundPort ?? 0)" })
        let error = await #expect(throws: MarbleDatabaseError.self) {
            try await database.execute("update t set n = n + 1")
        }
        #expect(error?.reason == reason)
        #expect(nodes.callCount.withLock { $0 } == callCount)
        await database.close()
        for server in servers { await server.stop(gracefully: .zero) }
    }
}
