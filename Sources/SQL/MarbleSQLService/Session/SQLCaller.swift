package import MarbleFlight
package import MarbleSQLSyntax
package import NIOCore

/// The result of the node's authentication, which all protocols share. An adapter only passes it on.
package typealias SQLIdentity = FlightIdentity

/// A client, as the adapter of its protocol knows it. The adapter decides how the client's state is found again.
package protocol SQLCaller: AnyObject, Sendable {
    /// Nil where the node doesn't authenticate clients.
    var identity: SQLIdentity? { get }
    var address: SocketAddress? { get }
    var dialect: SQLDialect { get }
    /// Whether its statements must give PostgreSQL's results, because it has chosen the dialect `postgresql`.
    var hasPostgresMeaning: Bool { get }
    var prelude: (any SQLPrelude)? { get }
    /// Nil if its statements reserve no memory.
    var memory: StatementMemory? { get }
    /// Nil until the client needs temporary objects, a default schema or a setting.
    var session: NameSession? { get }
    /// Whether the client relies on a session that has ended or is on another node.
    var hasLostSession: Bool { get }
    /// Whether results and descriptions keep declared types, and parameters are described with the types of their contexts.
    var hasExactResults: Bool { get }

    /// Opens a session in `NameSessions`, and remembers it for the client's next requests.
    func openSession() throws -> NameSession

    /// Throws if the client's session is gone, unless the request may run without it.
    ///
    /// - Parameters:
    ///   - isSettingUp: whether the request begins a new session.
    ///   - isQualified: whether it names the schema of each of its tables.
    func checkSession(isSettingUp: Bool, isQualified: Bool) throws
}

extension SQLCaller {
    package var dialect: SQLDialect { .duckdb }
    package var hasPostgresMeaning: Bool { false }
    package var prelude: (any SQLPrelude)? { nil }
    package var memory: StatementMemory? { nil }
    package var user: String? { identity?.name }
    package var hasExactResults: Bool { false }
}

/// A protocol's rules for `BEGIN`, `COMMIT` and `ROLLBACK`: when they are valid, and who remembers the transaction.
/// `transaction` is the one that the statement was sent in.
package protocol SQLTransactionControl: Sendable {
    /// Returns the name of the new transaction.
    func begin(_ mode: SQLTransactionMode, in transaction: String?) throws -> String

    /// Returns how many rows the transaction has written.
    func end(_ transaction: String?, commits: Bool) async throws -> Int64
}
