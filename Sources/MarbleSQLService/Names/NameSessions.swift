internal import Foundation
package import MarbleFlight
internal import NIOConcurrencyHelpers

/// A client's own state: its temporary tables and views, its default schema and its time zone.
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
}

/// The sessions of this node's clients that have temporary tables, a default schema or a time zone. Other clients have none.
package final class NameSessions: Sendable {
    private struct Entry {
        var session: NameSession
        let user: String?
        let ended: @Sendable (_ token: String) -> Void
        var lastUse: ContinuousClock.Instant = .now
        var hasConnection: Bool = false
        var hasTemporaryObjects: Bool = false
    }

    private struct State {
        /// By token.
        var entries: [String: Entry] = [:]
        var endCount: Int = 0

        mutating func remove(_ token: String) -> Entry? {
            if entries[token] != nil { endCount += 1 }
            return entries.removeValue(forKey: token)
        }
    }

    private static let countMax: Int = 10_000
    /// A session that has no connection ends when it has been unused for so long.
    private static let idleTimeMax: Duration = .seconds(3600)

    private let nodeID: @Sendable () -> UInt64
    private let state = NIOLockedValueBox(State())

    init(nodeID: @escaping @Sendable () -> UInt64) { self.nodeID = nodeID }

    /// - Parameter ended: is called when the session has ended, for whatever reason.
    package func open(for user: String?, ended: @escaping @Sendable (_ token: String) -> Void)
        throws(FlightError) -> NameSession
    {
        let session = NameSession(id: Self.makeID(nodeID: nodeID()), token: RandomID.make())
        let isOpen = state.withLockedValue { state in
            guard state.entries.count < Self.countMax else { return false }
            state.entries[session.token] = Entry(session: session, user: user, ended: ended)
            return true
        }
        if isOpen { return session }
        throw FlightError(
            .resourceExhausted,
            "\(Self.countMax) sessions on this node have temporary tables, a default schema or a time zone, which is the limit; close some of them"
        )
    }

    /// Nil if the session has ended, or belongs to another user.
    package func use(_ token: String, by user: String?) -> NameSession? {
        state.withLockedValue { state in
            guard let entry = state.entries[token], entry.user == user else { return nil }
            state.entries[token]?.lastUse = .now
            return entry.session
        }
    }

    /// What a session has that statements could depend on; nil if it has ended.
    package func contents(of token: String) -> (hasNames: Bool, hasTimeZone: Bool)? {
        state.withLockedValue { $0.entries[token] }.map {
            ($0.hasTemporaryObjects || !$0.session.schemas.isEmpty, $0.session.timeZone != nil)
        }
    }

    /// A session with a connection doesn't expire, so its adapter must end it.
    package func setHasConnection(_ hasConnection: Bool, of token: String) {
        state.withLockedValue { $0.entries[token]?.hasConnection = hasConnection }
    }

    func setSchemas(_ schemas: [String], of session: NameSession) {
        state.withLockedValue { $0.entries[session.token]?.session.schemas = schemas }
    }

    func setTimeZone(_ timeZone: String?, of session: NameSession) {
        state.withLockedValue { $0.entries[session.token]?.session.timeZone = timeZone }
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
            Set($0.entries.values.filter { $0.user == user }.map(\.session.id))
        }
    }

    /// How many sessions have ended.
    package var endCount: Int { state.withLockedValue { $0.endCount } }

    /// Ends the sessions that have no connection, and have been unused for an hour.
    package func endIdle(now: ContinuousClock.Instant) {
        end { !$0.hasConnection && now - $0.lastUse > Self.idleTimeMax }
    }

    package func end(id: String) { end { $0.session.id == id } }

    package func end(token: String) {
        state.withLockedValue { $0.remove(token) }?.ended(token)
    }

    private func end(where isEnded: (Entry) -> Bool) {
        let ended = state.withLockedValue { state in
            state.entries.filter { isEnded($0.value) }.keys.compactMap { state.remove($0) }
        }
        for entry in ended { entry.ended(entry.session.token) }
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
