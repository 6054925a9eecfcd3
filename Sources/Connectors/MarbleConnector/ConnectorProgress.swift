internal import Foundation
internal import Synchronization

/// The status of a running source or sink, and its messages for the operator.
package final class ConnectorProgress: Sendable {
    private struct State {
        var status: ConnectorStatus
        var isActive: Bool = false
        var isFinished: Bool = false
        var isEstablished: Bool = false
        var runningReportCount: Int = 0
        var notices: Set<String> = []
        /// The number of times that a change of the problems was logged.
        var problemChangeCount: Int = 0
        var waitStart: ContinuousClock.Instant?
    }

    /// How long a failing command waits for a report that no later one corrects. It outlasts an election.
    static let lastReportTimeLimit: Duration = .seconds(15)

    /// Prints a line.
    package let log: @Sendable (String) -> Void
    /// The position that stores the status.
    let positionName: String
    private let state: Mutex<State>

    package init(
        name: String, kind: String, role: ConnectorRole = .source,
        log: @escaping @Sendable (String) -> Void
    ) {
        (positionName, self.log) = (name + role.statusSuffix, log)
        state = Mutex(State(status: ConnectorStatus(kind: kind, state: .retrying)))
    }

    package var status: ConnectorStatus { state.withLock { $0.status } }

    /// Whether this command reports the status. A source sets it once its name is known to be its own, and clears it while
    /// another copy of the command does the work.
    package var isActive: Bool {
        get { state.withLock { $0.isActive } }
        set { state.withLock { $0.isActive = newValue } }
    }

    /// Whether the other system has accepted the connector, and a source's tables exist.
    package var isEstablished: Bool {
        get { state.withLock { $0.isEstablished } }
        set { state.withLock { $0.isEstablished = newValue } }
    }

    /// Clears `isActive`, and waits for the reports in flight, which would restore a status that is removed next.
    /// Cancelling them would not keep them from committing.
    package func endReports() async {
        isActive = false
        await briefly(for: Self.lastReportTimeLimit) {
            while self.state.withLock({ $0.runningReportCount > 0 }), !Task.isCancelled {
                try? await Task.sleep(for: .milliseconds(10))
            }
        }
    }

    var isFinished: Bool { state.withLock { $0.isFinished } }

    /// Makes the runner report `stopped` and return, once `follow` has returned.
    package func finish() { state.withLock { $0.isFinished = true } }

    /// Changes the status, and logs the changes of its problems.
    package func update(_ body: (inout ConnectorStatus) -> Void) {
        let lines: [String] = state.withLock { state in
            let old = state.status.problems ?? []
            body(&state.status)
            let new = state.status.problems ?? []
            let lines = ProblemLog.lines(from: old, to: new)
            guard !lines.isEmpty else { return [] }
            state.problemChangeCount += 1
            state.waitStart = new.contains { $0.kind == .waiting } ? state.waitStart ?? .now : nil
            return lines
        }
        lines.forEach(log)
    }

    /// Prints a line, unless it has been printed before.
    package func notice(_ text: String) {
        if state.withLock({ $0.notices.insert(text).inserted }) { log(text) }
    }

    /// The status to store. A table that awaits its copy is behind by at least the duration of the wait.
    func stored(at now: ContinuousClock.Instant) -> ConnectorStatus {
        var (status, waitStart) = state.withLock { ($0.status, $0.waitStart) }
        if let waitStart {
            status.lagSeconds = max(status.lagSeconds ?? 0, (now - waitStart) / .seconds(1))
        }
        if let reword = Confinement.current?.reword {
            status.error = status.error.map(reword)
            status.problems = status.problems?.map {
                ConnectorStatus.Problem($0.kind, table: $0.table, reword($0.message))
            }
        }
        return StoredStatus.of(status)
    }

    /// Reports regularly, and soon after the state or the problems change.
    func keepReporting(to target: ConnectorClient) async {
        var last: (version: (ConnectorStatus.State, Int), time: ContinuousClock.Instant)?
        while (try? await Task.sleep(for: .milliseconds(250))) != nil {
            guard isActive else { continue }
            let version = state.withLock { ($0.status.state, $0.problemChangeCount) }
            if let last, last.version == version, .now - last.time < ConnectorStatus.reportInterval
            {
                continue
            }
            last = (version, .now)
            await report(to: target)
        }
    }

    /// The next report makes up for a lost one.
    func report(to target: ConnectorClient) async {
        state.withLock { $0.runningReportCount += 1 }
        defer { state.withLock { $0.runningReportCount -= 1 } }
        guard isActive else { return }
        var status = stored(at: .now)
        status.reportedMilliseconds = Int64(Date().timeIntervalSince1970 * 1000)
        // An earlier, cancelled report may commit in between.
        for _ in 0..<2 {
            guard var position = try? await target.position(positionName),
                (try? await target.set(&position, to: PositionJSON.text(of: status))) == nil
            else { return }
        }
    }
}
