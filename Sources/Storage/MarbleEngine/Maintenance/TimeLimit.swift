/// Runs a check that must not delay an expiry for long, and cancels it after a duration.
struct TimeLimit: Sendable {
    /// Nil for no limit.
    private let duration: Duration?
    private let runtime: any EngineRuntime

    init(_ duration: Duration?, on runtime: any EngineRuntime) {
        (self.duration, self.runtime) = (duration, runtime)
    }

    /// Returns false if a test fails or exceeds the limit.
    func holds(_ test: @escaping @Sendable () async throws -> Bool) async throws -> Bool {
        try await withThrowingTaskGroup(of: Bool.self) { tasks in
            tasks.addTask { try await test() }
            if let duration {
                tasks.addTask {
                    try? await runtime.sleep(for: duration)
                    return false
                }
            }
            defer { tasks.cancelAll() }
            return try await tasks.next() ?? false
        }
    }

    /// Returns false only if a search ends in time and finds nothing. One that throws or exceeds the limit rules nothing out.
    func mayFind(_ search: @escaping @Sendable () async throws -> Bool) async -> Bool {
        (try? await holds { try await !search() }) != true
    }
}
