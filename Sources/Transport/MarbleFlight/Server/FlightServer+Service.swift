public import ServiceLifecycle

extension FlightServer: Service {
    /// How long calls that are open may go on when the server's task or service group ends.
    private static let gracePeriod = Duration.seconds(30)

    /// Starts listening and returns when the server has shut down.
    ///
    /// A graceful shutdown of the enclosing service group, or cancellation of the task, stops the
    /// server gracefully, allowing open calls 30 seconds to finish.
    /// - Throws: Any error that ``start()`` throws.
    public func run() async throws(FlightError) {
        try await start()
        await withTaskCancellationOrGracefulShutdownHandler {
            await waitForEnd()
        } onCancelOrGracefulShutdown: {
            Task { await self.stop(gracefully: Self.gracePeriod) }
        }
    }
}
