internal import Foundation
internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOConcurrencyHelpers
internal import NIOCore

/// What other sessions can see of a session, and their means to stop it.
final class SessionBackend: Backend {
    /// A session's state and times, as PostgreSQL would report them.
    struct Progress {
        let state: Activity.State
        /// The current statement, or else the last one.
        let sql: String?
        let sessionStart: Date
        /// A running statement always has one, even if it commits on its own.
        let transactionStart: Date?
        let statementStart: Date?
        let stateChange: Date
    }

    /// A time on the monotonic clock, for durations, and on the calendar, for clients.
    private struct Moment {
        let instant: NIODeadline = .now()
        let date: Date = Date()

        /// The date of another instant; unlike one derived from the present, it is the same in every listing.
        func date(at other: NIODeadline) -> Date {
            date.addingTimeInterval(Duration(other - instant) / .seconds(1))
        }
    }

    private struct Status {
        var caller: WireCaller?
        var kind: Activity.Kind = .session
        var state: Activity.State = .idle
        /// The current statement, or else the last one.
        var sql: String?
        var started: Moment = Moment()
        var since: NIODeadline = .now()
        var transactionStart: Moment?
        var cursorCount: Int = 0
        var isTerminated: Bool = false
    }

    /// A client that doesn't read its last messages is disconnected after this time.
    /// It is longer than a statement waits for DuckDB to stop.
    private static let closingTime: Duration = .milliseconds(4500)

    let interruptions: Interruptions = Interruptions()
    private let socket: ClientSocket
    private let user: String
    private let connected: Date = Date()
    private let status: NIOLockedValueBox<Status> = NIOLockedValueBox(Status())

    init(_ socket: ClientSocket, user: String) {
        self.socket = socket
        self.user = user
    }

    // MARK: For the session

    func attach(_ caller: WireCaller) { status.withLockedValue { $0.caller = caller } }

    /// Notes a step of a statement. Throws if the session has been terminated.
    func begin(_ sql: String, as kind: Activity.Kind) throws(WireError) {
        let excerpt = Activity.excerpt(of: sql, byteCountMax: RunningStatement.excerptByteCount)
        let isTerminated = status.withLockedValue { status in
            status.kind = kind
            status.state = .active
            status.sql = excerpt
            status.started = Moment()
            status.since = status.started.instant
            return status.isTerminated
        }
        if isTerminated { throw Interruptions.termination }
    }

    /// Notes the beginning or the end of a transaction.
    func noteTransaction(isOpen: Bool) {
        status.withLockedValue { status in
            guard isOpen else { return status.transactionStart = nil }
            status.transactionStart = status.state == .active ? status.started : Moment()
        }
    }

    /// Notes that the session waits for its client.
    func pause(in state: Activity.State, cursorCount: Int) {
        status.withLockedValue { status in
            status.kind = .session
            status.state = state
            status.sql = status.sql.map { Activity.excerpt(of: $0) }
            status.since = .now()
            status.cursorCount = cursorCount
        }
    }

    // MARK: For other sessions

    /// Nil until the session has started.
    var settings: SessionSettings? {
        (status.withLockedValue { $0.caller }?.prelude as? CatalogPrelude)?.settings
    }

    var progress: Progress {
        let status = status.withLockedValue { $0 }
        let started = status.started
        let lastStart = started.date(at: max(started.instant, socket.lastLookup))
        return Progress(
            state: status.state, sql: status.sql.map(SQLCredentials.hidden),
            sessionStart: connected,
            transactionStart: status.transactionStart?.date
                ?? (status.state == .active ? started.date : nil),
            statementStart: status.sql == nil ? nil : lastStart,
            stateChange: started.date(at: stateChange(of: status)))
    }

    var activity: Activity {
        let status = status.withLockedValue { $0 }
        let isActive = status.state == .active
        let since = stateChange(of: status)
        var activity = Activity(
            status.kind, isActive && interruptions.isPending ? .cancelling : status.state,
            for: Duration(.now() - since), user: user, address: socket.address)
        activity.application = (try? settings?.value(of: "application_name")).map {
            Activity.excerpt(of: $0)
        }
        activity.sql = status.sql.map { SQLCredentials.hidden(in: Activity.excerpt(of: $0)) }
        activity.transactionSeconds = status.transactionStart.map {
            Duration(.now() - $0.instant) / .seconds(1)
        }
        activity.cursorCount = status.cursorCount
        return activity
    }

    private func stateChange(of status: Status) -> NIODeadline {
        guard status.state != .active else { return status.since }
        // Repeated lookups bypass the session, so only the socket knows when it was last used.
        return max(status.since, socket.lastWrite, socket.lastLookup)
    }

    func receive(_ signal: BackendSignal) {
        guard signal == .terminate else {
            socket.cancelLookup()
            return interruptions.cancel()
        }
        guard !status.withLockedValue({ exchange(&$0.isTerminated, with: true) }) else { return }
        interruptions.terminate()
        socket.stop(because: Interruptions.termination)
        _ = socket.close(in: Self.closingTime)
    }
}
