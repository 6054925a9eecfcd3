/// Records in the log until when the idle full refreshes behind rollups were current (`docs/internals/view-rollups.md`).
///
/// No journal has the time of the first change that such a view lacks. After a restart, its origin would be its last refresh, so a
/// rollup would apply an expiry or a cleanup to the buckets that have frozen since.
enum ViewConfirmation {
    private static let periodMax: Duration = .seconds(60)
    /// The time that the leader may take from a confirmation to the planning of an expiry.
    private static let lead: Duration = .seconds(1)

    /// How long a confirmation lasts. The buckets whose rows expire within that time were frozen before it.
    static func period(for retentions: [RollupRetention]) -> Duration {
        retentions.reduce(periodMax) { min($0, max($1.slackMin(), RollupRetention.grace) - lead) }
    }
}

extension SharedCatalog {
    /// The positions of the views whose confirmation is due. The node must have linearized after the time.
    package func confirmations(at time: CommitTime) -> [PositionChange] {
        let catalog = current
        var due: [String: PositionChange] = [:]
        for rollup in catalog.views.all where rollup.freeze != nil {
            let full = catalog.views.withUpstream([rollup]).filter { !$0.isIncremental }
            guard !full.isEmpty else { continue }
            let limit = time.rewound(
                by: ViewConfirmation.period(for: catalog.retentions(of: rollup)))
            for view in full {
                guard let progress = ViewProgress(of: view, in: catalog.positions),
                    progress.report == nil, progress.position.currentTime < limit,
                    catalog.backlogTime(of: view, at: progress.position) == nil
                else { continue }
                var position = progress.position
                position.confirmedMicroseconds = time.microseconds
                due[view.id] = progress.advancing(to: position)
            }
        }
        return due.sorted { $0.key < $1.key }.map(\.value)
    }
}
