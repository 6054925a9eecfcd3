internal import MarbleFlight

/// The current marks of ADBC's drivers that have state. A driver reads the mark in the response to an update only when it collects
/// garbage, so it can reconnect with an outdated one.
final class UnreadMarks: Sendable {
    private struct Entry {
        let mark: SessionMark
        weak var connection: FlightServerConnection?
    }

    /// By the client's ID.
    private let entries: RecentValues<String, Entry> = RecentValues(countMax: 10_000)

    /// What each driver had stored when it opened its connection.
    private let openings: RecentValues<FlightServerConnection, AuthorizationMark.Stored> =
        RecentValues(countMax: 10_000)

    /// What a caller's driver has stored. A driver sometimes misses the mark of its opening call, so a later call with the same
    /// credential counts as that call.
    func stored(by caller: CallOrigin, isOpening: Bool) -> AuthorizationMark.Stored? {
        guard let connection = caller.context.connection else { return nil }
        guard let stored = AuthorizationMark.stored(in: caller.context, isOpening: isOpening) else {
            let opening = openings[connection]
            return opening == AuthorizationMark.stored(in: caller.context, isOpening: true)
                ? opening : nil
        }
        if isOpening, openings[connection] == nil {
            openings.set(stored, for: connection)
            connection.whenClosed { [openings] in openings.remove(connection) }
        }
        return stored
    }

    /// Notes the mark that a caller should have.
    func record(_ mark: SessionMark, for caller: CallOrigin) {
        guard let id = caller.mark.clientID else { return }
        if SessionMark().lacksState(of: mark) {
            entries.set(Entry(mark: mark, connection: caller.connection), for: id)
        } else {
            entries.remove(id)
        }
    }

    /// Whether a call's client had state on an earlier connection that its mark doesn't show.
    func hasLostState(_ caller: CallOrigin) -> Bool {
        let mark = caller.mark
        guard caller.isADBC, let id = mark.clientID, let entry = entries[id],
            entry.connection != caller.context.connection
        else { return false }
        var expected = entry.mark
        if expected.transaction.map(mark.abandoned.contains) == true { expected.transaction = nil }
        return mark.lacksState(of: expected)
    }
}
