internal import MarbleDB
internal import MarbleEnvironment

/// How a round has ended for one of its views.
enum RefreshOutcome: Sendable {
    /// The view has committed, or had nothing to do.
    case done
    /// Only time has passed, and the result stands, so nothing was committed.
    case unchanged
    /// A probe could not confirm the result.
    case outdated
    /// A concurrent change has made the refresh useless. It can be repeated at once.
    case lost
    /// The refresh has found no slot, or has left its slot to a quicker one. It can be repeated at once.
    case deferred(RoundPlan.Deferral)
    case failed(EngineError)
    /// The view needs an upstream view, which has failed with this error.
    case blocked(EngineError)

    /// The cause of the error of a refresh that a user has cancelled.
    struct Cancellation: Error {}

    var isDone: Bool { if case .done = self { true } else { false } }

    var isCancelled: Bool {
        if case .failed(let error) = self { error.cause is Cancellation } else { false }
    }

    /// The error for a client that waits for this view, or for one that reads it.
    ///
    /// It omits the message of an upstream view, which can quote rows that the client may not read.
    func error(isUpstream: Bool) -> EngineError? {
        switch self {
        case .done, .unchanged, .outdated, .lost, .deferred: return nil
        case .failed(let error) where !isUpstream: return error
        case .failed(let error), .blocked(let error):
            guard !error.passesByItself else { return error }
            return EngineError(
                error.code,
                "an upstream materialized view can't be refreshed; see its error in the system flight materialized_views",
                reason: error.reason)
        }
    }
}
