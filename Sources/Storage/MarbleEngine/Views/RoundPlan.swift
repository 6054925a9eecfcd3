internal import MarbleDB

/// What the `ViewScheduler` has decided about a `RefreshRound`.
struct RoundPlan: Sendable {
    /// What a view keeps of the attempts that have lacked a slot.
    struct Deferral: Sendable {
        /// Its place among the views that wait.
        var since: Instant
        /// The evaluation takes at least so long.
        var duration: Duration
    }

    struct Member: Sendable {
        var view: MaterializedView
        /// When this node last knew that the view had all changes of its sources.
        var currentAt: Instant?
        /// See `ClockWatch.verifiedAt`. A replacement has that of its predecessor.
        var verifiedAt: Instant?
        var usualDuration: Duration
        /// Whether an earlier attempt from the same position has failed.
        var hasFailed: Bool
        /// See `ViewGroups.followsClock`.
        var followsClock: Bool
        /// Whether it can be refreshed from a source that lacks writes.
        var acceptsStaleSource: Bool
        var deferral: Deferral?
        var recomputation: BucketRecomputation?

        var expectedDuration: Duration { max(usualDuration, deferral?.duration ?? .zero) }
    }

    var id: Int
    /// Each after its sources.
    var members: [Member]
    /// See `ViewGroups.isEnabled`.
    var isGrouped: Bool
    /// Whether a client waits for the round, and has linearized.
    var isRequested: Bool
    /// Whether this node goes on to refresh the views.
    var takesOver: Bool = false
    /// Whether another node has passed the round on to this one (see `RoundTurns`).
    var isTurn: Bool = false
    /// Whether the round logs nothing, and only finds out whether a refresh is due (see `ClockWatch`).
    var isProbe: Bool
    /// Whether it first asks other nodes to pause, because their commits keep superseding it.
    var claims: Bool
    /// They start the journals for the only member, or publish it, instead of refreshing it.
    var definitionChanges: [ObjectChange]
    /// A view with a long interval that is due, unless this node has yet to apply a refresh after the one at this time.
    var cause: (view: MaterializedView, refreshMicroseconds: Int64)?
    /// Converts the members' instants to wall times. Nil during the replay of the log, when those are unreliable.
    var reading: ClockReading?
}
