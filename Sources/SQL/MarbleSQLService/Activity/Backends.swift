package import MarbleSQLSyntax
internal import NIOConcurrencyHelpers
package import NIOCore

/// The work of this node, by its pids.
///
/// Sessions and streams register themselves. Other work is found where it is kept anyway, and gets its pid when it is first
/// listed. A short statement therefore costs nothing, and uses up no pid.
package final class Backends: Sendable {
    package typealias Found = (key: ProcessIDs.Key, backend: any Backend)

    private struct Registered {
        let backend: any Backend
        /// Set for a session, whose row includes its statements and its transaction.
        let sessionAddress: SocketAddress?
    }

    private struct State {
        var registered: [UInt64: Registered] = [:]
        var lastID: UInt64 = 0
        var pids: ProcessIDs = ProcessIDs(start: .random(in: 0..<ProcessIDs.numberCount))
    }

    private let statements: RunningStatements
    private let transactions: SQLTransactions
    private let nodeID: @Sendable () -> UInt64
    private let state: NIOLockedValueBox<State> = NIOLockedValueBox(State())

    init(
        statements: RunningStatements, transactions: SQLTransactions,
        nodeID: @escaping @Sendable () -> UInt64
    ) {
        self.statements = statements
        self.transactions = transactions
        self.nodeID = nodeID
    }

    /// Lists work until `remove` is called with the result.
    ///
    /// - Parameter sessionAddress: the client's address, if the work is a whole connection.
    package func add(_ backend: any Backend, sessionAddress: SocketAddress? = nil) -> UInt64 {
        state.withLockedValue { state in
            state.lastID += 1
            state.registered[state.lastID] = Registered(
                backend: backend, sessionAddress: sessionAddress)
            return state.lastID
        }
    }

    package func remove(_ id: UInt64) {
        _ = state.withLockedValue { state in
            state.pids.release(.registered(id))
            return state.registered.removeValue(forKey: id)
        }
    }

    /// The pid of work that was added, and isn't removed yet.
    package func pid(ofAdded id: UInt64) -> Int32 {
        state.withLockedValue { $0.pids.pid(of: .registered(id), on: nodeID()) }
    }

    /// All work. The statements of one transaction share its pid.
    ///
    /// - Parameter refreshes: is called with the lock held, so that no listing releases a pid that a later one has assigned.
    package func all(refreshes: () -> [Found]) -> [(pid: Int32, backend: any Backend)] {
        let node = nodeID()
        return state.withLockedValue { state in
            let sessions = Set(state.registered.values.compactMap(\.sessionAddress))
            let registered: [Found] = state.registered.map { (.registered($0), $1.backend) }
            let found = registered + unregistered(outside: sessions) + refreshes()
            state.pids.releaseAll(except: Set(found.map(\.key)))
            return found.map { (state.pids.pid(of: $0.key, on: node), $0.backend) }
        }
    }

    private func unregistered(outside sessions: Set<SocketAddress>) -> [Found] {
        func isOutside(_ address: SocketAddress?) -> Bool { address.map(sessions.contains) != true }
        let open = Dictionary(
            uniqueKeysWithValues: transactions.all.filter { isOutside($0.address) }.map {
                ($0.transaction.name, TransactionBackend(entry: $0, transactions: transactions))
            })
        var idle = open
        var found: [Found] = []
        let (running, lingering) = statements.listing
        for statement in running where isOutside(statement.caller.address) {
            var transaction = statement.transaction.flatMap { open[$0] }
            // A statement that names another user's transaction is about to be refused.
            if transaction?.entry.user != statement.caller.user { transaction = nil }
            if let transaction { idle[transaction.entry.transaction.name] = nil }
            found.append(
                (
                    transaction?.key ?? .statement(statement.id),
                    StatementBackend(statement: statement, transaction: transaction)
                ))
        }
        found += idle.values.map { ($0.key, $0) }
        return found + lingering.map { (.statement($0.id), $0) }
    }
}

/// A statement that has come by Flight or HTTP.
package struct StatementBackend: Backend {
    package let statement: RunningStatement
    fileprivate let transaction: TransactionBackend?

    package var activity: Activity {
        var activity = statement.activity
        activity.transactionSeconds = transaction?.activity.transactionSeconds
        return activity
    }

    package func receive(_ signal: BackendSignal) {
        statement.cancel(with: signal.function)
        transaction?.receive(signal)
    }
}

/// A transaction of such a client.
private struct TransactionBackend: Backend {
    let entry: SQLTransactions.Entry
    let transactions: SQLTransactions

    var key: ProcessIDs.Key { .transaction(entry.id) }

    var activity: Activity {
        var activity = Activity(
            .transaction, .inTransaction, for: .now - entry.lastUse, user: entry.user,
            address: entry.address)
        activity.transactionSeconds = (.now - entry.begin) / .seconds(1)
        return activity
    }

    func receive(_ signal: BackendSignal) {
        if signal == .terminate { _ = transactions.end(id: entry.id) }
    }
}
