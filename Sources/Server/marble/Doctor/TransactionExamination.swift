import MarbleFlight
import MarbleServer

/// Names the transactions that may keep obsolete table files on a disk.
struct TransactionExamination {
    let overview: ClusterOverview
    /// By node ID.
    let metrics: [Int64: NodeMetrics]

    /// Any transaction keeps files for a moment, so one is reported only if it has been idle or open for so long.
    private static let idleSecondsMin: Double = 10
    private static let ageSecondsMin: Double = 60
    /// Nodes measure their files once a second, and are queried one after the other.
    private static let toleranceSeconds: Double = 5
    private static let findingCountMax: Int = 5

    /// Queries all nodes, because a transaction also keeps the files of remote shards.
    func findings(with configuration: FlightClientConfiguration) async -> [Finding] {
        let holding: [NodeMetrics] = metrics.values.filter {
            ($0.total("table_files_held_bytes") ?? 0) > 0
        }
        guard let heldSeconds = holding.compactMap({ $0.total("table_files_held_seconds") }).min()
        else { return [] }
        var open: [OpenTransaction] = []
        for member in overview.nodes.map(\.member) where metrics[member.nodeID] != nil {
            // Other findings report a node that doesn't answer, and the files of one that can't list its transactions.
            open += (try? await OpenTransaction.fetch(from: member, configuration)) ?? []
        }
        let suspects: [OpenTransaction] = open.filter { each in
            each.hasSnapshot && each.seconds + Self.toleranceSeconds >= heldSeconds
                && (each.idleSeconds >= Self.idleSecondsMin || each.seconds >= Self.ageSecondsMin)
        }
        return suspects.sorted { $0.seconds > $1.seconds }.prefix(Self.findingCountMax)
            .map(Self.finding(for:))
    }

    private static func finding(for transaction: OpenTransaction) -> Finding {
        let user: String = transaction.user.map { " of \($0)" } ?? ""
        let client: String = transaction.client.map { " from \($0)" } ?? ""
        return .warning(
            "node \(transaction.member.nodeID)",
            "transaction \(transaction.id)\(user)\(client) may be keeping obsolete table files on the disk; it has been open for \(transaction.ageText), and idle for \(transaction.idleText)",
            "if its client is gone, run marble transactions rollback \(transaction.id); otherwise it expires after an idle hour"
        )
    }
}
