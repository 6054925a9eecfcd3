import MarbleArrow
import MarbleEngine
import MarbleEnvironment
import MarbleSQLProcess
import MarbleSQLSyntax
import NIOCore
import Testing

@testable import MarbleSQLService

/// The outline of an adapter for another protocol. It must compile without an import of `MarbleFlight`.
private final class Adapter: SQLCaller, SQLTransactionControl {
    let service: SQLService
    let identity: SQLIdentity?
    let address: SocketAddress? = nil
    let session: NameSession? = nil
    let hasLostSession: Bool = false

    init(_ service: SQLService, identity: SQLIdentity?) {
        (self.service, self.identity) = (service, identity)
    }

    private var sql: SQLSession { SQLSession(service, caller: self) }

    func openSession() throws -> NameSession {
        try service.resources.nameSessions.open(for: .connection(self), user: user)
    }

    func checkSession(isSettingUp: Bool, isQualified: Bool) {}

    func begin(_ mode: SQLTransactionMode, in transaction: String?) throws -> String {
        try sql.begin(mode, owners: [.connection(self)])
    }

    func end(_ transaction: String?, commits: Bool) async throws -> Int64 {
        try await sql.end(#require(transaction), commits: commits, isStrict: true)
    }

    func copy(_ query: String, into request: IngestRequest) async throws -> Int64 {
        defer { sql.close(owners: [.connection(self)]) }
        let statement = try await sql.prepare(SQLTicket(sql: query))
        let (parts, input) = AsyncThrowingStream.makeStream(of: ArrowStreamPart.self)
        input.yield(.schema(try await sql.describe(statement).schema))
        _ = try await sql.portal(for: statement, control: self).fetch(rowCountMax: nil) {
            input.yield(.rows($0))
        }
        input.finish()
        return try await sql.ingest(request, parts)
    }
}

@Suite struct SQLAdapterTests {
    @Test func `an adapter classifies errors without Flight's types`() {
        let error = EngineError(answering: SQLTransactions.notOpen)
        #expect(error.code == .notFound)
        #expect(error.reason == .transactionNotFound)
    }
}
