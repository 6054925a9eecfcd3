import MarbleConnector
import MarbleDB
import MarbleFlight
import MarbleSQLService
import MarbleServer
import MarbleSink
import NIOConcurrencyHelpers

/// Runs or removes a declared source or sink, and tells the node what happens to it.
struct ConnectorWork: Sendable {
    private let declared: DeclaredConnector
    /// The error for a server that the other system has named, and that isn't permitted.
    private let refusal: NIOLockedValueBox<ConnectorError?> = NIOLockedValueBox(nil)
    /// The error for something that this node lacks, such as a secret.
    private let obstacle: NIOLockedValueBox<ConnectorError?> = NIOLockedValueBox(nil)

    private static let pollInterval: Duration = .milliseconds(50)

    private var definition: ConnectorDefinition { declared.order.connector }

    init(_ order: ConnectorOrder) {
        declared = DeclaredConnector(order: order)
    }

    func run() async {
        // The flag is true while `CREATE` waits for the connector.
        var isNew = definition.phase == .creating
        // A backup's connector that was being dropped needs neither its secrets nor the other system.
        let isLocalRemoval: Bool = definition.isRestored && definition.phase == .dropping
        do {
            Confinement.current = Confinement(
                hosts: try PermittedHosts(declared.order.hosts),
                isCreating: definition.phase == .creating,
                settings: { try notingObstacle { try declared.settings() } },
                reword: { declared.reworded($0) }
            ) { error in refusal.withLockedValue { $0 = error } }
            if !isLocalRemoval { try notingObstacle { try declared.check() } }
            guard let path = declared.order.socketPath else { return }
            var node = FlightClientConfiguration(host: "localhost", port: 0)
            (node.unixSocketPath, node.messageByteCountMax) = (path, 1 << 30)
            guard !isLocalRemoval else {
                try await release(on: node)
                log("it comes from a backup, so the other system is left to the original cluster")
                return send(.removed)
            }
            let connector = try declared.make { log($0) }
            let runner = ConnectorRunner(
                connector, name: definition.name, role: definition.isSource ? .source : .sink,
                node: { [node] in node }, log: { log($0) })
            guard definition.phase != .dropping else {
                try await remove(by: runner, on: node)
                return send(.removed)
            }
            do { try await follow(runner, connector) } catch {
                isNew = isNew && !runner.progress.isEstablished
                if isNew, !definition.isAdopted { await undo(by: runner, on: node) }
                throw error
            }
        } catch {
            guard !Task.isCancelled else { return }
            // The libraries read some secrets themselves, so their errors may hide an obstacle.
            if !isLocalRemoval, obstacle.withLockedValue({ $0 == nil }) {
                try? notingObstacle { try declared.check() }
            }
            if let found = obstacle.withLockedValue({ $0 }) {
                return ConnectorCommand.send(
                    .obstacle(declared.reworded(found.description, isNew: isNew)))
            }
            let failure = refusal.withLockedValue { $0 } ?? ConnectorError(classifying: error)
            send(.failed(declared.reworded(failure.description, isNew: isNew)))
        }
    }

    private func notingObstacle<Value>(_ body: () throws -> Value) throws -> Value {
        do { return try body() } catch {
            let found: ConnectorError = ConnectorError(classifying: error)
            obstacle.withLockedValue { $0 = found }
            throw error
        }
    }

    private func follow(_ runner: ConnectorRunner, _ connector: any Connector) async throws {
        let lastFailure = NIOLockedValueBox<ConnectorError?>(nil)
        let work = Task {
            try await runner.run { error in lastFailure.withLockedValue { $0 = error } }
        }
        let watcher = Task { () -> ConnectorError? in
            var (isEstablished, recopies, hasReported) = (false, definition.recopies, false)
            while true {
                if !isEstablished, runner.progress.isEstablished {
                    isEstablished = true
                    send(.established)
                }
                if recopies, !connector.owesRecopy {
                    recopies = false
                    send(.recopied)
                }
                let failure = isEstablished ? nil : lastFailure.withLockedValue { $0 }
                // A new connector gets no second attempt, unless the cluster has caused the first one to fail.
                let isFinal = definition.phase == .creating && failure?.isOfCluster == false
                if let error = refusal.withLockedValue({ $0 }) ?? (isFinal ? failure : nil) {
                    work.cancel()
                    return error
                }
                if let failure, !failure.isOfCluster, !exchange(&hasReported, with: true) {
                    send(.retrying(declared.reworded(failure.description)))
                }
                guard !Task.isCancelled else { return nil }
                try? await Task.sleep(
                    for: isEstablished && !recopies ? .seconds(1) : Self.pollInterval)
            }
        }
        let result = await withTaskCancellationHandler {
            await work.result
        } onCancel: {
            work.cancel()
        }
        watcher.cancel()
        if let error = await watcher.value { throw error }
        try result.get()
    }

    /// Removes what a failed creation has stored.
    private func undo(by runner: ConnectorRunner, on node: FlightClientConfiguration) async {
        do {
            guard definition.isSource else { return try await release(on: node) }
            try await remove(by: runner, on: node)
        } catch {
            log(
                "warning: the failed creation can't be undone: \(ConnectorError(classifying: error))"
            )
        }
    }

    /// Removes what the cluster stores for the connector, without contacting the other system.
    private func release(on node: FlightClientConfiguration) async throws {
        try await FlightClient.with(node) { [definition] client in
            let cluster = ConnectorClient(client)
            guard definition.isSource else {
                return try await Sink.release(definition.name, in: cluster)
            }
            for var position in try await cluster.positions(definition.positionNames) {
                try await cluster.set(&position, to: nil)
            }
        }
    }

    private func remove(by runner: ConnectorRunner, on node: FlightClientConfiguration) async throws
    {
        let name = definition.name
        let hasWork = try await FlightClient.with(node) { [isSource = definition.isSource] client in
            let cluster = ConnectorClient(client)
            guard isSource,
                try await cluster.position(ProgressNames.checkpoint(ofSource: name)).value == nil
            else {
                return true
            }
            // The source has never worked, or an earlier process has removed it in part.
            for leftover in [name + ConnectorStatus.suffix, ProducerBound.positionName(of: name)] {
                var position = try await cluster.position(leftover)
                try await cluster.set(&position, to: nil)
            }
            return false
        }
        if hasWork { try await runner.remove() }
    }

    private func send(_ event: ConnectorDefinition.Event) { ConnectorCommand.send(.event(event)) }

    private func log(_ line: String) { ConnectorCommand.send(.log(declared.reworded(line))) }
}
