internal import MarbleCluster
internal import MarbleSQLService
internal import NIOCore

/// Answers the lookups of an event loop's connections in batches, each with one read barrier and one search per statement.
///
/// It never reports an error. A request that it can't answer returns to its session, which is safe because it changes nothing.
final class LookupQueue: @unchecked Sendable {
    // Sendable: the variables are used only on the event loop.

    private typealias Entry = (request: LookupRequest, socket: ClientSocket)

    /// After a slower batch, as with distant followers, requests don't wait for a running one.
    private static let waitMax: Duration = .milliseconds(10)
    private static let countMax: Int = 256
    private static let gatheredCountMax: Int = 32
    private static let gatherTime: TimeAmount = .microseconds(100)

    private let sql: SQLService
    private let eventLoop: any EventLoop
    private let executor: EventLoopTaskExecutor
    private var expected: (count: Int, deadline: NIODeadline) = (0, .distantPast)
    private var timer: Scheduled<Void>?
    private var waiting: [Entry] = []
    private var isRunning: Bool = false
    private var isSlow: Bool = false

    init(_ sql: SQLService, on eventLoop: any EventLoop) {
        (self.sql, self.eventLoop) = (sql, eventLoop)
        executor = EventLoopTaskExecutor(eventLoop)
    }

    /// Returns false if the session must answer. Otherwise the socket is called later.
    func add(_ request: LookupRequest, from socket: ClientSocket) -> Bool {
        eventLoop.assertInEventLoop()
        guard !(isRunning && isSlow) else { return false }
        waiting.append((request, socket))
        scheduleBatch()
        return true
    }

    /// A barrier costs as much as several lookups, so a batch waits briefly for the clients that were just answered.
    private func scheduleBatch() {
        guard !isRunning, !waiting.isEmpty else { return }
        if waiting.count >= expected.count || expected.deadline <= .now() { return startBatch() }
        timer = timer ?? eventLoop.scheduleTask(deadline: expected.deadline) { self.startBatch() }
    }

    private func startBatch() {
        timer.take()?.cancel()
        // A timer that is already due can't be cancelled.
        guard !isRunning, !waiting.isEmpty else { return }
        isRunning = true
        Task(executorPreference: executor) { await self.runBatch() }
    }

    private func runBatch() async {
        eventLoop.preconditionInEventLoop()
        let (batch, start) = (Array(waiting.prefix(Self.countMax)), ContinuousClock.now)
        waiting.removeFirst(batch.count)
        var answers = [ByteBuffer?](repeating: nil, count: batch.count)
        if (try? await sql.host.linearize()) != nil {
            // A search may block, so it doesn't run on the event loop.
            answers = await Task.detached { Self.answers(to: batch) }.value
        }
        eventLoop.preconditionInEventLoop()
        let time = ContinuousClock.now - start
        for (entry, answer) in zip(batch, answers) {
            if answer != nil { sql.resources.running.countSuccess(after: time) }
            entry.socket.finish(entry.request, with: answer)
        }
        (isRunning, isSlow) = (false, time > Self.waitMax)
        expected = (
            min(batch.count + waiting.count, Self.gatheredCountMax), .now() + Self.gatherTime
        )
        scheduleBatch()
    }

    private static func answers(to batch: [Entry]) -> [ByteBuffer?] {
        var answers = [ByteBuffer?](repeating: nil, count: batch.count)
        let groups = Dictionary(grouping: batch.indices) {
            ObjectIdentifier(batch[$0].request.lookup.plan)
        }
        for group in groups.values {
            let results = try? batch[group[0]].request.lookup.plan.results(
                of: group.map { try batch[$0].request.parameters() })
            for (position, rows) in zip(group, results ?? []) {
                answers[position] = try? batch[position].request.answer(with: rows)
            }
        }
        return answers
    }
}
