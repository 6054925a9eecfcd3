internal import MarbleFlight
internal import NIOConcurrencyHelpers

/// Keeps the server from closing a connection as idle while a transaction or a session depends on it.
final class ConnectionHolds: Sendable {
    /// The names of what depends on each connection.
    private let holders = NIOLockedValueBox<[FlightServerConnection: Set<String>]>([:])

    /// The caller must release the hold, at the latest when the connection closes.
    func hold(_ connection: FlightServerConnection, for holder: String) {
        holders.withLockedValue { holders in
            if holders[connection] == nil { connection.setKeptOpen(true) }
            holders[connection, default: []].insert(holder)
        }
    }

    func release(_ connection: FlightServerConnection, for holder: String) {
        holders.withLockedValue { holders in
            holders[connection]?.remove(holder)
            guard holders[connection]?.isEmpty == true else { return }
            holders[connection] = nil
            connection.setKeptOpen(false)
        }
    }
}
