package import Foundation
internal import MarbleDB
package import MarbleFlight
internal import MarbleSQLSyntax
internal import NIOConcurrencyHelpers
package import NIOCore

/// How an adapter recognizes a client from call to call.
package enum SQLClient: Hashable, Sendable {
    case id(String)
    case connection(any AnyObject & Sendable)

    var isConnection: Bool { if case .connection = self { true } else { false } }

    package static func == (left: SQLClient, right: SQLClient) -> Bool {
        switch (left, right) {
        case (.id(let left), .id(let right)): left == right
        case (.connection(let left), .connection(let right)): left === right
        default: false
        }
    }

    package func hash(into hasher: inout Hasher) {
        switch self {
        case .id(let id): hasher.combine(id)
        case .connection(let connection): hasher.combine(ObjectIdentifier(connection))
        }
    }
}

/// The open transactions of this node.
package final class SQLTransactions: Sendable {
    /// How a transaction is associated with a client.
    package enum Ownership: Equatable, Sendable {
        /// Statements name it.
        case named
        /// It was begun by the statement `BEGIN`, and all statements of the client belong to it.
        case session
    }

    package struct Entry: Sendable {
        let transaction: SQLTransaction
        /// Random, so that it names no transaction on another node or after a restart. JSON represents it exactly.
        /// Unlike the transaction's name, it is no secret: statements can't use it.
        package let id: UInt64 = UInt64.random(in: 1..<(1 << 48))
        package let started: Date = Date()
        package let address: SocketAddress?
        /// Nil where the node doesn't authenticate clients.
        package let user: String?
        let isOfReader: Bool
        var owners: [SQLClient]
        let ownership: Ownership
        package let begin: ContinuousClock.Instant
        /// When its last statement began.
        package var lastUse: ContinuousClock.Instant

        fileprivate mutating func use() -> SQLTransaction {
            lastUse = .now
            return transaction
        }

        /// Nil until a statement has taken the snapshot.
        package var snapshotIndex: UInt64? { transaction.snapshot?.index }
        package var changedByteCount: Int { transaction.byteCount }
    }

    /// The `SQLTransaction.lastingEffect` of an open transaction, and who has begun it.
    struct Effect: Sendable {
        let description: String
        let transaction: String
        let address: SocketAddress?
        let owners: [SQLClient]
    }

    /// It applies separately to readers, so that they can't keep writers from beginning transactions.
    private static let countMax = 1000
    /// The share of one caller with grants, which leaves the rest to other teams.
    private static let callerCountMax: Int = 800
    /// One that has been unused for so long is rolled back, as it keeps what others have overwritten.
    private static let idleTimeMax = Duration.seconds(3600)
    /// The same, where there are as many as there may be: their clients may have gone.
    private static let idleTimeMin = Duration.seconds(60)

    private let database: Database
    private let entries = NIOLockedValueBox<[String: Entry]>([:])
    private let effects: NIOLockedValueBox<LastingEffects> = NIOLockedValueBox(LastingEffects())

    init(_ database: Database) { self.database = database }

    /// Begins a transaction, and returns the name that it is known by.
    func begin(
        _ mode: SQLTransactionMode, by caller: any SQLCaller, memory: CallerMemory,
        owners: [SQLClient],
        _ ownership: Ownership
    ) throws(FlightError) -> String {
        let now = ContinuousClock.now
        let (name, identity) = (RandomID.make(), caller.identity)
        let isOfReader = identity?.highestRole == .reader
        let restrictedName: String? = TableAccess(identity, database).restrictedName
        func isInShare(_ entry: Entry) -> Bool {
            restrictedName != nil && entry.user == restrictedName
        }
        let (ended, refusal) = entries.withLockedValue { entries -> ([String: Entry], String?) in
            let count = entries.values.count { $0.isOfReader == isOfReader }
            let ownCount = entries.values.count(where: isInShare)
            let ended = entries.filter { _, entry in
                let isCrowded: Bool =
                    count >= Self.countMax || (ownCount >= Self.callerCountMax && isInShare(entry))
                let limit: Duration = isCrowded ? Self.idleTimeMin : Self.idleTimeMax
                return entry.isOfReader == isOfReader && now - entry.lastUse > limit
            }
            for name in ended.keys { entries[name] = nil }
            guard ownCount - ended.values.count(where: isInShare) < Self.callerCountMax else {
                return (ended, "\(Self.callerCountMax) transactions of this caller are open")
            }
            guard count - ended.count < Self.countMax else {
                return (ended, "\(Self.countMax) transactions are open")
            }
            entries[name] = Entry(
                transaction: SQLTransaction(name: name, mode: mode, database, memory),
                address: caller.address,
                user: identity?.name, isOfReader: isOfReader, owners: owners, ownership: ownership,
                begin: now, lastUse: now)
            return (ended, nil)
        }
        for entry in ended.values { abort(entry.transaction) }
        if let refusal {
            throw FlightError(
                .resourceExhausted,
                "\(refusal) on this node, which is the limit, and all were used within the last minute; commit some, or roll them back. marble transactions lists them"
            )
        }
        return name
    }

    package func isOpen(_ name: String) -> Bool { entries.withLockedValue { $0[name] != nil } }

    /// False only for an open transaction that has neither run nor prepared a change.
    package func mayChangeRows(_ name: String) -> Bool {
        entries.withLockedValue { $0[name]?.transaction }?.mayChangeRows ?? true
    }

    /// Gives a user's transaction to the connection on which its client continues.
    package func move(_ name: String, to connection: any AnyObject & Sendable, of user: String?) {
        entries.withLockedValue { entries in
            guard let entry = entries[name], entry.user == user,
                !entry.owners.contains(.connection(connection))
            else { return }
            entries[name]?.owners =
                entry.owners.filter { !$0.isConnection } + [.connection(connection)]
        }
    }

    /// The oldest first.
    package var all: [Entry] {
        entries.withLockedValue { $0.values }.sorted { $0.begin < $1.begin }
    }

    /// The name of a client's newest open transaction of a kind.
    package func newest(_ ownership: Ownership, of client: SQLClient) -> String? {
        entries.withLockedValue { entries in
            entries.values.lazy.filter { $0.ownership == ownership && $0.owners.contains(client) }
                .max { $0.begin < $1.begin }?.transaction.name
        }
    }

    func find(_ name: String) throws(FlightError) -> SQLTransaction {
        let found = entries.withLockedValue { entries in
            entries[name]?.use()
        }
        guard let found else { throw notOpen(name) }
        return found
    }

    /// Throws if a transaction is open and belongs to another user than the caller.
    package func checkUser(of name: String, _ identity: FlightIdentity?) throws(FlightError) {
        guard let identity,
            let user = entries.withLockedValue({ $0[name]?.user }), user != identity.name
        else { return }
        throw FlightError(.permissionDenied, "the transaction was begun by another user")
    }

    /// The error for a transaction that has ended.
    private func notOpen(_ name: String) -> FlightError {
        lastingEffect(of: name).map(Self.notOpen.afterPartialCommit) ?? Self.notOpen
    }

    static let notOpen = FlightError(
        .notFound,
        "the transaction isn't open: it has ended, was unused for an hour, was rolled back by an administrator, or was begun on another node or before this node restarted. Roll back, and begin another one",
        reason: .transactionNotFound)

    /// Rolls back what a client has left open.
    func endAll(of client: SQLClient) { endAll { $0.owners.contains(client) } }

    /// Rolls back a transaction for an administrator. False if it isn't open, or is already committing.
    package func end(id: UInt64) -> Bool { endAll { $0.id == id } > 0 }

    /// Rolls back the transactions that have been unused for an hour. To be called regularly.
    package func endIdle() { endAll { .now - $0.lastUse > Self.idleTimeMax } }

    @discardableResult
    private func endAll(where isEnded: (Entry) -> Bool) -> Int {
        let ended = entries.withLockedValue { all in
            all.filter { isEnded($0.value) }.keys.compactMap { all.removeValue(forKey: $0) }
        }
        for entry in ended { abort(entry.transaction) }
        return ended.count
    }

    /// Rolls back a transaction whose client hasn't asked for that.
    func abort(_ transaction: SQLTransaction) {
        effects.withLockedValue { $0.noteAbort(of: transaction) }
        entries.withLockedValue { $0[transaction.name] = nil }
        transaction.close()
    }

    /// The same after its implicit commit has failed. Unlike after any other abort, its DDL can't still take effect.
    func abortBeforeDefinition(_ transaction: SQLTransaction) {
        abort(transaction)
        if transaction.lastingEffect == nil { effects.withLockedValue { $0.settle(transaction) } }
    }

    /// The `SQLTransaction.lastingEffect` of a transaction that is open, or was aborted.
    func lastingEffect(of name: String) -> String? {
        entries.withLockedValue { $0[name]?.transaction }?.lastingEffect
            ?? effects.withLockedValue { $0.effect(ofAborted: name) }
    }

    /// Those of a user's open transactions.
    func lastingEffects(of user: String?) -> [Effect] {
        entries.withLockedValue { $0.values.filter { $0.user == user } }.compactMap { entry in
            entry.transaction.lastingEffect.map {
                Effect(
                    description: $0, transaction: entry.transaction.name, address: entry.address,
                    owners: entry.owners)
            }
        }
    }

    /// See `LastingEffects.settled`.
    var settled: [String] { effects.withLockedValue { $0.settled } }

    func forgetSettled(_ names: [String]) {
        effects.withLockedValue { $0.forgetSettled(Set(names)) }
    }

    /// Removes a transaction, and returns it; nil if it isn't open.
    @discardableResult
    package func end(_ name: String) -> SQLTransaction? {
        let transaction = entries.withLockedValue { $0.removeValue(forKey: name) }?.transaction
        transaction?.close()
        if let transaction { effects.withLockedValue { $0.settle(transaction) } }
        return transaction
    }
}
