internal import Foundation
internal import MarbleArrow
internal import MarbleArrowNIO
package import MarbleDB
package import MarbleFlight
internal import MarbleJSON
package import MarbleSQL
internal import MarbleStore
package import NIOCore

/// What a node keeps for its clients' SQL.
package final class SQLResources: Sendable {
    /// The service from which the SQL process reads.
    package let tables: SQLTables
    package let running: RunningStatements
    let transactions: SQLTransactions
    let sessions: SQLSessions
    package let nameSessions: NameSessions
    let prepared = PreparedStatements()
    let returnedRows = ReturnedRows()
    let statements = StatementCache<ParsedStatement>()
    let descriptions = StatementCache<SQLService.Description>()
    /// By the views' stored names.
    let reboundViews = StatementCache<ViewDefinition?>()

    package init(
        _ database: Database, running: RunningStatements, nodeID: @escaping @Sendable () -> UInt64
    ) {
        self.running = running
        tables = SQLTables(database)
        transactions = SQLTransactions(database)
        let holds = ConnectionHolds()
        sessions = SQLSessions(transactions, holds: holds)
        nameSessions = NameSessions(nodeID: nodeID, holds: holds)
    }

    /// Rolls back abandoned transactions, whose snapshots keep obsolete files. To be called regularly.
    package func endIdleTransactions() { transactions.endIdle(now: .now) }
}

