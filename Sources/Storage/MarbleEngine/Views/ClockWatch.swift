/// What one node knows of the effect of time on a view that reads the clock.
///
/// The view's owner *checks* it once per interval, and logs nothing while the result stands. The other nodes thus can't tell an idle
/// owner from a failed one. They *probe* the view instead: they evaluate it less often, and discard the result.
struct ClockWatch: Sendable {
    /// The start of the last round that this node has completed for the view.
    private(set) var checkedAt: Instant?
    /// The same for a round that has evaluated the view, instead of only planning it again.
    private(set) var verifiedAt: Instant?
    /// Since when a probe has shown that a refresh is due.
    private(set) var outdatedSince: Instant?
    /// When the result was last known to be right.
    private(set) var confirmedAt: Instant
    /// The least time between two rounds, so that an idle view takes at most a fifth of the time.
    private(set) var pause: Duration = .zero
    private var startedAt: Instant?
    private var isEvaluated: Bool = false

    init(at now: Instant) { confirmedAt = now }

    mutating func noteCommit(at now: Instant) { (confirmedAt, outdatedSince) = (now, nil) }

    mutating func noteStart(at now: Instant) { (startedAt, isEvaluated) = (now, false) }

    mutating func noteEvaluation() { isEvaluated = true }

    /// - Parameter cost: the usual duration of an evaluation.
    mutating func noteEnd(_ outcome: RefreshOutcome, cost: Duration, at now: Instant) {
        guard let start = startedAt.take() else { return }
        switch outcome {
        case .done, .unchanged:
            (checkedAt, confirmedAt, outdatedSince) = (start, max(confirmedAt, start), nil)
            if isEvaluated { verifiedAt = start }
            pause = if case .done = outcome { .zero } else { cost * 5 }
        // A commit during the probe may have made the change.
        case .outdated: if confirmedAt <= start { outdatedSince = outdatedSince ?? now }
        case .lost, .deferred, .failed, .blocked: break
        }
    }
}
