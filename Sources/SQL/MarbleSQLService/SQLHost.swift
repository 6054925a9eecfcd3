package import MarbleArrow
package import MarbleDB
package import MarbleFlight
internal import MarbleReplication
package import MarbleSQLProcess

/// What the SQL service needs from its node. The node finds the leader; the service never sees where a write is applied.
package protocol SQLHost: Sendable {
    /// This node's replica.
    var database: Database { get }
    /// The node's memory for the work of clients.
    var account: MemoryAccount { get }
    /// The client that is being served; nil for the node's own statements.
    var caller: (any SQLCaller)? { get set }
    /// What the caller that is being served may do.
    var access: TableAccess { get set }
    /// Whether its statements evaluate materialized views, and so run in the SQL process for refreshes.
    var isForRefreshes: Bool { get set }
    /// Evaluates the checks and defaults of writes.
    var expressions: any ExpressionEvaluator { get }
    var sequences: any SequenceSource { get }
    var systemTables: any SystemTableSource { get }
    /// The release, as drivers show it.
    var version: String { get }
    /// How many bytes of rows one statement may change.
    var statementByteCountMax: Int { get }
    /// How many rows one `UPDATE` or `DELETE` may change, however small they are.
    var statementRowCountMax: Int { get }
    /// `sql_statement_timeout_ms`; nil if there is no timeout.
    var statementTimeout: Duration? { get }

    /// Reserves what conversions and defaults add to one write of a statement.
    ///
    /// - Parameters:
    ///   - heldByteCount: what the statement has reserved for its rows.
    ///   - coveredByteCount: the part of it that is meant for those additions.
    func makeWriteMemory(besides heldByteCount: Int, coveredByteCount: Int) -> StreamMemory

    /// Waits until the replica has every write that was acknowledged before the call.
    func linearize() async throws(FlightError)

    /// Captures tables at one log index, including their shards on other nodes.
    ///
    /// - Parameter names: as for `TableReader.state(of:)`.
    func state(of names: [String]?) async throws -> DatabaseState

    /// The columns of the table that an endpoint reads, once this node has the endpoint's pinned snapshot.
    func schema(ofEndpoint request: ScanRequest) async throws -> ArrowSchema

    /// Calls `body` with the rows that a request selects, from whichever nodes hold its shards.
    func scan(_ request: ScanRequest, _ body: (ArrowRecordBatch) async throws -> Void) async throws

    /// An error of any module, as clients receive it.
    func status(of error: any Error) -> FlightError

    /// Writes a warning to the node's log.
    func logWarning(_ message: String)

    /// Runs `body`, which sends the request to a SQL process. An incremental refresh has no such request.
    func callProcess<Result>(for request: SQLRequest?, _ body: (SQLChannel) async throws -> Result)
        async throws -> Result

    /// Has the leader validate and apply a commit, and returns how many rows it changed.
    ///
    /// - Throws: an error with the reason `conflict` if the commit's reads are no longer current; nothing was written then.
    func commit(_ commit: Commit) async throws -> Int64

    /// Runs attempts of a statement until one commits, and returns its result and how many rows it changed.
    ///
    /// - Parameter linearize: precedes each attempt.
    func autocommit<Attempt: StatementAttempt, Result>(
        linearize: () async throws -> Void,
        begin: (_ draftsByEstimate: Bool) -> Attempt,
        execute: (Attempt) async throws -> (result: Result, commit: Commit?)
    ) async throws -> (result: Result, rowCount: Int64)

    /// Applies a change of the catalog, and returns how many rows a truncation removed, or a retention period will.
    @discardableResult
    func apply(_ change: CatalogChange) async throws -> Int64

    /// Releases the changes that the cluster retains for a sink, if there are any.
    func removeHold(named name: String) async throws

    /// Runs `body`, which truncates a table in an open transaction, and records that in the audit log.
    func auditingTruncation(of table: String, _ body: () async throws -> Int64?) async throws
        -> Int64?

    /// Returns once a materialized view is published, and includes all writes that were acknowledged before the call.
    func refresh(_ view: MaterializedView) async throws

    /// Refreshes the views whose windows depend on a table or view that is about to be truncated, converted or replaced.
    ///
    /// - Parameter endsJournal: whether the change discards the changes that lagging views still need.
    func closeWindows(dependingOn relation: String, endsJournal: Bool) async throws

    /// Returns once a rollup has committed the recomputed buckets. The request is audited.
    func perform(_ recomputation: BucketRecomputation, of view: MaterializedView) async throws

    /// The views that `refresh` would evaluate now, including upstream views and the other members of their groups.
    func views(refreshedWith view: MaterializedView) -> [MaterializedView]

    /// The sizes of some tables with all their shards, by stored name. It checks no grants, and omits unknown sizes.
    func storedSizes(of tables: [String]) async -> [String: StoredSize]

    /// Writes the batches of an Arrow stream one by one, creating the table if necessary, and returns how many rows they had.
    ///
    /// - Parameter produce: sends the stream's messages, beginning with its schema.
    func load(
        into table: String, operation: RowOperation,
        _ produce: (_ send: (FlightData) async throws -> Void) async throws -> Void
    ) async throws -> Int64
}

