/// Runs `body` in a task that learns of the caller's cancellation only after a delay.
func withGracePeriod(_ delay: Duration, _ body: @escaping @Sendable () async throws -> Void)
    async throws
{
    try Task.checkCancellation()
    let work: Task<Void, any Error> = Task { try await body() }
    try await withTaskCancellationHandler {
        try await work.value
    } onCancel: {
        _ = Task<Void, Never> {
            try? await Task.sleep(for: delay)
            work.cancel()
        }
    }
}
