import NIOConcurrencyHelpers
import NIOCore

/// Warns all multi-path streams of a node when one of them detects a silent path. Safe to use from any thread.
package final class PathAlarm: Sendable {
    private struct State {
        var streams: [ObjectIdentifier: MultipathStream] = [:]
        var raisedAt = NIODeadline.distantPast
    }

    /// Shorter than a warning's effect, so a suppressed alarm leaves no stream unprepared.
    private static let intervalMin = TimeAmount.milliseconds(100)

    private let state = NIOLockedValueBox(State())

    /// Creates an alarm without streams.
    package init() {}

    func add(_ stream: MultipathStream) {
        state.withLockedValue { $0.streams[ObjectIdentifier(stream)] = stream }
    }

    func remove(_ stream: MultipathStream) {
        state.withLockedValue { $0.streams[ObjectIdentifier(stream)] = nil }
    }

    func raise(now: NIODeadline) {
        let streams: [MultipathStream] = state.withLockedValue { state in
            guard now >= state.raisedAt + Self.intervalMin else { return [] }
            state.raisedAt = now
            return Array(state.streams.values)
        }
        for stream in streams { stream.eventLoop.execute { stream.warn() } }
    }
}