extension CatalogChange {
    /// Throws if the leader would refuse to propose the change. Changes nothing.
    func check(in database: Database) throws(FlightError) {
        do throws(DatabaseError) {
            if case .object(let change) = self { return try database.check(change) }
            _ = try commands(database.commands)
        } catch {
            // A change of outdated columns is derived again.
            if error.reason != .tableAltered { throw error.status }
        }
    }
}

extension DatabaseError {
    /// The error as clients receive it.
    package var status: FlightError {
        let status =
            reason == .shardUnavailable || reason == .noLeader || reason == .temporary
            ? .unavailable : FlightStatusCode(rawValue: Int(code.rawValue)) ?? .unknown
        return FlightError(isConflict ? .aborted : status, message, reason: reason, cause: self)
    }
}

extension Error {
    /// Nil unless it is an error that clients receive as it is.
    var knownStatus: FlightError? { self as? FlightError ?? (self as? DatabaseError)?.status }
}

/// Runs `body`, and throws a database error as clients receive it.
package func withStatus<Result>(_ body: () throws(DatabaseError) -> Result) throws(FlightError)
    -> Result
{
    do throws(DatabaseError) { return try body() } catch { throw error.status }
}

extension SQLHost {
    /// Like `linearize`, but a cancellation or the timeout ends the wait. The statement must have had no effect yet.
    func linearizeInterruptibly() async throws {
        try await RunningStatements.interruptibly {
            guard RunningStatements.own?.timeout == nil, caller != nil,
                let timeout = statementTimeout
            else { return try await linearize() }
            try await linearize(within: timeout)
        }
    }

    /// A preparation or an ingestion has no timeout as a whole, so its wait gets one of its own.
    private func linearize(within timeout: Duration) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            defer { group.cancelAll() }
            group.addTask { try await self.linearize() }
            group.addTask {
                try await Task.sleep(for: timeout)
                throw StatementInterruption.timeout(timeout).error(after: nil)
            }
            _ = try await group.next()
        }
    }

    /// Runs a statement outside a transaction until it commits, with a new scope for each attempt.
    ///
    /// - Parameter isOnlyStep: whether the commit is the statement's only effect, so that it can be interrupted between attempts.
    func autocommit<Result>(
        isOnlyStep: Bool = false,
        _ attempt: (StatementScope) async throws -> (result: Result, commit: Commit?)
    ) async throws -> (result: Result, rowCount: Int64) {
        try await autocommit(
            linearize: { try await isOnlyStep ? linearizeInterruptibly() : linearize() },
            begin: { StatementScope(self, draftsByEstimate: $0) }, execute: attempt)
    }

    /// The caller's part of the account. The node's own statements are counted, but never refused.
    package var memory: CallerMemory {
        let owner = caller.map { MemoryOwner(identity: $0.identity, address: $0.address) }
        return CallerMemory(account, owner: owner ?? .node)
    }

    /// The memory for the next write of the caller's statement; nil for the node's own statements.
    func makeWriteMemory() -> StreamMemory? {
        guard let caller else { return nil }
        let heldByteCount: Int = caller.memory?.rowByteCount ?? 0
        // One of the four copies that `BulkMemory` counts has the omitted columns. A COPY must not be refused for them halfway.
        return makeWriteMemory(besides: heldByteCount, coveredByteCount: heldByteCount / 4)
    }

    /// The time zone of the caller's session; nil for UTC.
    package var timeZone: String? { access.session?.timeZone }

    /// Throws unless all members have a feature.
    func require(_ feature: RaftFeatures, for subject: String) throws(FlightError) {
        if database.membersHave(feature) { return }
        let message = "\(subject) needs all nodes to run this version; upgrade the others"
        throw FlightError(.failedPrecondition, message, reason: .upgradeRequired)
    }
}
