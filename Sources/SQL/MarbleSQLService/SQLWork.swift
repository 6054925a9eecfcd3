internal import MarbleFlight
package import MarbleSQLProcess
internal import NIOCore

/// The processes that run a node's SQL.
package protocol SQLProcessCalling: Sendable {
    /// Runs `body`, which makes one call to the process that the work belongs in.
    func call<Result>(for work: SQLWork, _ body: (SQLChannel) async throws -> Result) async throws
        -> Result
}

/// What decides the process of a call, and its share of that process.
package struct SQLWork: Sendable {
    /// The name of the materialized view that the current task evaluates.
    @TaskLocal package static var view: String?

    package let isRefresh: Bool
    package let overheadByteCount: Int
    /// Without its ID.
    package private(set) var call: SQLCall = SQLCall()

    /// - Parameter caller: nil for the work of a node.
    package init(_ request: SQLRequest?, of caller: (any SQLCaller)?, isRefresh: Bool = false) {
        self.isRefresh = isRefresh
        overheadByteCount = request?.overheadByteCount ?? 0
        guard let caller else { return }
        call.caller = (caller.user ?? caller.address?.ipAddress).hashValue & 0xFFF_FFFF
        call.connection = caller.address.hashValue & 0xFFF_FFFF
        call.isOperator = caller.identity.map { $0.role == .admin && $0.grants == nil } ?? true
    }
}
