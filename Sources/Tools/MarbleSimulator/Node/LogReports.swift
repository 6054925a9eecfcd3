internal import MarbleRaft
internal import MarbleReplication

/// Keeps what a node's log says until its thread would have reported it.
final class LogReports: LogWriterClient, @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    enum Report {
        case persisted(sequence: UInt64, lastIndex: RaftIndex)
        case read(RaftLogRead, [RaftEntry]?)
        case space(isLow: Bool)
    }

    private var reports: [Report] = []
    private(set) var failure: RaftError?

    func take() -> [Report] {
        let taken = reports
        reports = []
        return taken
    }

    func logPersisted(sequence: UInt64, through lastIndex: RaftIndex) {
        reports.append(.persisted(sequence: sequence, lastIndex: lastIndex))
    }

    func logRead(_ read: RaftLogRead, _ result: Result<[RaftEntry], RaftError>) {
        reports.append(.read(read, try? result.get()))
    }

    func logSpaceChanged(isLow: Bool) { reports.append(.space(isLow: isLow)) }

    func logFailed(_ error: RaftError) { failure = error }
}
