internal import Foundation
internal import MarbleArrow
internal import MarbleFlight
package import MarbleSQLSyntax
package import NIOCore

/// A row of `marble.activity`. Nodes exchange it as JSON, so its kinds and states are open to those of later releases.
package struct Activity: Codable, Sendable {
    package struct Kind: RawRepresentable, Codable, Equatable, Sendable {
        package static let statement: Kind = Kind(rawValue: "statement")
        package static let session: Kind = Kind(rawValue: "session")
        package static let transaction: Kind = Kind(rawValue: "transaction")
        package static let subscription: Kind = Kind(rawValue: "subscription")
        package static let scan: Kind = Kind(rawValue: "scan")
        package static let write: Kind = Kind(rawValue: "write")
        package static let refresh: Kind = Kind(rawValue: "refresh")
        /// Stands for the unknown work of a node that hasn't listed it.
        package static let node: Kind = Kind(rawValue: "node")

        package let rawValue: String

        package init(rawValue: String) { self.rawValue = rawValue }
    }

    package struct State: RawRepresentable, Codable, Equatable, Sendable {
        package static let active: State = State(rawValue: "active")
        package static let waiting: State = State(rawValue: "waiting")
        package static let cancelling: State = State(rawValue: "cancelling")
        package static let idle: State = State(rawValue: "idle")
        package static let inTransaction: State = State(rawValue: "idle in transaction")
        package static let aborted: State = State(rawValue: "idle in transaction (aborted)")
        package static let unreachable: State = State(rawValue: "unreachable")
        package static let outdated: State = State(rawValue: "upgrade required")

        package let rawValue: String

        package init(rawValue: String) { self.rawValue = rawValue }
    }

    private enum CodingKeys: String, CodingKey {
        case pid, node, kind, state, user, client, port, application, relation, sql, seconds, error
        case startedMilliseconds = "started_ms"
        case transactionSeconds = "transaction_seconds"
        case cursorCount = "cursors"
    }

    /// As much of a statement is listed as in PostgreSQL.
    package static let textByteCountMax: Int = 1024

    package var pid: Int32?
    package var node: UInt64 = 0
    package var kind: Kind
    package var state: State
    package var user: String?
    package var client: String?
    package var port: Int?
    package var application: String?
    /// The stored name of the table or view, for work other than SQL.
    package var relation: String?
    package var sql: String?
    /// When it began, or became idle, as Unix time.
    package var startedMilliseconds: Int64?
    /// For how long it has been running, or idle.
    package var seconds: Double?
    package var transactionSeconds: Double?
    package var cursorCount: Int?
    package var error: String?

    package init(
        _ kind: Kind, _ state: State, for time: Duration?, user: String? = nil,
        address: SocketAddress? = nil
    ) {
        self.kind = kind
        self.state = state
        self.user = user
        seconds = time.map { max($0 / .seconds(1), 0) }
        startedMilliseconds = seconds.map { Int64((Date().timeIntervalSince1970 - $0) * 1000) }
        client = address?.ipAddress
        port = address?.port
    }

    /// The beginning of a client's text.
    package static func excerpt(of text: String, byteCountMax: Int = textByteCountMax) -> String {
        text.utf8.count <= byteCountMax
            ? text : String(decoding: text.utf8.prefix(byteCountMax), as: UTF8.self)
    }

    /// Whether a caller may see and stop it.
    package func isAccessible(with access: TableAccess) -> Bool {
        guard let caller = access.nameUnlessAdministrator, kind != .node else { return true }
        guard kind == .refresh, let relation else { return user?.exact == caller.exact }
        return access.allows(.admin, table: relation)
    }
}

/// Work that has a pid, by which an operator can stop it. Any thread may use it.
package protocol Backend: Sendable {
    /// Its row, without the pid and the node.
    var activity: Activity { get }

    /// Returns at once. The work ends soon afterward, but never within a commit.
    func receive(_ signal: BackendSignal)
}

/// The work of all nodes, as statements need it.
package protocol ActivitySource: Sendable {
    /// The pid of a statement that is running on this node.
    func pid(of statement: RunningStatement) -> Int32

    /// One warning for each node that a listing has had to omit since a time.
    func warnings(since start: ContinuousClock.Instant) -> [String]

    /// Sends signals, and returns for each the reason why it has failed, or nil. Sends none if the caller may not send one of them.
    func send(_ requests: [SignalRequest], by host: any SQLHost) async throws -> [String?]
}

/// One call of `pg_cancel_backend` or `pg_terminate_backend`.
package struct SignalRequest: Sendable {
    package let signal: BackendSignal
    package let pid: Int32
    /// How long to wait for the work to end; 0 to not wait.
    package let milliseconds: Int64
}
