package import MarbleFlight

/// An upstream system whose changes commit together with their position (`docs/internals/sources.md`).
package protocol IngestSource: Sendable {
    /// See `SourceStatus.kind`.
    var kind: String { get }

    /// Reads the stored position, and follows the upstream from there until the task is cancelled. It is called again at once if it
    /// returns, and after a pause if it throws a transient error.
    func follow(into target: IngestTarget, progress: SourceProgress) async throws

    /// Removes the source's positions, and what it has created upstream. Its tables remain.
    func remove(from target: IngestTarget) async throws
}

/// Keeps a source or sink running through failures of the other system and of nodes.
package struct SourceRunner: Sendable {
    private let source: any IngestSource
    private let progress: SourceProgress
    private let node: @Sendable () async throws -> FlightClientConfiguration

    private static let pauses: ClosedRange<Duration> = .milliseconds(100) ... .seconds(5)

    /// - Parameter node: chooses an available node.
    package init(
        _ source: any IngestSource, name: String, role: ConnectorRole = .source,
        node: @escaping @Sendable () async throws -> FlightClientConfiguration,
        log: @escaping @Sendable (String) -> Void
    ) {
        (self.source, self.node) = (source, node)
        progress = SourceProgress(name: name, kind: source.kind, role: role, log: log)
    }

    /// Returns once the task is cancelled, or after `SourceProgress.finish`. Throws an `IngestError` that needs the operator.
    package func run() async throws {
        var (pause, logged): (Duration, String?) = (Self.pauses.lowerBound, nil)
        while !Task.isCancelled, !progress.isFinished {
            let start: ContinuousClock.Instant = .now
            do { try await FlightClient.with(node(), attempt) } catch {
                guard !Task.isCancelled else { break }
                let failure: IngestError = IngestError(classifying: error)
                guard failure.isTransient else { throw failure }
                if .now - start > Self.pauses.upperBound {
                    (pause, logged) = (Self.pauses.lowerBound, nil)
                }
                if exchange(&logged, with: failure.description) != failure.description {
                    progress.log("retrying: \(failure)")
                }
                try? await Task.sleep(for: pause)
                pause = min(pause * 2, Self.pauses.upperBound)
            }
        }
        progress.update { $0.state = .stopped }
        await briefly {
            try? await FlightClient.with(node()) { await progress.report(to: IngestTarget($0)) }
        }
    }

    package func remove() async throws {
        try await FlightClient.with(node()) { client in
            let target: IngestTarget = IngestTarget(client)
            try await source.remove(from: target)
            var status: StoredPosition = try await target.position(progress.positionName)
            try await target.set(&status, to: nil)
        }
    }

    private func attempt(_ client: FlightClient) async throws {
        // Reports stay outside the source's transaction.
        let (target, reports): (IngestTarget, IngestTarget) = (
            IngestTarget(client), IngestTarget(client)
        )
        let reporter: Task<Void, Never> = Task { await progress.keepReporting(to: reports) }
        if await target.lacksUsage() {
            progress.notice(
                "warning: the node runs a release before 0.6.0, so this command can't detect loops, swapped tables, or rows that a sink would repeat after expiry or a migration; upgrade the nodes"
            )
        }
        var failure: IngestError?
        do { try await source.follow(into: target, progress: progress) } catch {
            failure = IngestError(classifying: error)
        }
        reporter.cancel()
        await reporter.value
        await target.rollBack()
        guard let failure, !Task.isCancelled else { return }
        progress.update {
            ($0.state, $0.error) = (failure.isTransient ? .retrying : .failed, failure.description)
        }
        await briefly(for: failure.isTransient ? nil : SourceProgress.lastReportTimeLimit) {
            await progress.report(to: reports)
        }
        throw failure
    }
}
