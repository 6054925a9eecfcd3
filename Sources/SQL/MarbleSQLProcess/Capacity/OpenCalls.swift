internal import Synchronization

/// The calls that a SQL process is working on, including those that the node has cancelled.
final class OpenCalls: Sendable {
    /// By the ID of a call.
    private let callers: Mutex<[Int: Int]> = Mutex([:])
    /// The node's question about a cancelled call can overtake the call itself, which must then not begin.
    private let cancelled: BoundedCache<Int, Bool> = BoundedCache(costMax: SQLSockets.callCountMax)

    var count: Int { callers.withLock { $0.count } }

    /// Whether at most half of the calls are those of a caller.
    func isMinority(_ caller: Int) -> Bool {
        callers.withLock { all in 2 * all.values.count { $0 == caller } <= all.count }
    }

    func serve(_ call: SQLCall, _ body: () async throws -> Void) async throws {
        callers.withLock { $0[call.id] = call.caller }
        defer { callers.withLock { $0[call.id] = nil } }
        guard cancelled[call.id] == nil else { throw CancellationError() }
        try await StatementThreads.$step.withValue(
            StatementSlots.Step(call: call.id, caller: call.caller), operation: body)
    }

    /// Returns once a cancelled call no longer runs.
    func awaitEnd(of id: Int) async throws {
        cancelled.insert(true, for: id)
        var pause = Duration.microseconds(200)
        while callers.withLock({ $0[id] != nil }) {
            try await Task.sleep(for: pause)
            pause = min(pause * 2, .milliseconds(50))
        }
    }
}
