import MarbleFlight
import MarbleServer
import NIOCore

/// Follows a cluster's balance for a long time, through whichever node is available.
struct BalanceWatch: Sendable {
    /// How long all nodes may be unreachable before the watch fails.
    private static let outageMax = Duration.seconds(60)

    let client: FlightClientConfiguration
    /// The node that `report` came from.
    private(set) var endpoint: String
    private(set) var report: BalanceReport
    private var lastAnswer = ContinuousClock.now

    init(_ endpoint: String, _ client: FlightClientConfiguration) async throws(ServerError) {
        self.endpoint = endpoint
        self.client = client
        report = try await BalanceReport.fetch(from: endpoint, client)
    }

    /// Fetches the next report, from another node if the last one is unreachable or has no leader.
    /// While no node answers, the report stays as it is.
    mutating func refresh() async throws(ServerError) {
        let others = report.nodes.filter(\.isLive).map(\.clientEndpoint).filter { $0 != endpoint }
        var failure: ServerError?
        var answer: (endpoint: String, report: BalanceReport)?
        for candidate in [endpoint] + others {
            do {
                let next = try await BalanceReport.fetch(from: candidate, client)
                if answer == nil || next.isViewCurrent { answer = (candidate, next) }
                if next.isViewCurrent || !next.isDistributed { break }
            } catch {
                failure = failure ?? error
            }
        }
        if let answer {
            (endpoint, report, lastAnswer) = (answer.endpoint, answer.report, .now)
        } else if let failure, ContinuousClock.now - lastAnswer > Self.outageMax {
            throw failure
        }
    }
}

extension BalanceReport {
    static func fetch(
        from endpoint: String, _ client: FlightClientConfiguration
    ) async throws(ServerError) -> BalanceReport {
        try await NodeStatus.act(
            "balance", ByteBuffer(), at: endpoint, client, timeLimit: NodeStatus.timeLimit,
            as: BalanceReport.self)
    }
}

/// Prints the progress of a long wait on standard error: a line when it has changed, but not too often.
struct ProgressLog {
    private static let intervalMin = Duration.seconds(2)

    private var last: (text: String, time: ContinuousClock.Instant)?

    mutating func show(_ text: String) {
        if let last, last.text == text || ContinuousClock.now - last.time < Self.intervalMin {
            return
        }
        last = (text, .now)
        StandardOutput.error(text)
    }
}
