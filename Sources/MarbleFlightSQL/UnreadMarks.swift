internal import MarbleFlight
internal import NIOConcurrencyHelpers

/// The current marks of ADBC's drivers that have state. A driver reads the mark in the response to an update only when it collects
/// garbage, so it can reconnect with an outdated one.
final class UnreadMarks: Sendable {
    private struct Entry {
        let mark: SessionMark
        weak var connection: FlightServerConnection?
        let lastUse: ContinuousClock.Instant = .now
    }

    private static let countMax: Int = 10_000

    /// By the client's ID.
    private let entries: NIOLockedValueBox<[String: Entry]> = NIOLockedValueBox([:])

    /// Notes the mark that a caller should have.
    func record(_ mark: SessionMark, for caller: ClientTransactions.Caller) {
        guard let id = caller.mark.clientID else { return }
        entries.withLockedValue { entries in
            entries[id] =
                SessionMark().lacksState(of: mark)
                ? Entry(mark: mark, connection: caller.connection) : nil
            guard entries.count > Self.countMax else { return }
            let oldestFirst = entries.sorted { $0.value.lastUse < $1.value.lastUse }
            for (id, _) in oldestFirst.prefix(Self.countMax / 8) { entries[id] = nil }
        }
    }

    /// Whether a call's client had state on an earlier connection that its mark doesn't show.
    func hasLostState(_ context: FlightCallContext) -> Bool {
        guard AuthorizationMark.isOfADBC(context.metadata) else { return false }
        let mark = SessionMark(context.metadata)
        guard let id = mark.clientID, let entry = entries.withLockedValue({ $0[id] }),
            entry.connection != context.connection
        else { return false }
        var expected = entry.mark
        if expected.transaction.map(mark.abandoned.contains) == true { expected.transaction = nil }
        return mark.lacksState(of: expected)
    }
}
