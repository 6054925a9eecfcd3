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

    /// A status would wait behind the rows that the client hasn't read, so the call is reset.
    func receive(_ signal: BackendSignal) { stream.cancel() }
}
