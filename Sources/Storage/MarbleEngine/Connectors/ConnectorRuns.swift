package import MarbleDB
internal import Synchronization

/// Runs the processes of connectors on one node.
package protocol ConnectorLauncher: Sendable {
    /// Why this node can't run a connector; nil if it can. It contacts no other system.
    func obstacle(to connector: ConnectorDefinition) async -> String?

    /// By the name of each secret that this node has: a value that changes with its file. It is much cheaper than `obstacle(to:)`.
    func versions(ofSecrets names: Set<String>) async -> [String: String]

    /// Runs or removes a connector, according to its phase. Returns once the process has ended, which a cancellation causes.
    ///
    /// - Returns: the obstacle, if the process has ended because this node can no longer run the connector.
    func run(
        _ connector: ConnectorDefinition,
        report: @escaping @Sendable (ConnectorDefinition.Event) -> Void
    ) async -> String?
}

/// The processes that a node runs for connectors, with their events until those are stored. It restarts the processes that crash.
final class ConnectorRuns: Sendable {
    private struct Run {
        let workID: String
        var task: Task<Void, Never>?
        var events: [ConnectorDefinition.Event] = []
        /// What its last process has met, until the supervisor takes it.
        var obstacle: String?
        var hasEnded: Bool = false
    }

    private let launcher: any ConnectorLauncher
    private let runtime: any EngineRuntime
    /// By the ID of the connector; nil once the node is stopping.
    private let runs: Mutex<[String: Run]?> = Mutex([:])

    /// So many crashes in a row count as a failure.
    private static let crashCountMax: Int = 5
    /// A process that has run for so long ends such a series.
    private static let steadyTime: Duration = .seconds(60)
    private static let pauseSecondsMax: Int = 10

    init(_ launcher: any ConnectorLauncher, runtime: any EngineRuntime) {
        (self.launcher, self.runtime) = (launcher, runtime)
    }

    /// Whether a process for a connector may exist.
    func contains(_ id: String) -> Bool { runs.withLock { $0?[id] != nil } }

    /// Starts the missing processes, and stops all others. A connector's next process waits for the end of the previous one.
    func keep(_ wanted: [ConnectorDefinition]) {
        let workIDs = Set(wanted.map(\.workID))
        let unwanted = runs.withLock { runs in
            // A process that has ended by itself stays listed, until its last event has changed the definition.
            runs = runs?.filter {
                !$0.value.hasEnded
                    || workIDs.contains($0.value.workID) && $0.value.task?.isCancelled == false
            }
            for connector in wanted where runs != nil && runs?[connector.id] == nil {
                runs?[connector.id] = Run(
                    workID: connector.workID,
                    task: runtime.spawn { await self.supervise(connector) })
            }
            return (runs ?? [:]).values.filter { !workIDs.contains($0.workID) }.sorted {
                $0.workID < $1.workID
            }
        }
        for run in unwanted { run.task?.cancel() }
    }

    /// The events of a connector's current work that have yet to be stored.
    func events(of connector: ConnectorDefinition) -> [ConnectorDefinition.Event] {
        runs.withLock {
            $0?[connector.id].flatMap { $0.workID == connector.workID ? $0.events : nil }
        } ?? []
    }

    func forget(_ count: Int, eventsOf connector: ConnectorDefinition) {
        runs.withLock { $0?[connector.id]?.events.removeFirst(count) }
    }

    /// By `workID`: the obstacles that processes have met since the last call.
    func takeObstacles() -> [String: String] {
        runs.withLock { runs in
            var found: [String: String] = [:]
            for (id, run) in runs ?? [:] where run.obstacle != nil {
                found[run.workID] = run.obstacle
                runs?[id]?.obstacle = nil
            }
            return found
        }
    }

    /// Stops all processes for good, and returns their tasks.
    func stop() -> [Task<Void, Never>] {
        let tasks = (runs.withLock { $0.take() } ?? [:]).sorted { $0.key < $1.key }.compactMap(
            \.value.task)
        for task in tasks { task.cancel() }
        return tasks
    }

    private func supervise(_ given: ConnectorDefinition) async {
        defer { runs.withLock { $0?[given.id]?.hasEnded = true } }
        var (connector, count) = (given, 0)
        while !Task.isCancelled {
            let (start, isLast) = (runtime.now, count + 1 >= Self.crashCountMax)
            let events = EventList()
            let obstacle: String? = await launcher.run(connector) { [self] event in
                var event = event
                if case .crashed(let message) = event, isLast, runtime.now - start < Self.steadyTime
                {
                    event = .failed(message)
                }
                events.all.withLock { $0.append(event) }
                runs.withLock { $0?[given.id]?.events.append(event) }
            }
            let all = events.all.withLock { $0 }
            for event in all { connector.note(event) }
            guard connector.needsProcess, connector.workID == given.workID, !all.contains(.removed)
            else { return }
            if let obstacle {
                // It is no crash. The supervisor normally ends this task during the pause.
                runs.withLock { $0?[given.id]?.obstacle = obstacle }
            } else {
                count = runtime.now - start < Self.steadyTime ? count + 1 : 1
            }
            try? await runtime.sleep(for: .seconds(min(max(count, 1), Self.pauseSecondsMax)))
        }
    }

    private final class EventList: Sendable {
        let all: Mutex<[ConnectorDefinition.Event]> = Mutex([])
    }
}
