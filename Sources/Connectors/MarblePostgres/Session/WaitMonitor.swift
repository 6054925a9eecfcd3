internal import MarbleConnector
internal import Synchronization

/// Reports what delays all tables. It has its own connection, because the session's connections may be the ones that wait.
final class WaitMonitor: Sendable {
    private struct Wait: Decodable, Equatable {
        var event: String
        var blockers: [Int32]
    }

    private struct State {
        var snapshot: Int32 = 0
        var heldSince: ContinuousClock.Instant?
    }

    private let state: Mutex<State> = Mutex(State())

    func watch(snapshot connection: PostgresConnection) {
        state.withLock { $0.snapshot = connection.process }
    }

    /// While the stream is held, the lag grows with the time.
    func setHeld(_ isHeld: Bool) {
        state.withLock { $0.heldSince = isHeld ? $0.heldSince ?? .now : nil }
    }

    /// Runs until it is cancelled. Its own failures don't affect the source.
    func run(_ link: UpstreamLink, progress: ConnectorProgress) async {
        var connection: PostgresConnection?
        var last: (wait: Wait?, position: String?)
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            let state = state.withLock { $0 }
            if let since = state.heldSince {
                progress.update { $0.lagSeconds = (.now - since) / .seconds(1) }
            }
            if connection == nil {
                connection = try? await PostgresConnection(to: link.address, isReplication: false)
            }
            let waits: [Wait]? = try? await connection?.rows(
                of: """
                    SELECT wait_event AS event, pg_blocking_pids(pid) AS blockers FROM pg_stat_activity
                    WHERE (wait_event_type = 'Lock' OR wait_event = 'WaitForStandbyConfirmation') AND pid IN (\(link.control.process),
                      \(state.snapshot), (SELECT active_pid FROM pg_replication_slots WHERE slot_name = \(link.slot.name.literal)))
                    """)
            if waits == nil { connection = nil }
            let current = (waits?.first, progress.status.position)
            Self.report(exchange(&last, with: current) == current ? current.0 : nil, to: progress)
        }
        Self.report(nil, to: progress)
    }

    private static func report(_ wait: Wait?, to progress: ConnectorProgress) {
        let message = wait.map {
            switch $0.event {
            case "WaitForStandbyConfirmation":
                "all tables wait for a standby in synchronized_standby_slots; start it, or remove it from that setting"
            case "transactionid":
                "the snapshot waits for an open transaction of \(TableLock.holder($0.blockers.first)); commit it or roll it back"
            default:
                "all tables wait for a lock of \(TableLock.holder($0.blockers.first)); end its transaction"
            }
        }
        progress.update {
            let problems =
                ($0.problems ?? []).filter { $0.table != nil }
                + (message.map { [ConnectorStatus.Problem(.waiting, $0)] } ?? [])
            $0.problems = problems.isEmpty ? nil : problems
        }
    }
}
