internal import Foundation
internal import MarbleFlight
internal import NIOConcurrencyHelpers

/// A client's own state: its temporary tables and views, its default schema and its settings.
package struct NameSession: Sendable, Hashable {
    /// Stands for the ID of a session that a statement has yet to open.
    static let placeholderID: String = "00000000-0000-0000-0000-000000000000"

    /// Part of the stored names of its temporary tables, so it is no secret.
    let id: String
    /// The secret by which its client refers to it.
    package let token: String
    /// The schemas that are searched before `main`.
    package var schemas: [String] = []
    /// As DuckDB names it; nil for UTC.
    package var timeZone: String?
    package var waitsForViews: Bool = false

    /// Whether it has a setting that also affects statements with qualified names.
    var hasSettings: Bool { timeZone != nil || waitsForViews }
}

/// The sessions of this node's clients that have temporary tables, a default schema or a setting. Other clients have none.
package final class NameSessions: Sendable {
    private struct Owner: Hashable {
        /// Nil if only the token identifies the session.
        var client: SQLClient?
        /// Several users may share a connection.
        let user: String?
    }

    private struct Entry {
        var session: NameSession
        var owner: Owner
        var hold: (any Sendable)?
        let isLimited: Bool
        var lastUse: ContinuousClock.Instant = .now
        var hasTemporaryObjects: Bool = false
    }

    private struct State {
        /// By token.
        var entries: [String: Entry] = [:]
        var tokens: [Owner: String] = [:]
        var endCount: Int = 0

        mutating func insert(_ entry: Entry) {
            entries[entry.session.token] = entry
            if entry.owner.client != nil { tokens[entry.owner] = entry.session.token }
        }

        mutating func remove(_ token: String) -> Entry? {
            guard let entry = entries.removeValue(forKey: token) else { return nil }
            if tokens[entry.owner] == token { tokens[entry.owner] = nil }
            return entry
        }

        mutating func end(_ token: String) { if remove(token) != nil { endCount += 1 } }
    }

    private static let countMax: Int = 10_000
    /// A session that has no connection ends when it has been unused for so long.
    private static let idleTimeMax: Duration = .seconds(3600)

    private let nodeID: @Sendable () -> UInt64
    private let state = NIOLockedValueBox(State())

    init(nodeID: @escaping @Sendable () -> UInt64) { self.nodeID = nodeID }

    /// The session of a client, which is new unless it has one. That of a connection doesn't expire, so its adapter must end it.
    ///
    /// - Parameters:
    ///   - hold: is released when a new session ends, or moves to another client.
    ///   - isLimited: false if the limit on connections already bounds such sessions.
    package func open(
        for client: SQLClient, user: String?, retaining hold: (any Sendable)? = nil,
        isLimited: Bool = true
    )
        throws -> NameSession
    {
        let owner = Owner(client: client, user: user)
        let session = NameSession(id: Self.makeID(nodeID: nodeID()), token: RandomID.make())
        return try state.withLockedValue { state in
            if let token = state.tokens[owner], let open = state.entries[token] {
                return open.session
            }
            guard
                !isLimited || state.entries.count < Self.countMax
                    || state.entries.values.count(where: \.isLimited) < Self.countMax
            else {
                throw FlightError(
                    .resourceExhausted,
                    "\(Self.countMax) sessions on this node have temporary tables, a default schema or a setting, which is the limit; close some of them"
                )
            }
            state.insert(Entry(session: session, owner: owner, hold: hold, isLimited: isLimited))
            return session
        }
    }

    package func isOpen(_ token: String) -> Bool { contents(of: token) != nil }

    package func token(of client: SQLClient, user: String?) -> String? {
        state.withLockedValue { $0.tokens[Owner(client: client, user: user)] }
    }

    /// Nil if the session has ended, or belongs to another user.
    package func use(_ token: String, by user: String?) -> NameSession? {
        state.withLockedValue { state in
            guard let entry = state.entries[token], entry.owner.user == user else { return nil }
            state.entries[token]?.lastUse = .now
            return entry.session
        }
    }

    /// What a session has that statements could depend on; nil if it has ended.
    package func contents(of token: String) -> (hasNames: Bool, hasSettings: Bool)? {
        state.withLockedValue { $0.entries[token] }.map {
            ($0.hasTemporaryObjects || !$0.session.schemas.isEmpty, $0.session.hasSettings)
        }
    }

    /// Changes the client that a session belongs to.
    package func move(_ session: NameSession, to client: SQLClient?) {
        state.withLockedValue { state in
            guard state.entries[session.token]?.owner.client != client,
                var entry = state.remove(session.token)
            else { return }
            (entry.owner.client, entry.hold) = (client, nil)
            state.insert(entry)
        }
    }

    func setSchemas(_ schemas: [String], of session: NameSession) {
        state.withLockedValue { $0.entries[session.token]?.session.schemas = schemas }
    }

    func setTimeZone(_ timeZone: String?, of session: NameSession) {
        state.withLockedValue { $0.entries[session.token]?.session.timeZone = timeZone }
    }

    func setWaitsForViews(_ waits: Bool, of session: NameSession) {
        state.withLockedValue { $0.entries[session.token]?.session.waitsForViews = waits }
    }

    func setHasTemporaryObjects(_ hasObjects: Bool, of session: NameSession) {
        state.withLockedValue { $0.entries[session.token]?.hasTemporaryObjects = hasObjects }
    }

    // MARK: Upkeep

    /// The IDs of the open sessions.
    package var ids: Set<String> {
        state.withLockedValue { Set($0.entries.values.map(\.session.id)) }
    }

    func ids(of user: String) -> Set<String> {
        state.withLockedValue {
            Set($0.entries.values.filter { $0.owner.user == user }.map(\.session.id))
        }
    }

    /// How many sessions have ended.
    package var endCount: Int { state.withLockedValue { $0.endCount } }

    /// Ends the sessions that have no connection, and have been unused for an hour.
    package func endIdle(now: ContinuousClock.Instant) {
        end { $0.owner.client?.isConnection != true && now - $0.lastUse > Self.idleTimeMax }
    }

    package func end(id: String) { end { $0.session.id == id } }

    package func end(token: String) { state.withLockedValue { $0.end(token) } }

    package func endAll(of client: SQLClient) { end { $0.owner.client == client } }

    private func end(where isEnded: (Entry) -> Bool) {
        state.withLockedValue { state in
            for token in state.entries.filter({ isEnded($0.value) }).keys { state.end(token) }
        }
    }

    // MARK: IDs

    /// A UUID whose first half is the node's ID, so that a restarted node recognizes the tables of its former sessions.
    private static func makeID(nodeID: UInt64) -> String {
        let number: UInt128 = UInt128(nodeID) << 64 | UInt128(UInt64.random(in: 1 ... .max))
        return UUID(uuid: unsafeBitCast(number.bigEndian, to: uuid_t.self)).uuidString
    }

    /// Whether this node has opened the session with an ID, in this run or an earlier one.
    package func isOwn(id: String) -> Bool {
        UInt64(id.filter { $0 != "-" }.prefix(16), radix: 16) == nodeID()
    }
}
