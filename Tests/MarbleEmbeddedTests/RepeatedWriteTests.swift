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
}
