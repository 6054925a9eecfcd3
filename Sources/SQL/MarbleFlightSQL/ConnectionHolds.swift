internal import MarbleFlight
internal import NIOConcurrencyHelpers

/// Keeps the server from closing a connection as idle while a transaction or a session depends on it.
final class ConnectionHolds: Sendable {
    /// Keeps a connection open until the last reference to the hold is released.
    final class Hold: Sendable {
        private let holds: ConnectionHolds
        private let connection: FlightServerConnection

        init(_ connection: FlightServerConnection, in holds: ConnectionHolds) {
            (self.holds, self.connection) = (holds, connection)
            holds.add(1, to: connection)
        }

        deinit { holds.add(-1, to: connection) }
    }

    private let counts: NIOLockedValueBox<[FlightServerConnection: Int]> = NIOLockedValueBox([:])

    private func add(_ change: Int, to connection: FlightServerConnection) {
        counts.withLockedValue { counts in
            let count = counts[connection, default: 0] + change
            counts[connection] = count > 0 ? count : nil
            connection.setKeptOpen(count > 0)
        }
    }
}
