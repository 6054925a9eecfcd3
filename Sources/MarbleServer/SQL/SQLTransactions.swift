internal import Foundation
internal import MarbleDB
internal import MarbleFlight
internal import NIOConcurrencyHelpers
internal import NIOCore

/// The transactions that clients have begun on this node. Each reads the tables as they were at its first statement.
final class SQLTransactions: Sendable {
    private struct Entry {
        let transaction = NIOLockedValueBox<DatabaseTransaction?>(nil)
        /// The connection by which it was begun.
        let client: SocketAddress?
        let begin: ContinuousClock.Instant
        /// Whether all statements of the connection belong to it.
        let isSession: Bool
        var lastUse: ContinuousClock.Instant
    }

    private static let countMax = 1000
    /// One that has been unused for so long is rolled back, as it keeps what others have overwritten.
    private static let idleTimeMax = Duration.seconds(3600)
    /// The same, where there are as many as there may be: their clients may have gone.
    private static let idleTimeMin = Duration.seconds(60)

    private let database: Database
    private let entries = NIOLockedValueBox<[String: Entry]>([:])

    init(_ database: Database) { self.database = database }

    /// Begins a transaction, and returns the name that it is known by.
    ///
    /// - Parameter isSession: whether further statements of the connection belong to it, though they don't name it.
    func begin(by client: SocketAddress?, isSession: Bool = false) throws(FlightError) -> String {
        let now = ContinuousClock.now
        let name = UUID().uuidString
        let (ended, isBegun) = entries.withLockedValue { entries in
            let limit = entries.count < Self.countMax ? Self.idleTimeMax : Self.idleTimeMin
            let ended = entries.filter { now - $0.value.lastUse > limit }
            for name in ended.keys { entries[name] = nil }
            guard entries.count < Self.countMax else { return (ended, false) }
            entries[name] = Entry(
                client: client, begin: now, isSession: isSession, lastUse: now)
            return (ended, true)
        }
        // What they held is freed outside of the lock.
        _ = consume ended
        guard isBegun else {
            throw FlightError(
                .resourceExhausted,
                "\(Self.countMax) transactions are open on this node, and all were used within the last minute; commit some, or roll them back"
            )
        }
        return name
    }

    /// The transaction that all statements of a connection belong to; nil if there is none.
    func session(of client: SocketAddress?) -> String? {
        guard let client else { return nil }
        return entries.withLockedValue { entries in
            entries.first { $0.value.isSession && $0.value.client == client }?.key
        }
    }

    /// The transaction that a prepared statement belongs to, which was prepared in another one: drivers use it again in those
    /// that follow by the same connection. Nil if there is none.
    func current(after transaction: String, by client: SocketAddress?) -> String? {
        entries.withLockedValue { entries in
            if entries[transaction] != nil { return transaction }
            return entries.filter { client != nil && $0.value.client == client }
                .max { $0.value.begin < $1.value.begin }?.key
        }
    }

    private func find(_ name: String) throws(FlightError) -> NIOLockedValueBox<DatabaseTransaction?>
    {
        let found = entries.withLockedValue { entries in
            entries[name]?.lastUse = .now
            return entries[name]?.transaction
        }
        guard let found else {
            throw FlightError(
                .notFound,
                "the transaction isn't open: it has ended, was unused for an hour, or was begun at another node or before this one was started; begin another one",
                reason: .transactionNotFound
            )
        }
        return found
    }

    /// Lends a transaction, which begins now if it hasn't read anything yet.
    func with<Result>(
        _ name: String, _ body: (inout DatabaseTransaction) throws(DatabaseError) -> Result
    ) throws(FlightError) -> Result {
        let result = try find(name).withLockedValue { transaction in
            Swift.Result { () throws(DatabaseError) in
                var open: DatabaseTransaction
                if let taken = transaction.take() {
                    open = taken
                } else {
                    open = try .init(database)
                }
                defer { transaction = open }
                return try body(&open)
            }
        }
        do throws(DatabaseError) { return try result.get() } catch { throw FlightError(error) }
    }

    /// Has a transaction change a table, and returns how many rows that were.
    ///
    /// - Parameter madeOf: the tables that the rows depend on. If others have changed one, it is said now and not only by
    ///   the commit, behind which some drivers can't go on.
    func write(
        _ write: TableWrite, madeOf tables: [String], in name: String
    ) throws(FlightError) -> Int {
        try with(name) { (transaction) throws(DatabaseError) in
            try database.checkUnchanged(tables, since: transaction.state.index)
            return try transaction.write(write, madeOf: tables)
        }
    }

    /// Takes what a transaction has changed; it then goes on as if it had just begun.
    func take(_ name: String) throws(FlightError) -> DatabaseTransaction? {
        try find(name).withLockedValue { $0.take() }
    }

    /// Rolls back what a client has left open, which is about to close its connection.
    func endAll(by client: SocketAddress?) {
        let ended = entries.withLockedValue { entries in
            let ended = entries.filter { client != nil && $0.value.client == client }
            for name in ended.keys { entries[name] = nil }
            return ended
        }
        _ = consume ended
    }

    func end(_ name: String) {
        let ended = entries.withLockedValue { $0.removeValue(forKey: name) }
        _ = consume ended
    }
}
