package import MarbleFlight

/// Keeps a source or sink running through failures of the other system and of nodes.
package struct ConnectorRunner: Sendable {
    private let connector: any Connector
    private let name: String
    private let role: ConnectorRole
    package let progress: ConnectorProgress
    private let node: @Sendable () async throws -> FlightClientConfiguration

    private static let backoff: FlightBackoff = .doubling(from: .milliseconds(100), to: .seconds(5))

    /// - Parameter node: chooses an available node.
    package init(
        _ connector: any Connector, name: String, role: ConnectorRole = .source,
        node: @escaping @Sendable () async throws -> FlightClientConfiguration,
        log: @escaping @Sendable (String) -> Void
    ) {
        (self.connector, self.name, self.role, self.node) = (connector, name, role, node)
        progress = ConnectorProgress(name: name, kind: connector.kind, role: role, log: log)
    }

    /// Returns once the task is cancelled, or after `ConnectorProgress.finish`. Throws a `ConnectorError` that needs the operator.
    ///
    /// - Parameter willRetry: receives each transient error.
    package func run(willRetry: (ConnectorError) -> Void = { _ in }) async throws {
        var (failureCount, logged): (Int, String?) = (0, nil)
        while !Task.isCancelled, !progress.isFinished {
            let start: ContinuousClock.Instant = .now
            do { try await FlightClient.with(node(), attempt) } catch {
                guard !Task.isCancelled else { break }
                let failure: ConnectorError = ConnectorError(classifying: error)
                guard failure.isTransient else { throw failure }
                willRetry(failure)
                if .now - start > Self.backoff.pauseMax { (failureCount, logged) = (0, nil) }
                if exchange(&logged, with: failure.description) != failure.description {
                    progress.log("retrying: \(failure)")
                }
                failureCount += 1
                try? await Task.sleep(for: Self.backoff.pause(after: failureCount))
            }
        }
        progress.update { $0.state = .stopped }
        await briefly {
            try? await FlightClient.with(node()) { await progress.report(to: ConnectorClient($0)) }
        }
    }

    package func remove() async throws {
        try await FlightClient.with(node()) { client in
            let target: ConnectorClient = ConnectorClient(client)
            if Confinement.current == nil, await target.isDeclared(name, role) {
                throw ConnectorError(
                    "the cluster runs \(role) \"\(name)\"; remove it with DROP \(role.rawValue.uppercased())"
                )
            }
            try await connector.remove(from: target)
            var status: StoredPosition = try await target.position(progress.positionName)
            try await target.set(&status, to: nil)
        }
    }

    private func attempt(_ client: FlightClient) async throws {
        // Reports stay outside the source's transaction.
        let (target, reports): (ConnectorClient, ConnectorClient) = (
            ConnectorClient(client), ConnectorClient(client)
        )
        let reporter: Task<Void, Never> = Task { await progress.keepReporting(to: reports) }
        if await target.lacksUsage() {
            progress.notice(
                "warning: the node runs a release before 0.6.0, so this command can't detect loops, swapped tables, or rows that a sink would repeat after expiry or a migration; upgrade the nodes"
            )
        }
        var failure: ConnectorError?
        do { try await connector.follow(into: target, progress: progress) } catch {
            failure = ConnectorError(classifying: error)
        }
        reporter.cancel()
        await reporter.value
        await target.rollBack()
        guard let failure, !Task.isCancelled else { return }
        progress.update {
            ($0.state, $0.error) = (failure.isTransient ? .retrying : .failed, failure.description)
        }
        await briefly(for: failure.isTransient ? nil : ConnectorProgress.lastReportTimeLimit) {
            await progress.report(to: reports)
        }
        throw failure
    }
}
