import MarbleFlight
import MarbleJSON
import MarbleServer
import NIOCore

/// Removes a node from a distributed cluster, and prints the progress of moving its shards.
///
/// That can take hours, so the request is repeated if a leader changes or a connection breaks.
struct NodeDrain: Sendable {
    private static let pollInterval = Duration.milliseconds(500)
    /// How long the cluster may be without a leader, or refuse the request as unavailable.
    private static let outageMax = Duration.seconds(60)

    let nodeID: Int64
    /// `remove_member` or `replace_member`.
    let action: String
    let body: ByteBuffer

    /// Returns the members after the removal.
    func run(_ watch: BalanceWatch) async throws -> JSONValue {
        let progress = Task { try await showProgress(watch) }
        defer { progress.cancel() }
        var watch = watch
        var outageStart: ContinuousClock.Instant?
        while true {
            let start = ContinuousClock.now
            do throws(ServerError) {
                return try await NodeStatus.act(
                    action, body, at: watch.endpoint, watch.client, timeLimit: nil)
            } catch {
                let isUnavailable = (error.cause as? FlightError)?.code == .unavailable
                // An earlier request may have completed without its answer.
                guard isUnavailable || outageStart != nil else { throw error }
                try await Task.sleep(for: Self.pollInterval)
                try await watch.refresh()
                if node(in: watch.report) == nil, watch.report.isViewCurrent {
                    return try await NodeStatus.act(
                        "members", ByteBuffer(), at: watch.endpoint, watch.client)
                }
                guard isUnavailable else { throw error }
                // A request that lasted was accepted, so its failure begins a new outage.
                if outageStart == nil || ContinuousClock.now - start > Self.outageMax / 4 {
                    outageStart = .now
                }
                if let outageStart, ContinuousClock.now - outageStart > Self.outageMax {
                    throw ServerError(
                        error.code,
                        "\(error.message); repeat this command to complete the removal of node \(nodeID)",
                        cause: error)
                }
            }
        }
    }

    private func node(in report: BalanceReport) -> BalanceReport.Node? {
        report.nodes.first { $0.nodeID == nodeID }
    }

    private func showProgress(_ watch: BalanceWatch) async throws {
        var watch = watch
        var log = ProgressLog()
        while true {
            try await Task.sleep(for: Self.pollInterval)
            try await watch.refresh()
            try Task.checkCancellation()
            if let line = progress(watch.report) { log.show(line) }
        }
    }

    private func progress(_ report: BalanceReport) -> String? {
        guard let node = node(in: report), node.state == .draining, node.replicaCount > 0 else {
            return nil
        }
        let moves = report.moves.filter { $0.from == node.nodeID }
        let own = report.shards.filter { $0.replicas.contains(node.nodeID) }.map(\.shard)
        let outage = report.problems.first {
            $0.condition.isOutage && $0.shards.contains(where: own.contains)
        }
        var line =
            "draining node \(nodeID): \(node.replicaCount) replica\(node.replicaCount == 1 ? "" : "s") left; \(BalanceReport.progress(of: moves))"
        if let outage { line += "; \(outage.text); \(outage.remedy)" }
        return line
    }
}
