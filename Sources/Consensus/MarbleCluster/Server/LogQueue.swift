internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Passes the log jobs of a node's groups to the log's thread, or performs small writes on the event loop, where that takes less
/// time. The small writes of one turn of the loop share a sync.
final class LogQueue: @unchecked Sendable {
    // Sendable because the loop's tasks hold it; everything but `readers` is touched on the loop only.

    let writer: LogWriter
    private let eventLoop: any EventLoop
    /// The writes that are performed at the end of the loop's turn, at most one per group.
    private var promptJobs: [LogJob] = []
    private var promptGroups: [RaftGroupID] = []
    /// How to fail each task that waits in `read`.
    private let readers = NIOLockedValueBox<
        (count: Int, waiting: [Int: @Sendable (RaftError) -> Void])
    >((0, [:]))

    init(writer: LogWriter, eventLoop: any EventLoop) {
        self.writer = writer
        self.eventLoop = eventLoop
    }

    func write(_ write: RaftLogWrite, of group: RaftGroup) {
        let job = LogJob.write(group.groupID, write, group)
        guard !promptGroups.contains(group.groupID), writer.isPrompt(write) else {
            return submit(job)
        }
        promptJobs.append(job)
        promptGroups.append(group.groupID)
        guard promptJobs.count == 1 else { return }
        // What this turn has for peers is sent by tasks that are about to be scheduled. The write
        // comes behind them, so that the peers work while this node waits for its disk.
        eventLoop.execute { self.eventLoop.execute { self.writePromptly() } }
    }

    /// Hands a job to the log's thread, after the writes that wait.
    func submit(_ job: LogJob) {
        for waiting in takePromptJobs() { writer.submit(waiting) }
        writer.submit(job)
    }

    /// Reads on the log's thread. From any thread.
    func read<Value: Sendable>(_ body: @escaping @Sendable (any RaftLogStore) throws -> Value)
        async throws -> Value
    {
        try await withCheckedThrowingContinuation { continuation in
            let number: Int = readers.withLockedValue { readers in
                readers.count += 1
                readers.waiting[readers.count] = { continuation.resume(throwing: $0) }
                return readers.count
            }
            let end: @Sendable (Result<Value, any Error>) -> Void = { [readers] result in
                guard readers.withLockedValue({ $0.waiting.removeValue(forKey: number) }) != nil
                else { return }
                continuation.resume(with: result)
            }
            let isTaken: Bool = writer.submit(.call { store in end(Result { try body(store) }) })
            if !isTaken { end(.failure(RaftGroup.notRunning)) }
        }
    }

    /// Ends the waits of `read`, so that its callers can turn to another node.
    func failReads(_ error: RaftError) {
        for fail in readers.withLockedValue({ exchange(&$0.waiting, with: [:]) }).values {
            fail(error)
        }
    }

    private func writePromptly() {
        if !promptJobs.isEmpty { writer.runPromptly(takePromptJobs()) }
    }

    private func takePromptJobs() -> [LogJob] {
        guard !promptJobs.isEmpty else { return [] }
        promptGroups.removeAll(keepingCapacity: true)
        defer { promptJobs = [] }
        return promptJobs
    }
}
