public import ServiceLifecycle

// As services, clients live as long as the group they are in: put them before the services that use them, and they
// are closed after those.

extension FlightClient: Service {
    /// Waits for the graceful shutdown of the surrounding service group, or for the task's cancellation, then closes
    /// the client. Calls needn't wait for it.
    public func run() async throws {
        try? await gracefulShutdown()
        await close()
    }
}

extension FlightClusterClient: Service {
    /// Waits for the graceful shutdown of the surrounding service group, or for the task's cancellation, then closes
    /// the client. Calls needn't wait for it.
    public func run() async throws {
        try? await gracefulShutdown()
        await close()
    }
}

extension FlightClient {
    /// Runs `body` with a client that is closed afterwards, even if `body` throws.
    package static func with<Answer: Sendable>(
        _ configuration: FlightClientConfiguration,
        _ body: (FlightClient) async throws -> Answer
    ) async throws -> Answer {
        let client = FlightClient(configuration: configuration)
        do {
            let answer = try await body(client)
            await client.close()
            return answer
        } catch {
            await client.close()
            throw error
        }
    }
}
