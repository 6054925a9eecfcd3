internal import MarbleFlight
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOCore

/// A Flight call that reads or writes a table without SQL.
struct StreamBackend: Backend {
    let kind: Activity.Kind
    let table: String
    let user: String?
    let stream: FlightStream
    let start: ContinuousClock.Instant = .now

    var activity: Activity {
        var activity = Activity(
            kind, .active, for: .now - start, user: user, address: stream.remoteAddress)
        activity.relation = Activity.excerpt(of: table)
        return activity
    }

    func receive(_ signal: BackendSignal) {
        let outcome = kind == .write ? "; unacknowledged rows may or may not have been written" : ""
        stream.stop(
            with: FlightError(
                .cancelled, "the call was cancelled with \(signal.function)\(outcome)"))
    }
}
