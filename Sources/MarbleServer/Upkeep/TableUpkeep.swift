internal import Logging
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLService
internal import MarbleStore
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Runs a node's timers for retention and disk space: it carries out `UpkeepPlanner`'s commands, and reviews stalled reads.
final class TableUpkeep: Sendable {
    /// By this action, a node has the leader propose a command about shards that the leader may not hold.
    private static let action = "marble.upkeep"
    private static let interval = Duration.seconds(1)

    let stalledReads = StalledReads()
    private let writes: WriteService
    private let sql: SQLResources
    private let settings: LiveSettings
    private let logger: Logger
    private let thread = BlockingThread(name: "marble-upkeep")
    private let tasks = NIOLockedValueBox<[Task<Void, Never>]>([])
    private let began = ContinuousClock.now

    init(writes: WriteService, sql: SQLResources, settings: LiveSettings, logger: Logger) {
        self.writes = writes
        self.sql = sql
        self.settings = settings
        self.logger = logger
    }

    private var uptime: Duration { ContinuousClock.now - began }

    /// The two jobs have a task each, because a proposal can wait long for a quorum.
    func start(_ raft: RaftServer) {
        guard !raft.isWitness else { return }
        let planning = Task {
            var planner = UpkeepPlanner(writes.database)
            while (try? await Task.sleep(for: Self.interval)) != nil {
                await step(&planner, raft)
            }
        }
        let reviewing = Task {
            var files = RetiredFiles()
            while (try? await Task.sleep(for: Self.interval)) != nil { review(&files) }
        }
        tasks.withLockedValue { $0 += [planning, reviewing] }
    }

    func stop() { for task in tasks.withLockedValue({ $0 }) { task.cancel() } }

    private func step(_ planner: inout UpkeepPlanner, _ raft: RaftServer) async {
        do {
            let commands: [ByteBuffer]
            (planner, commands) = try await thread.run { [planner, uptime] in
                var planner: UpkeepPlanner = planner
                let commands = planner.commands(at: .now, uptime: uptime, isLeader: raft.isLeader)
                return (planner, commands)
            }
            // Together, so that many tables share a round of replication.
            try await withThrowingDiscardingTaskGroup { tasks in
                for command in commands { tasks.addTask { try await self.propose(command, raft) } }
            }
        } catch {
            planner.retry()
            logger.debug("upkeep of tables failed", metadata: ["error": "\(error)"])
        }
    }

    private func propose(_ command: ByteBuffer, _ raft: RaftServer) async throws {
        guard !raft.isLeader, UpkeepPlanner.isRequest(command), let leader = raft.leader else {
            _ = try await writes.commit(command)
            return
        }
        _ = try await writes.router.client(for: leader.endpoint).doAction(
            FlightAction(type: Self.action, body: command),
            options: FlightCallOptions(timeout: .seconds(10)))
    }

    /// False for another action.
    func answer(_ action: FlightAction, _ context: FlightCallContext) async throws -> Bool {
        guard action.type == Self.action else { return false }
        try context.require(.peer, for: "the action \(Self.action)")
        guard UpkeepPlanner.isRequest(action.body), writes.database.membersHave(.streamTables)
        else {
            throw FlightError(
                .invalidArgument, "the body of \(Self.action) is not a request to rewrite runs")
        }
        try await writes.commit(action.body)
        return true
    }

    private func review(_ files: inout RetiredFiles) {
        sql.endIdleTransactions()
        let usage: RetiredFiles.Usage = writes.database.measure(&files, uptime: uptime)
        let timeout: Duration = settings.read(\.stalledReadTimeout)
        for stream in stalledReads.review(files: usage, timeout: timeout, uptime: uptime) {
            logger.warning(
                "cancelled a read whose client stopped reading for longer than stalled_read_timeout_ms, to free obsolete table files",
                metadata: [
                    "client": "\(stream.remoteAddress?.description ?? "unknown")",
                    "bytes": "\(usage.readByteCount)",
                ])
        }
    }
}
