internal import MarbleConnector

/// Where a sink's stream begins.
package enum SinkStart: Sendable, Equatable {
    /// With the first snapshot.
    case copy
    /// With a snapshot that replaces whatever the destination has.
    case recopy
    case resume(after: UInt64)

    package static let remedy: String =
        "run the command once with --recopy to deliver all rows again"

    /// Compares both sides' records, and throws if resuming could skip or repeat a change.
    ///
    /// - Parameter recopies: whether the snapshot of `--recopy` has yet to commit.
    init(
        stored: SinkCheckpoint?, hold: SinkHold, quiet: QuietRange? = nil, recopies: Bool,
        remedy: String = SinkStart.remedy
    ) throws {
        func gap(_ cause: String) -> ConnectorError { ConnectorError("\(cause); \(remedy)") }
        if recopies {
            self = .recopy
            return
        }
        guard let stored else {
            guard hold.delivered == 0 else {
                throw gap(
                    "the destination has no record of this sink, which has delivered up to index \(hold.delivered), so it was restored or is another destination"
                )
            }
            self = .copy
            return
        }
        guard stored.id == hold.id else {
            throw gap(
                "the destination's rows come from another history: MarbleDB was restored or is another cluster, the sink was removed, or a new copy was interrupted"
            )
        }
        guard stored.index <= hold.offered else {
            throw gap(
                "the destination is at index \(stored.index), but MarbleDB has sent only up to \(hold.offered), so MarbleDB was restored"
            )
        }
        guard
            stored.index >= hold.delivered || quiet?.spans(from: stored, to: hold.delivered) == true
        else {
            throw gap(
                "the destination is at index \(stored.index), but had confirmed \(hold.delivered), so it was restored"
            )
        }
        self = .resume(after: max(stored.index, hold.delivered))
    }

    /// Nil for a snapshot.
    package var index: UInt64? { if case .resume(let index) = self { index } else { nil } }
}
