internal import MarbleConnector
internal import MarbleDB
internal import MarbleEnvironment

/// The health of a sink. What it has delivered comes from its hold, because a dead or stuck command can't report that.
struct SinkReport: Sendable {
    struct Problem: Sendable {
        enum Kind: String, CaseIterable, Sendable {
            case lost, interrupted, behind
            case nearLimit = "near_limit"
            case failedView = "failed_view"
            case pausedView = "paused_view"
            case nettedExpiry = "netted_expiry"
        }

        let kind: Kind
        let isCritical: Bool
        /// Follows the sink's name.
        let message: String
        let remedy: String
    }

    let name: String
    /// Nil without a hold, or if the caller may not read the table.
    let table: String?
    let held: HoldStatus?
    /// Nil if the command has stored no valid status.
    let command: SourceReport?
    let now: CommitTime
    /// Nil unless its table is a materialized view that has failed or is paused, or that depends on such a view.
    var stoppedView: ViewFailure?

    /// The hold, unless the sink can't continue from it.
    private var intact: HoldStatus? { held?.hasLostChanges == false ? held : nil }

    /// The index up to which the destination is known to have the changes; nil before the first copy is complete.
    var position: UInt64? { held.flatMap { $0.hold.delivered > 0 ? $0.hold.delivered : nil } }
    var retainedByteCount: UInt64? { intact.map { UInt64(clamping: $0.retainedByteCount) } }
    var byteCountMax: UInt64? { intact.map { UInt64(clamping: $0.byteCountMax) } }

    /// An unfinished copy counts from its start, so that a stuck one shows even if its table is idle.
    var lagSeconds: Double? {
        guard let intact else { return nil }
        let oldest = position == nil ? intact.hold.time : intact.oldestChangeTime ?? now
        return max((Double(now.microseconds) - Double(oldest.microseconds)) / 1e6, 0)
    }

    /// Whether a declared sink lacks its hold only because it is being created or dropped.
    private var isInTransition: Bool {
        held == nil && [.creating, .dropping].contains(command?.declared?.phase)
    }

    var state: SourceState {
        guard intact != nil || isInTransition else { return .failed }
        guard let state = command?.state else { return .silent }
        guard [.following, .degraded, .rejecting].contains(state) else { return state }
        return problems.isEmpty ? .following : .degraded
    }

    var problems: [Problem] {
        if isInTransition { return [interruption].compactMap(\.self) }
        guard let intact else { return [loss] }
        return [interruption, viewFailure, nettedExpiry, delay, Self.shortage(of: intact)]
            .compactMap { $0 }
    }

    private var loss: Problem {
        let cause =
            held.map { $0.hold.loss?.explanation ?? "its undelivered changes exceeded their limit" }
            ?? "its hold was removed"
        let preparation =
            switch held?.hold.loss {
            case .dropped: "create the table again and "
            case .tooWide: "choose a view with fewer columns and "
            case .overtaken: "have a writer of the table replace the view and "
            case .shardsLost, nil: ""
            }
        return Problem(
            kind: .lost, isCritical: true, message: "can't continue, because \(cause)",
            remedy: preparation
                + (command?.declared == nil
                    ? "run the command with --recopy, or remove the sink with --remove"
                    : "run ALTER SINK … RECOPY, or DROP SINK"))
    }

    private var interruption: Problem? {
        guard let command else {
            return Problem(
                kind: .interrupted, isCritical: true,
                message: "retains changes, but its command has not reported",
                remedy:
                    "check that the command is running and may write \"\(name)\(ConnectorRole.sink.statusSuffix)\", or remove the sink with --remove"
            )
        }
        return Interruption(
            command.state, of: .sink, isDeclared: command.declared != nil,
            risk: "its changes use disk space in the cluster"
        ).map {
            Problem(
                kind: .interrupted, isCritical: $0.isCritical, message: $0.symptom,
                remedy: $0.remedy)
        }
    }

    private var viewFailure: Problem? {
        guard let stoppedView else { return nil }
        if stoppedView.isPaused {
            return Problem(
                kind: .pausedView, isCritical: false,
                message:
                    "may have outdated rows, because its materialized view or an upstream one is paused",
                remedy: "run ALTER MATERIALIZED VIEW … RESUME; the sink then catches up")
        }
        return Problem(
            kind: .failedView, isCritical: true,
            message:
                "has outdated rows, because its materialized view or an upstream one can't be refreshed",
            remedy:
                "repair the failed view, whose error is in the system flight materialized_views; the sink then catches up"
        )
    }

    private var nettedExpiry: Problem? {
        guard held?.hold.hasNettedExpiry(at: now) == true else { return nil }
        return Problem(
            kind: .nettedExpiry, isCritical: false, message: ChangeHold.nettedExpirySymptom,
            remedy: ChangeHold.nettedExpiryRemedy)
    }

    private var delay: Problem? {
        guard let command,
            ![.failed, .silent, .stopped, .paused, .dropping].contains(command.state)
        else { return nil }
        // A change can wait one interval for its commit, and another for its confirmation.
        let limit = ConnectorObservations.lagSecondsMax + 2 * (command.status.intervalSeconds ?? 0)
        guard let lagSeconds, lagSeconds > limit else { return nil }
        let time = durationText(milliseconds: Int64(lagSeconds * 1000))
        return Problem(
            kind: .behind, isCritical: false,
            message: position == nil
                ? "has not finished its copy after \(time)" : "is \(time) behind",
            remedy:
                "check whether rows grows in the system flight sinks; if not, look for a lock or an outage at the destination"
        )
    }

    private static func shortage(of held: HoldStatus) -> Problem? {
        guard held.retainedByteCount > held.byteCountMax / 2 else { return nil }
        return Problem(
            kind: .nearLimit, isCritical: true,
            message:
                "retains \(byteText(held.retainedByteCount)) of changes, and loses them beyond \(byteText(held.byteCountMax))",
            remedy:
                "let the sink catch up, or give its table keep_changes and a larger keep_changes_bytes"
        )
    }
}