/// Runs the statements of a node's clients, however they come.
package struct SQLService: Sendable {
    /// The columns of a statement's result, and its parameters.
    typealias Description = (schema: ArrowSchema, parameterSchema: ArrowSchema)

    private(set) var host: any SQLHost
    let resources: SQLResources
    /// The session of the client that is being served.
    private(set) var sessionLookup: NameSessions.Lookup = .none {
        didSet { host.access.session = session }
    }
    /// Those of the statement that is being run.
    private var names = StatementNames()

    package init(host: any SQLHost, resources: SQLResources) {
        self.host = host
        self.resources = resources
    }

    /// The service with the permissions and the session of a call's client.
    func serving(_ context: FlightCallContext) -> SQLService {
        var sql: SQLService = self
        sql.host.access = TableAccess(context.identity, database)
        sql.host.access.isForSQL = true
        sql.sessionLookup = resources.nameSessions.find(context)
        return sql
    }

    var session: NameSession? {
        if case .found(let session) = sessionLookup { session } else { nil }
    }

    var namedTypes: NamedTypes { NamedTypes(database, path: resolver.path, access: host.access) }

    var resolver: NameResolver { NameResolver(database, access: host.access) }

    /// The service with the client's session, which is opened if it has none.
    func withSession(_ context: FlightCallContext) throws(FlightError) -> SQLService {
        var sql: SQLService = self
        if session == nil { sql.sessionLookup = .found(try resources.nameSessions.open(context)) }
        return sql
    }

    /// The service with the session that a ticket names, instead of the call's.
    func inSession(_ token: String?, _ context: FlightCallContext) throws(FlightError) -> SQLService
    {
        var sql: SQLService = self
        sql.sessionLookup = .none
        if let token {
            sql.sessionLookup = .found(try resources.nameSessions.find(token: token, context))
        }
        return sql
    }

    /// Throws if the client has yet to learn that its session is gone.
    func checkSession(_ context: FlightCallContext) throws(FlightError) {
        guard case .lost(let token) = sessionLookup else { return }
        throw resources.nameSessions.report(lost: token, context)
    }

    /// The service for one statement. Throws `permissionDenied` if the caller may not read one of its views.
    func bound(to names: StatementNames) throws(FlightError) -> SQLService {
        for view in names.views { try StatementAccess(host).require(.reader, table: view.name) }
        var sql: SQLService = self
        sql.names = names
        return sql
    }

    /// Runs `body`, and has its error name tables as the client does.
    func showingOwnNames<Result>(_ body: () async throws -> Result) async throws -> Result {
        guard session != nil || names.isRewritten else { return try await body() }
        do { return try await body() } catch {
            guard var named = error as? FlightError ?? (error as? DatabaseError)?.status else {
                throw error
            }
            if names.isRewritten { named = named.withoutExcerpt }
            if let session {
                named.message.replace(QualifiedName.prefix(ofSession: session.id), with: "")
            }
            throw named
        }
    }

    /// Runs a check of the caller's permissions against the current catalog.
    func authorize(_ check: (StatementAccess) throws -> Void) async throws {
        try await host.access.check({ try check(StatementAccess(host)) }) {
            try await host.linearize()
        }
    }

    private var database: Database { host.database }
    private var transactions: SQLTransactions { resources.transactions }

    /// Resolves a statement's names, and reads what it does.
    private func resolve(
        _ sql: String, by resolver: NameResolver, catalogVersion: Int?, isDescribed: Bool = false
    ) throws(FlightError) -> ParsedStatement {
        let path: SQLSearchPath = resolver.path
        let text = try SQLResolvedText(sql, path: path)
        let change = try SQLChange(
            text, path: path, isDescribed: isDescribed,
            defaults: { name, column in
                (try? table(name))?.schema.fields.first { $0.name.sqlKey == column.sqlKey }?
                    .sqlDefault
            }, keys: { name throws(FlightError) in try table(name).primaryKey })
        return ParsedStatement(
            text.text, change: change, names: try resolver.names(of: text),
            catalogVersion: catalogVersion)
    }

    /// What a statement does with the tables that this node knows. Throws `notFound` if it changes rows of another one.
    private func parse(_ sql: String) throws(FlightError) -> ParsedStatement {
        let version = database.catalogVersion
        if let known = resources.statements.find(sql, for: host.access, catalogVersion: version) {
            return known
        }
        let statement: ParsedStatement = try resolve(sql, by: resolver, catalogVersion: version)
        resources.statements.remember(statement, of: sql, for: host.access, catalogVersion: version)
        return statement
    }

    /// The resolver for a transaction whose snapshot may have other names than the catalog; nil for any other scope.
    private func olderResolver(of scope: StatementScope?) -> NameResolver? {
        guard let snapshot = scope?.olderSnapshot,
            session != nil || !snapshot.objects.isEmpty || !database.catalogObjects.isEmpty
        else { return nil }
        return NameResolver(snapshot, access: host.access)
    }

    /// A statement with the names that its scope sees. It may have been parsed before this node had caught up.
    func current(_ statement: ParsedStatement, _ ticket: SQLTicket, in scope: StatementScope?)
        throws(FlightError) -> ParsedStatement
    {
        if let older = olderResolver(of: scope) {
            return try resolve(ticket.sql, by: older, catalogVersion: nil)
        }
        return statement.catalogVersion == database.catalogVersion
            ? statement : try parse(ticket.sql)
    }

    /// What a statement does. This node may not have applied the newest change of its table yet, so a refusal is checked again.
    func statement(_ sql: String, _ context: FlightCallContext?) async throws -> ParsedStatement {
        if case .lost = sessionLookup, let context,
            (try? parse(sql))?.change.controlsTransaction != true
        {
            try checkSession(context)
        }
        return try await showingOwnNames { try await statement(sql) }
    }

    private func statement(_ sql: String) async throws -> ParsedStatement {
        do throws(FlightError) { return try parse(sql) } catch {
            guard error.reason != .syntaxError, error.code != .unimplemented else {
                throw error
            }
            try await host.linearize()
            return try parse(sql)
        }
    }

    /// The table that a statement means by a name. Throws `permissionDenied` if the caller may not read it.
    func table(_ name: String) throws(FlightError) -> DatabaseState.TableOutline {
        try StatementAccess(host).table(name) { () throws(DatabaseError) in
            try database.outline(of: name)
        }
    }

    /// The refusal of a name that SQL can't tell from an existing table's.
    static func tableExists(_ name: String, wanted: String) -> FlightError {
        FlightError(
            .alreadyExists,
            "table \"\(name)\" exists already"
                + (name == wanted
                    ? "; drop it first, or choose another name"
                    : ", and SQL finds names in any case"),
            reason: .tableExists)
    }

    /// The scope of a statement in a transaction. Only the statement that takes the snapshot needs the leader.
    private func scope(in name: String) async throws -> StatementScope {
        let transaction = try transactions.find(name)
        if !transaction.hasSnapshot { try await host.linearize() }
        return try await StatementScope(host, in: transaction)
    }

    // MARK: Changes

    /// What a statement gives that is no query: the rows that it asks for, or how many it has changed.
    private func perform(
        _ statement: ParsedStatement, _ ticket: SQLTicket, _ context: FlightCallContext
    ) async throws -> ArrowRecordBatch {
        let change: SQLChange = statement.change
        switch change {
        case .begin:
            guard ticket.transaction == nil else {
                throw FlightError(.failedPrecondition, "the statement belongs to a transaction")
            }
            let name = try transactions.begin(
                SQLTransactionMode(begin: ticket.sql), by: context.identity)
            return try Self.row(Self.beginSchema, .text(name))
        case .commit, .rollback:
            guard let transaction = ticket.transaction else {
                throw FlightError(
                    .failedPrecondition,
                    "there is no transaction; run \"begin\", and pass its result as the ticket's \"transaction\""
                )
            }
            let rowCount = try await end(transaction, commits: change == .commit, context)
            return try Self.row(Self.changeSchema, .int(rowCount))
        default:
            let result = try await write(statement, ticket, context)
            return try result.rows ?? Self.row(Self.changeSchema, .int(result.rowCount ?? 0))
        }
    }

    /// Runs a statement that changes rows or tables.
    func write(
        _ statement: ParsedStatement, _ ticket: SQLTicket, _ context: FlightCallContext
    ) async throws -> SQLChangeResult {
        guard session != nil || !statement.change.createsTemporary else {
            let sql: SQLService = try withSession(context)
            return try await sql.write(sql.parse(ticket.sql), ticket, context)
        }
        return try await showingOwnNames { try await change(by: statement, ticket, context) }
    }

    /// A change with the names that a scope sees, and the service that runs it. Its target may now be another table.
    private func rebind(
        _ first: ParsedStatement, _ ticket: SQLTicket, in scope: StatementScope?
    ) throws(FlightError) -> (sql: SQLService, statement: ParsedStatement) {
        let statement: ParsedStatement = try current(first, ticket, in: scope)
        if !host.access.isUnrestricted || statement.change.table != first.change.table {
            try StatementAccess(host).check(statement.change)
        }
        return (try bound(to: statement.names), statement)
    }

    private func change(
        by statement: ParsedStatement, _ ticket: SQLTicket, _ context: FlightCallContext
    ) async throws -> SQLChangeResult {
        let change: SQLChange = statement.change
        try await authorize { try $0.check(current(statement, ticket, in: nil).change) }
        try transactions.checkUser(of: ticket.transaction, context)
        let transaction = try ticket.transaction.map { try transactions.find($0) }
        if case .object(.use) = change {} else { try transaction?.checkWritable() }
        do {
            switch change {
            case .object, .type, .create, .drop, .alter, .rename, .partition, .options, .index:
                try await host.linearize()
                let (sql, statement) = try rebind(statement, ticket, in: nil)
                let run = TableChangeRun(
                    sql: sql, parameters: ticket.parameters, transaction: transaction,
                    context: context)
                return SQLChangeResult(rowCount: try await run.perform(statement.change))
            default:
                return try await write(in: ticket.transaction, context) { scope in
                    let (sql, statement) = try rebind(statement, ticket, in: scope)
                    var result: SQLChangeResult = try await RowChangeRun(
                        sql: sql, statement: statement, parameters: ticket.parameters,
                        scope: scope, context: context
                    ).perform()
                    result.rows = try result.rows.map(SQLResultForm.returned)
                    return result
                }
            }
        } catch let error as FlightError {
            throw transaction == nil ? error.about(change) : error.about(change).inTransaction
        }
    }

    /// Runs an attempt to change rows until its writes are committed, or are part of the transaction.
    func write(
        in transaction: String?, _ context: FlightCallContext,
        _ attempt: (StatementScope) async throws -> SQLChangeResult
    ) async throws -> SQLChangeResult {
        guard let transaction else {
            let (result, rowCount) = try await Autocommit(host: host, context: context).run {
                scope in
                let result = try await attempt(scope)
                return (result, try await scope.commit())
            }
            return SQLChangeResult(rowCount: result.rowCount ?? rowCount, rows: result.rows)
        }
        while true {
            let scope = try await scope(in: transaction)
            let result = try await attempt(scope)
            if scope.install() { return result }
        }
    }

    /// Has DuckDB find the rows of a write, and returns them as one batch.
    func findRows(
        _ text: String, _ change: SQLRowChange, _ parameters: ArrowRecordBatch?,
        in scope: StatementScope?
    ) async throws -> ArrowRecordBatch {
        let byteCountMax = host.statementByteCountMax
        var decoder = FlightBatchDecoder(validation: .structure)
        var batches: [ArrowRecordBatch] = []
        var byteCount = 0
        let request = try SQLRequest(sql: text, change: change, parameters: parameters)
        try await read(request, from: StatementSource(scope)) { data in
            guard let batch = try decoder.decode(data), batch.rowCount > 0 else { return }
            byteCount += batch.byteCount
            guard byteCount <= byteCountMax else {
                throw Self.statementTooLarge(limit: "\(byteCountMax) bytes of rows")
            }
            batches.append(batch)
        }
        guard let schema = decoder.schema else {
            throw FlightError(.internal, "the SQL process returned no result for the write")
        }
        return batches.isEmpty ? .empty(schema) : try .concatenate(batches)
    }

    static func statementTooLarge(limit: String) -> FlightError {
        FlightError(
            .resourceExhausted,
            "the statement changes more than \(limit), the limit for one statement; nothing was changed. Run it for one range of the primary key or of another column at a time, or write the rows to a new table with CREATE TABLE … AS, which has no limit"
        )
    }

    // MARK: Queries

    /// Runs a statement, and sends its result: rows, or how many were changed.
    package func run(
        _ ticket: SQLTicket, to writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws {
        try await resources.running.track(ticket.sql, context) {
            try await send(ticket, to: writer, context: context)
        }
    }

    private func send(
        _ ticket: SQLTicket, to writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws {
        if let endpoint = ticket.endpoint {
            let request = try SQLRequest(sql: ticket.sql, parameters: ticket.parameters)
            try await read(request, from: .endpoint(endpoint)) { try await writer.write($0) }
            return host.reportRead(ofEndpoint: endpoint, context)
        }
        let statement = try await statement(ticket.sql, context)
        guard statement.change == .query else {
            return try await writer.write(result: perform(statement, ticket, context))
        }
        try await read(statement, ticket, context) { try await writer.write($0, isFollowed: $1) }
    }

    /// A table as a query sees it; nil if there is none that the caller may read, which DuckDB then reports.
    private func captured(
        _ name: String, in scope: StatementScope?
    ) async throws -> (table: DatabaseState.TableOutline, state: DatabaseState)? {
        let access = StatementAccess(host)
        guard access.allows(.reader, table: name) else { return nil }
        let state =
            if let scope { try await scope.snapshot(of: [name]) } else {
                try await host.state(of: [name]).byOwnNames
            }
        let table = try? access.table(name) { () throws(DatabaseError) in
            try state.outline(of: name)
        }
        return table.map { ($0, state) }
    }

    /// The result of a query for one row by its key, or for a few rows by an index; nil for any other query.
    private func pointRead(
        _ statement: ParsedStatement, _ parameters: ArrowRecordBatch?, in scope: StatementScope?
    ) async throws -> (schema: ArrowSchema, batches: [ArrowRecordBatch])? {
        guard let query = statement.pointQuery else { return nil }
        if scope == nil, database.isDistributed, let table = try? table(query.table),
            database.isPartitioned(table: table.name)
        {
            return try await distributedPointRead(query, parameters, of: table)
        }
        guard let (table, state) = try await captured(query.table, in: scope),
            let request = query.request(for: table, parameters)
        else { return nil }
        let hasKey: Bool = query.hasKey(of: table)
        guard hasKey || state.remote?.hasShards(of: table.name) != true else { return nil }
        let scan = try database.scan(request, of: state)
        // DuckDB streams a large result, and can be interrupted during a long scan.
        guard hasKey || scan.extent.rowCount <= 1 << 16 && scan.extent.byteCount <= 16 << 20 else {
            return nil
        }
        scope?.recordScan(of: table, condition: request.condition, parameters: request.parameters)
        var batches: [ArrowRecordBatch] = []
        while let batch = try scan.next() { batches.append(batch) }
        if batches.isEmpty {
            try await SnapshotRows(state, of: database).scanRemote(request) { batches.append($0) }
        }
        return (scan.schema, batches)
    }

    /// The same from only the key's shard, whereas a snapshot involves all shards. Nil also if the table is altered meanwhile.
    private func distributedPointRead(
        _ query: SQLPointQuery, _ parameters: ArrowRecordBatch?,
        of table: DatabaseState.TableOutline
    ) async throws -> (schema: ArrowSchema, batches: [ArrowRecordBatch])? {
        guard query.hasKey(of: table), let request = query.request(for: table, parameters) else {
            return nil
        }
        var isAltered: Bool { (try? self.table(table.name))?.id != table.id }
        do {
            let schema = try database.schema(of: request)
            var batches: [ArrowRecordBatch] = []
            try await host.scan(request) { batches.append($0) }
            return isAltered ? nil : (schema, batches)
        } catch  where isAltered {
            return nil
        }
    }

    /// How many rows a table has, which needn't be counted; nil for any other query.
    private func count(
        _ statement: ParsedStatement, _ parameters: ArrowRecordBatch?, in scope: StatementScope?
    ) async throws -> ArrowRecordBatch? {
        guard parameters == nil, let count = statement.countedTable,
            let (table, state) = try await captured(count.table, in: scope)
        else { return nil }
        scope?.recordScan(of: table, condition: nil)
        let rowCount = try await SnapshotRows(state, of: database).rowCount(of: table.name)
        return try Self.row(ArrowSchema([ArrowField(count.column, .int64)]), .int(Int64(rowCount)))
    }

    /// The action `sql`: `{"sql", "params", "transaction", "limit"}` → `{"columns": [{"name", "type"}], "rows": [{column: value}]}`,
    /// with a limit also `"is_complete"`.
    package func runAction(_ body: ByteBuffer, context: FlightCallContext) async throws
        -> FlightResult
    {
        var reader = try JSONObjectReader(text: body, subject: "the body of sql")
        let rowCountMax = try reader.count("limit").map { Int($0) }
        let ticket = try SQLTicket(reader)
        guard ticket.endpointCountMax == nil else {
            throw FlightError(.invalidArgument, "\"endpoints\" is only valid for get_flight_info")
        }
        return try await resources.running.track(ticket.sql, context) {
            try await answer(ticket, rowCountMax: rowCountMax, context: context)
        }
    }

    private func answer(
        _ ticket: SQLTicket, rowCountMax: Int?, context: FlightCallContext
    ) async throws -> FlightResult {
        var (schema, rows, byteCount, isCut) = (Self.changeSchema, [ByteBuffer](), 0, false)
        func add(_ batch: ArrowRecordBatch) throws(FlightError) {
            for line in ArrowJSONFormatter(schema: schema).lines(of: batch).split(separator: "\n") {
                let isFull =
                    rows.count >= rowCountMax ?? .max
                    || rowCountMax != nil && byteCount + line.utf8.count >= Self.actionByteCountMax
                guard !isFull else {
                    isCut = true
                    return
                }
                byteCount += line.utf8.count + 1
                rows.append(ByteBuffer(substring: line))
            }
            guard byteCount <= Self.actionByteCountMax else {
                throw FlightError(
                    .resourceExhausted,
                    "the result has more than \(Self.actionByteCountMax) bytes as JSON; request fewer rows, or read it with do_get"
                )
            }
        }
        let statement = try await statement(ticket.sql, context)
        if statement.change == .query {
            var decoder = FlightBatchDecoder(validation: .structure)
            do {
                try await read(statement, ticket, context) { data, _ in
                    let batch = try decoder.decode(data)
                    schema = decoder.schema ?? schema
                    if let batch { try add(batch) }
                    // Ends the statement, too.
                    if isCut { throw CancellationError() }
                }
            } catch is CancellationError where isCut {}
        } else {
            let batch = try await perform(statement, ticket, context)
            schema = batch.schema
            try add(batch)
        }
        return FlightResult(
            body: JSONWriter.object { writer in
                writer.key("columns")
                writer.array(schema.fields) { writer, field in
                    writer.object { writer in
                        writer.member("name", field.name)
                        writer.member("type", "\(field.type)")
                    }
                }
                writer.key("rows")
                writer.array(rows) { $0.json($1) }
                if rowCountMax != nil { writer.member("is_complete", !isCut) }
            })
    }

    /// What plain HTTP gives for an action at most.
    private static let actionByteCountMax = 7 << 20

    private static func row(
        _ schema: ArrowSchema, _ value: ArrowValue
    ) throws -> ArrowRecordBatch {
        var rows = ArrowRecordBatchBuilder(schema: schema)
        rows.columns[0].append(value)
        return try rows.makeBatch()
    }

    /// The result of a statement that changes rows, where one is asked for.
    private static let changeSchema = ArrowSchema([ArrowField("rows", .int64, nullable: false)])
    private static let beginSchema = ArrowSchema([
        ArrowField("transaction", .utf8, nullable: false)
    ])

    /// What a ticket with a change gives that asks for no rows.
    static func schema(of change: SQLChange) -> ArrowSchema {
        change == .begin ? beginSchema : changeSchema
    }

    /// Runs a query, and takes the messages of its result.
    ///
    /// - Parameter take: is also told whether the next message, or the end, comes at once.
    private func read(
        _ statement: ParsedStatement, _ ticket: SQLTicket, _ context: FlightCallContext,
        _ take: (FlightData, _ isFollowed: Bool) async throws -> Void
    ) async throws {
        try transactions.checkUser(of: ticket.transaction, context)
        guard let transaction = ticket.transaction else {
            try await host.linearize()
            var hasResult = false
            do {
                return try await read(statement, ticket, in: nil) {
                    hasResult = true
                    try await take($0, $1)
                }
            } catch let error as FlightError where error.reason == .shardUnavailable && !hasResult {
                // A node may have failed during the query, and a new snapshot uses other replicas.
                return try await read(statement, ticket, in: nil, take)
            }
        }
        do {
            try await read(statement, ticket, in: scope(in: transaction), take)
        } catch let error as FlightError {
            throw error.inTransaction
        }
    }

    private func read(
        _ statement: ParsedStatement, _ ticket: SQLTicket, in scope: StatementScope?,
        _ take: (FlightData, _ isFollowed: Bool) async throws -> Void
    ) async throws {
        let statement: ParsedStatement = try current(statement, ticket, in: scope)
        if let (schema, batches) = try await pointRead(statement, ticket.parameters, in: scope) {
            try await take(FlightData(schema: schema.withoutGuarantees), true)
            for batch in batches { try await take(FlightData(batch: batch), true) }
            return
        }
        if let count = try await count(statement, ticket.parameters, in: scope) {
            try await take(FlightData(schema: count.schema), true)
            return try await take(FlightData(batch: count), true)
        }
        let request = try SQLRequest(sql: statement.text, parameters: ticket.parameters)
        try await bound(to: statement.names).read(request, from: StatementSource(scope)) {
            try await take($0, false)
        }
    }

    /// Has the SQL process run a statement, and takes the messages of its result.
    func read(
        _ request: SQLRequest, from source: StatementSource,
        _ take: (FlightData) async throws -> Void
    ) async throws {
        try await callEngine(request, from: source) { client, request in
            var isFirst: Bool = true
            for try await data in try await client.doGet(FlightTicket(request)) {
                try await take(isFirst ? names.respelled(schemaMessage: data) : data)
                isFirst = false
            }
        }
    }

    private func callEngine<Result>(
        _ request: SQLRequest, from source: StatementSource,
        _ body: (FlightClient, _ request: ByteBuffer) async throws -> Result
    ) async throws -> Result {
        try await resources.tables.exposing(source, of: self, reading: names.tables) { token in
            var request = request
            request.transaction = token
            if !names.views.isEmpty || session?.schemas.isEmpty == false {
                request.names = SQLRequestNames(views: names.views, schemas: session?.schemas ?? [])
            }
            namedTypes.resolve(&request)
            let bytes = try ByteBuffer(json: request)
            return try await showingOwnNames {
                try await host.callEngine { try await body($0, bytes) }
            }
        }
    }

    // MARK: Descriptions

    /// What a statement's result looks like, and its parameters. No columns for a change without `RETURNING`.
    func describe(_ statement: ParsedStatement, _ ticket: SQLTicket) async throws -> Description {
        let transaction = try ticket.transaction.map { try transactions.find($0) }
        func known(_ version: Int) -> Description? {
            resources.descriptions.find(ticket.sql, for: host.access, catalogVersion: version)
        }
        // Only the columns of a result must be current; the types of parameters are hints.
        let hasResult = statement.change == .query || statement.change.returning != nil
        let isCurrent = transaction.map { $0.hasSnapshot && !$0.hasOlderCatalog } ?? false
        if !hasResult || isCurrent, let known = known(database.catalogVersion) {
            return known
        }
        try await host.linearize()
        if let transaction, transaction.hasOlderCatalog {
            return try await describe(ticket, in: StatementScope(host, in: transaction))
        }
        let version = database.catalogVersion
        if let known = known(version) { return known }
        let found = try await describe(ticket, in: nil)
        // Without columns, a result depends on the parameters' values.
        if !hasResult || ticket.parameters == nil && !found.schema.fields.isEmpty {
            resources.descriptions.remember(
                found, of: ticket.sql, for: host.access, catalogVersion: version)
        }
        return found
    }

    private func describe(_ ticket: SQLTicket, in scope: StatementScope?) async throws
        -> Description
    {
        let statement: ParsedStatement = try resolve(
            ticket.sql, by: olderResolver(of: scope) ?? resolver, catalogVersion: nil,
            isDescribed: true)
        return try await bound(to: statement.names).describe(
            statement, parameters: ticket.parameters, in: scope)
    }

    private func describe(
        _ statement: ParsedStatement, parameters values: ArrowRecordBatch?,
        in scope: StatementScope?
    ) async throws -> Description {
        let change: SQLChange = statement.change
        guard change != .query else {
            return try await describe(
                SQLRequest(sql: statement.text, parameters: values), in: scope)
        }
        let parameterSchema = try await parameters(of: change, in: scope) ?? ArrowSchema([])
        guard let returning = change.returning else { return (ArrowSchema([]), parameterSchema) }
        // The table's own columns, as they would be written.
        let table = try table(returning.table)
        let name = returning.alias ?? table.name.sqlName
        var source: String = "\(table.name.sqlName) AS \(name)"
        if case .edit(let edit) = change, edit.hasMergeAction(in: table) {
            source += ", (SELECT '' AS merge_action)"
        }
        let request = try SQLRequest(sql: "SELECT \(returning.list) FROM \(source)")
        return (try await describe(request, in: scope).schema, parameterSchema)
    }

    private func describe(_ request: SQLRequest, in scope: StatementScope?) async throws
        -> Description
    {
        // With the values of parameters, DuckDB may have to start the statement to learn its types.
        let mayScan = scope != nil || request.parameters != nil
        return try await describe(request, from: mayScan ? StatementSource(scope) : .definitions)
    }

    /// The only scan of a query that only filters and projects one table; nil for any other statement.
    func rowwiseScan(of request: SQLRequest) async throws -> SQLRowwiseScan? {
        try await callEngine(request, from: .definitions) { client, body in
            try await client.doAction(FlightAction(type: SQLRequest.rowwiseScanAction, body: body))
        }.first?.body.decoded(SQLRowwiseScan.self)
    }

    func describe(_ request: SQLRequest, from source: StatementSource) async throws -> Description {
        let results = try await callEngine(request, from: source) { client, body in
            try await client.doAction(FlightAction(type: SQLRequest.describeAction, body: body))
        }
        let description = try (results.first?.body ?? ByteBuffer()).decoded(SQLDescription.self)
        return (
            schema: names.respelled(
                try ArrowIPC.decodeEncapsulatedSchema(
                    ArrowBuffer(ByteBuffer(bytes: description.schema)))),
            parameterSchema: try ArrowIPC.decodeEncapsulatedSchema(
                ArrowBuffer(ByteBuffer(bytes: description.parameterSchema)))
        )
    }

    /// What the parameters of a change are, as far as DuckDB knows; nil if it can't have any.
    private func parameters(of change: SQLChange, in scope: StatementScope?) async throws
        -> ArrowSchema?
    {
        let search: SQLRowSearch
        switch change {
        case .insert(let insert):
            search = try SQLRowSearch(insert, of: scope?.table(insert.table) ?? table(insert.table))
        case .update(let rows), .delete(let rows):
            search = try SQLRowSearch(rows, of: scope?.table(rows.table) ?? table(rows.table))
        case .edit(let edit):
            search = try SQLEditSearch(edit, of: scope?.table(edit.table) ?? table(edit.table))
                .search(rowCountMax: nil)
        default: return nil
        }
        do {
            return try await describe(
                SQLRequest(sql: search.text, change: search.change), in: scope
            )
            .parameterSchema
        } catch let error as FlightError {
            throw error.about(change)
        }
    }

    // MARK: Transactions

    /// Ends a transaction, and returns how many rows it has written. It has ended also if it can't be committed.
    func end(_ name: String, commits: Bool, _ context: FlightCallContext) async throws -> Int64 {
        try transactions.checkUser(of: name, context)
        let transaction = transactions.end(name)
        // A transaction that isn't open has been rolled back, which is what the client wants.
        guard commits else { return 0 }
        guard let transaction else { throw SQLTransactions.notOpen }
        return try await commit(transaction, context)
    }

    /// Commits what a transaction has changed so far, as DDL does. If that fails, the transaction has ended, so that its later
    /// statements aren't committed without the earlier ones.
    func commitImplicitly(_ transaction: SQLTransaction?, _ context: FlightCallContext) async throws
    {
        guard let transaction else { return }
        do { _ = try await commit(transaction, context) } catch {
            transactions.end(transaction.name)
            throw error
        }
    }

    private func commit(_ transaction: SQLTransaction, _ context: FlightCallContext) async throws
        -> Int64
    {
        guard let commit = try await transaction.takeCommit() else { return 0 }
        try StatementAccess(host).check(commit)
        return try await showingOwnNames {
            try await host.commit(commit, reservation: nil, context)
        }
    }
}

extension FlightError {
    /// The error with the remedy for a statement in a transaction, whose snapshot can't move to other replicas.
    fileprivate var inTransaction: FlightError {
        guard reason == .shardUnavailable else { return self }
        var error = self
        error.message +=
            ". A transaction keeps reading from the same replicas, so roll it back and begin another one"
        return error
    }

    /// DuckDB's error without its excerpt of the statement.
    fileprivate var withoutExcerpt: FlightError {
        var error = self
        if let text = message.range(of: "\n\nLINE ") {
            error.message = String(message[..<text.lowerBound])
        }
        return error
    }

    /// What DuckDB says of the statement that finds a change's rows, without that statement's text.
    fileprivate func about(_ change: SQLChange) -> FlightError {
        var error: FlightError = withoutExcerpt
        error.message.replace(" in REPLACE list", with: "")
        for name in [SQLChange.target, "marble_rows", SQLNumberedRows.view] {
            error.message.replace(name, with: change.table ?? "")
        }
        return error
    }
}

extension FlightWriter<FlightData> {
    /// Sends a complete result, in messages that gRPC's libraries accept by default.
    func write(result rows: ArrowRecordBatch) async throws {
        try await write(FlightData(schema: rows.schema), isFollowed: true)
        for part in rows.parts(byteCountMax: 2 << 20) { try await write(FlightData(batch: part)) }
    }
}

extension ArrowSchema {
    /// The schema as DuckDB gives it: all columns may hold nulls.
    fileprivate var withoutGuarantees: ArrowSchema {
        ArrowSchema(fields.map { ArrowField($0.name, $0.type) })
    }
}
