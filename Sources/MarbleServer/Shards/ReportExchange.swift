internal import MarbleCluster
internal import MarbleFlight
internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Exchanges a node's report for the cluster's view, at the root's leader.
final class ReportExchange: Sendable {
    static let action = "marble.report"

    private let router: LeaderRouter
    private let collector = NIOLockedValueBox<(term: UInt64, reports: ReportCollector)?>(nil)

    init(_ router: LeaderRouter) { self.router = router }

    /// Nil without a leader.
    func exchange(_ report: NodeReport, _ raft: RaftServer) async throws -> ClusterView? {
        guard let leader = raft.leader else { return nil }
        guard leader.nodeID != router.nodeID else { return try collect(report, raft) }
        var body = ByteBuffer()
        report.write(to: &body)
        let results = try await router.client(for: leader.endpoint).doAction(
            FlightAction(type: Self.action, body: body),
            options: FlightCallOptions(
                timeout: max(router.configuration.electionTimeout, .seconds(1))))
        return results.first.flatMap { ClusterView(decoding: $0.body) }
    }

    /// Answers another node.
    func answer(_ body: ByteBuffer) throws -> ByteBuffer {
        var body = body
        guard let report = NodeReport(reading: &body) else { throw ShardMessages.malformed }
        return try collect(report, router.raft()).encoded
    }

    private func collect(_ report: NodeReport, _ raft: RaftServer) throws -> ClusterView {
        guard let term = raft.leadingTerm, let members = raft.shards?.members else {
            throw FlightError(.unavailable, "this node is not the leader", reason: .noLeader)
        }
        let now = RaftInstant(nanoseconds: NIODeadline.now().uptimeNanoseconds)
        return collector.withLockedValue { collector in
            var reports =
                collector.flatMap { $0.term == term ? $0.reports : nil }
                ?? ReportCollector(
                    after: router.directory.view, age: router.directory.viewAge ?? .zero,
                    electionTimeout: router.configuration.electionTimeout, now: now)
            defer { collector = (term, reports) }
            reports.receive(report, now: now)
            return reports.view(of: members, now: now)
        }
    }
}
