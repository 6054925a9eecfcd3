internal import Logging
internal import MarbleDB

/// Warns the appending sinks of a failed or paused view whose rows leave as they age, because no later refresh has those rows.
struct AgedRowsCheck: Sendable {
    let pipeline: CommitPipeline
    let refreshes: ViewService

    /// A report is renewed this often, so that it lasts for about a day after the repair.
    private static let renewalInterval: Duration = .seconds(600)

    func run() async throws {
        let node = pipeline.node
        let (catalog, now) = (node.database.catalog, node.runtime.wallTime)
        let failed = catalog.failedViews
        guard node.raft.isLeader, !failed.isEmpty, node.database.membersHave(.checkedExpiry) else {
            return
        }
        for hold in catalog.holdStatuses.map(\.hold) where hold.loss == nil && hold.appends != false
        {
            let isRecent = hold.nettedExpiryTime.map { $0 > now.rewound(by: Self.renewalInterval) }
            // A run with `--once` fails only for a report that is newer than its last delivery.
            guard isRecent != true || !hold.hasNettedExpiry(since: hold),
                catalog.viewFailure(behind: hold.table, among: failed) != nil,
                let view = catalog.views.owner(of: hold.table),
                catalog.views.withUpstream([view]).contains(where: refreshes.dropsAgedRows)
            else { continue }
            try await pipeline.commit(
                node.database.commands.holdCommand(
                    HoldCommand(
                        name: hold.name, .noteExpiry(id: hold.id, table: hold.table, .netted))))
            guard !hold.hasNettedExpiry(at: now) else { continue }
            node.logger.warning(
                "a sink misses any rows that pass its view's filter on now() while a view has failed or is paused",
                metadata: ["sink": "\(hold.name)", "view": "\(hold.table)"])
        }
    }
}
