internal import Foundation
internal import Logging
internal import MarbleDB

/// Warns the appending sinks of a view when a refresh has skipped rows, such as those that passed a filter on the time only since the
/// last one (`docs/internals/sinks.md`).
struct AgingTracker: Sendable {
    let aging: ViewAging
    /// When the view, or the one that it replaces, last had the rows of its query.
    let since: CommitTime
    private let view: MaterializedView
    private let node: NodeContext
    private let evaluator: any ViewEvaluator
    /// Like `since`, but it also counts the time during which a predecessor has lacked no write.
    private let evaluatedAt: CommitTime
    /// Whether a delay counts from `since`, instead of from the oldest write. The position of an idle incremental view can be old.
    private let countsFromSince: Bool

    /// A refresh that can't search for skipped rows is late if it exceeds twice its usual period by this much.
    private static let delayMax: Duration = .seconds(10)
    /// A report is renewed this often, so that it lasts for about a day after the last skipped row.
    private static let renewalInterval: Duration = .seconds(600)

    /// Nil if no sink can miss such rows.
    ///
    /// - Parameters:
    ///   - verifiedAt: see `RoundPlan.Member.verifiedAt`.
    ///   - replacedWatermark: for a replacement, a time before the oldest write that its predecessor lacks.
    init?(
        _ view: MaterializedView, after position: ViewProgress.Position, on node: NodeContext,
        by evaluator: any ViewEvaluator, verifiedAt: CommitTime?, replacedWatermark: CommitTime?
    ) {
        guard node.database.catalog.views.withUpstream([view]).contains(where: \.isVolatile),
            !Self.holds(behind: [view], on: node).isEmpty,
            node.database.membersHave(.checkedExpiry),
            let aging = evaluator.aging(of: view)
        else { return nil }
        (self.view, self.node, self.evaluator, self.aging) = (view, node, evaluator, aging)
        let committed = position.clock ?? CommitTime(microseconds: position.microseconds)
        if let replacedWatermark {
            let catalog = node.database.catalog
            let replaced = catalog.views.owner(of: view.name)
            let clock = replaced.flatMap { catalog.progress(of: $0)?.position.clock }
            let verified: CommitTime? = clock.map { max($0, verifiedAt ?? $0) }
            evaluatedAt = min(replacedWatermark, verified ?? replacedWatermark)
        } else {
            evaluatedAt = max(committed, verifiedAt ?? committed)
        }
        since = aging.admitsRows ? evaluatedAt : replacedWatermark ?? evaluatedAt
        countsFromSince =
            replacedWatermark != nil || verifiedAt != nil || aging.admitsRows
            || view.isVolatile && !view.readsClock
    }

    /// The holds of the sinks for which an evaluated refresh has skipped rows, or is late and can't rule that out.
    ///
    /// - Parameters:
    ///   - origin: a time before the oldest write that the refresh has applied.
    ///   - firstChange: the same for the changes of the view's own sources.
    func affectedHolds(by refresh: ViewRefresh, origin: CommitTime, firstChange: CommitTime)
        -> [ChangeHold]
    {
        if refresh.skipsRows { return Self.holds(behind: [view], on: node) }
        let catalog = node.database.catalog
        let period = catalog.views.withUpstream([view]).reduce(view.interval) {
            $0 + .microseconds(catalog.progress(of: $1)?.position.elapsedMicroseconds ?? 0)
        }
        let lateBefore = refresh.times.new.rewound(by: period * 2 + Self.delayMax)
        if !aging.isChecked || refresh.changes == nil {
            let start = countsFromSince ? since : view.readsClock ? origin : firstChange
            // The rebuild of a checked view is rare, so it can afford more false alarms.
            if start < (aging.isChecked ? refresh.times.new.rewound(by: period * 2) : lateBefore) {
                return Self.holds(behind: [view], on: node)
            }
        }
        // An unchecked reader sees only the net change of this refresh, and can't tell that it was late.
        guard view.readsClock, evaluatedAt < lateBefore else { return [] }
        let unchecked = Self.withReaders([view], on: node).filter {
            $0.name != view.name && evaluator.aging(of: $0)?.isChecked == false
        }
        return Self.holds(behind: unchecked, on: node)
    }

    /// Records the suspicion in the sinks' holds. It precedes the refresh's commit, so that no failure can lose it.
    func report(to holds: [ChangeHold], through router: CommitRouter) async throws {
        let now = node.runtime.wallTime
        for hold in holds {
            let isRenewed = hold.nettedExpiryTime.map { $0 > now.rewound(by: Self.renewalInterval) }
            // A run with `--once` fails only for a report that is newer than its last delivery.
            guard isRenewed != true || !hold.hasNettedExpiry(since: hold) else { continue }
            let command = HoldCommand(
                name: hold.name, .noteExpiry(id: hold.id, table: hold.table, .netted))
            do { try await router.request(node.database.commands.holdCommand(command)) } catch {
                throw EngineError(
                    .unavailable,
                    "the refresh waits until it can warn the sink \"\(hold.name)\": \(EngineError(answering: error).message)"
                )
            }
            guard !hold.hasNettedExpiry(at: now) else { continue }
            node.logger.warning(
                "a sink may miss rows that have passed a view's filter on now() between two refreshes",
                metadata: [
                    "sink": "\(hold.name)", "view": "\(view.name)",
                    "since": "\(Date(timeIntervalSince1970: Double(since.microseconds) / 1e6))",
                ])
        }
    }

    private static func holds(behind views: [MaterializedView], on node: NodeContext)
        -> [ChangeHold]
    {
        withReaders(views, on: node).flatMap { node.database.catalog.appendingHolds(of: $0.table) }
    }

    /// The sinks and the readers of a replacement are still those of its predecessor, so this returns the predecessor.
    private static func withReaders(_ views: [MaterializedView], on node: NodeContext)
        -> [MaterializedView]
    {
        let all = node.database.catalog.views
        return all.withDownstream(views.compactMap { all.owner(of: $0.name) })
    }
}
