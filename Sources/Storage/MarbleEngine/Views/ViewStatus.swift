package import MarbleDB

/// The state of a materialized view, as one node knows it.
package struct ViewStatus: Sendable {
    package enum State: String, Sendable, CaseIterable {
        case building, current, behind, failed, paused
    }

    package let view: MaterializedView
    package let progress: ViewProgress
    /// Why the view has failed: this node has lost its rows, or its last refresh has failed.
    package let error: String?
    /// The age of the oldest change that the view lacks, also through upstream views; nil if it lacks none.
    package let lag: Duration?
    /// The sum of the refresh intervals along the slowest chain of upstream views.
    package let upstreamInterval: Duration
    /// Whether a view that it reads, at any depth, has failed.
    package let hasFailedUpstream: Bool
    /// Whether a view that it reads, at any depth, is paused.
    package let hasPausedUpstream: Bool
    /// How much longer than retention guarantees a rollup or an archived view keeps the rows of its base tables.
    package internal(set) var expiryOverdueTime: Duration = .zero
    /// Whether a base table's retention isn't one that a rollup permits.
    package internal(set) var conflictsWithRetention: Bool = false
    /// Nil unless the view follows watermarks.
    package internal(set) var streams: StreamStatus?
    /// The part of `lag` that the view's readers inherit.
    private let downstreamLag: Duration?
    private let isDamaged: Bool

    /// - Parameters:
    ///   - ownLag: the age of the oldest change that its sources have and it lacks.
    ///   - sources: the statuses of the sources that are views.
    ///   - lacksWrites: false if a volatile view lags only because time has passed.
    ///   - damage: the error of a view whose own tables are unavailable on this node.
    init(
        view: MaterializedView, progress: ViewProgress, ownLag: Duration?, sources: [ViewStatus],
        lacksWrites: Bool, damage: String?
    ) {
        let inherited: [Duration] = sources.compactMap { $0.downstreamLag }
        let lag: Duration? = (inherited + (ownLag.map { [$0] } ?? [])).max()
        (self.view, self.progress, self.lag) = (view, progress, lag)
        let error: String? = damage ?? progress.report?.error
        self.error = error
        downstreamLag = lacksWrites || error != nil || view.isPaused == true ? lag : inherited.max()
        upstreamInterval = sources.map { $0.upstreamInterval + $0.view.interval }.max() ?? .zero
        hasFailedUpstream = sources.contains { $0.state == .failed || $0.hasFailedUpstream }
        hasPausedUpstream = sources.contains { $0.view.isPaused == true || $0.hasPausedUpstream }
        isDamaged = damage != nil
    }

    package var state: State {
        if view.isPaused == true, !isDamaged { return .paused }
        if error != nil { return .failed }
        guard view.isPublished else { return .building }
        // A volatile full refresh always lags by the time since it ran, which counts only if the next one is late.
        let lacksChange =
            downstreamLag != nil || progress.position.index == 0
            || progress.position.staleMicroseconds != nil
        return lag != nil && (lacksChange || isLate) ? .behind : .current
    }

    /// The extra second allows for the refresh itself, which can outlast a short interval.
    package var isLate: Bool { lag ?? .zero > (view.interval + upstreamInterval) * 2 + .seconds(1) }
}
