/// The retention of a rollup's own rows. They expire like those of a table, but only once no refresh changes them.
package struct BucketRetention: Sendable {
    private let view: MaterializedView
    private let period: Duration
    private let column: String

    package init(of view: MaterializedView, period: Duration, column: String) {
        (self.view, self.period, self.column) = (view, period, column)
    }

    init(of view: MaterializedView, _ retention: TableOptions.Retention) {
        self.init(of: view, period: retention.period, column: retention.column)
    }

    private var secondsMin: Double { view.freeze?.retentionSecondsMin ?? 0 }

    /// By how much the period exceeds the age at which a bucket is frozen.
    private var slack: Duration { RollupRetention.slack(of: period, secondsMin: secondsMin) }

    /// Throws unless only frozen buckets would expire.
    package func check() throws(DatabaseError) {
        guard let freeze = view.freeze else {
            throw DatabaseError(
                .failedPrecondition,
                "\"\(view.name)\" is a materialized view, whose query determines its rows, so the option retention requires freeze_after; set the retention on its source instead"
            )
        }
        guard let bucket = freeze.bucketColumn else {
            throw DatabaseError(
                .failedPrecondition,
                "materialized view \"\(view.name)\" was created before all nodes ran this version; set its retention with CREATE OR REPLACE MATERIALIZED VIEW, which keeps the frozen buckets"
            )
        }
        guard column != bucket || slack < .zero else { return }
        let shown = Int64(exactly: secondsMin)?.description ?? secondsMin.description
        throw DatabaseError(
            .failedPrecondition,
            "only the frozen buckets of materialized view \"\(view.name)\" can expire; the retention must be on column \"\(bucket)\", and at least \(freeze.isFinal == true ? "one window plus any delay of its closing" : "freeze_after plus one bucket") (\(shown) seconds)"
        )
    }

    /// The time as of which buckets may expire.
    ///
    /// - Parameter watermark: the rollup lacks no earlier write; nil if it lacks none.
    func expiryTime(at now: CommitTime, watermark: CommitTime?, buckets: BucketOverrun? = nil)
        -> CommitTime
    {
        let time = watermark ?? now
        let overrun = buckets?.duration(at: time) ?? .zero
        return min(time.rewound(by: RollupRetention.grace + overrun - slack), now)
    }
}

extension Catalog {
    /// Whether a table belongs to a view with a running build or long refresh, which an expiry could force to start again.
    func postponesExpiry(of table: String) -> Bool {
        guard let view = views.owner(of: table),
            let progress = ViewProgress(of: view, in: positions)
        else { return false }
        return !view.isPublished || progress.report.map { $0.error == nil } == true
    }
}
