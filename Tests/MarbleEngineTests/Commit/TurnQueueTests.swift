import Testing

@testable import MarbleEngine

@Suite struct TurnQueueTests {
    @Test(.timeLimit(.minutes(1)), arguments: [0, 1, 100])
    func `a cancelled wait ends during another turn, and takes no turn`(yieldCount: Int)
        async throws
    {
        let turns = TurnQueue()
        try await turns.takeUnlessCancelled()
        let cancelled = Task { try await turns.takeUnlessCancelled() }
        let patient = Task { try await turns.takeUnlessCancelled() }
        for _ in 0..<yieldCount { await Task.yield() }
        cancelled.cancel()
        await #expect(throws: CancellationError.self) { try await cancelled.value }
        turns.end()
        try await patient.value
        turns.end()
        try await turns.takeUnlessCancelled()
    }
}
