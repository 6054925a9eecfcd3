internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Runs a statement that changes rows or the catalog: checks the caller's role, and repeats it until it has taken effect.
struct ChangeRun: Sendable {
    let sql: SQLService

    private var host: any SQLHost { sql.host }

    func perform(_ statement: ParsedStatement, _ ticket: SQLTicket) async throws -> SQLChangeResult
    {
        let opensSession: Bool =
            sql.hasLostSession ? statement.change.setsUpSession : statement.change.createsTemporary
        guard sql.session != nil || !opensSession else {
            let sql: SQLService = try self.sql.withSession()
            return try await ChangeRun(sql: sql).perform(
                sql.parser(in: ticket.transaction).parse(ticket.sql), ticket)
        }
        return try await sql.showingOwnNames { try await change(by: statement, ticket) }
    }

    /// A change with the names that a scope sees, and the service that runs it. Its target may now be another table.
    private func rebind(
        _ first: ParsedStatement, _ ticket: SQLTicket, in scope: StatementScope?
    ) throws -> (sql: SQLService, statement: ParsedStatement) {
        try ticket.assumed.check(in: scope, of: sql)
        let statement: ParsedStatement = try sql.parser(in: ticket.transaction).current(
            first, ticket, in: scope)
        if !host.access.isUnrestricted || statement.change.table != first.change.table {
            try StatementAccess(host).check(statement.change)
        }
        return (try sql.bound(to: statement.names), statement)
    }

    private func change(
        by statement: ParsedStatement, _ ticket: SQLTicket
    ) async throws -> SQLChangeResult {
        let change: StatementTree = statement.change
        try await sql.authorize {
            try $0.check(
                sql.parser(in: ticket.transaction).current(statement, ticket, in: nil).change)
        }
        let transaction = try ticket.transaction.map(sql.transaction)
        if change.effect.writes { try transaction?.checkWritable() }
        if change.rebuildsViews, let relation = change.table {
            try await host.closeWindows(
                dependingOn: relation, endsJournal: change.kind == .createMaterializedView)
        }
        do {
            switch change {
            case .query, .session, .configuration, .copy, .subscribe, .empty:
                preconditionFailure("the statement is no change")
            case .setting(let setting):
                try await host.linearizeInterruptibly()
                try ticket.parameters.requireNone()
                try await SettingRun(sql: sql).perform(setting)
                return SQLChangeResult(rowCount: 0)
            case .object, .type, .create, .drop, .alter, .index:
                try await host.linearizeInterruptibly()
                let (sql, statement) = try rebind(statement, ticket, in: nil)
                let warnings = LocalTimeWarnings(before: statement.change, sql)
                let rollups = ClockRollupWarnings(before: statement.change, sql)
                let rowCount: Int64 = try await DefinitionRun(sql: sql, transaction: transaction)
                    .perform(TemporaryDefinition(statement.change, sql)) { service in
                        try await TableChangeRun(
                            sql: service, parameters: ticket.parameters, transaction: transaction
                        ).perform(statement.change)
                    }
                await warnings?.report()
                rollups.report()
                return SQLChangeResult(rowCount: rowCount)
            case .rows, .truncate:
                if !statement.names.tables.isEmpty || !statement.names.views.isEmpty {
                    try await ViewWait(sql)?.wait(for: statement, ticket)
                }
                // Outside a transaction, a truncation is audited as a change of the catalog.
                guard transaction != nil, case .truncate(let table, isDelete: false) = change else {
                    return try await changeRows(by: statement, ticket)
                }
                let rowCount: Int64? = try await host.auditingTruncation(of: table) {
                    try await changeRows(by: statement, ticket).rowCount
                }
                return SQLChangeResult(rowCount: rowCount)
            }
        } catch let error as FlightError {
            throw transaction == nil ? error.about(change) : error.about(change).inTransaction
        }
    }

    private func changeRows(by statement: ParsedStatement, _ ticket: SQLTicket) async throws
        -> SQLChangeResult
    {
        try await write(in: ticket.transaction) { scope in
            let (sql, statement) = try rebind(statement, ticket, in: scope)
            var result = try await ChangeRun(sql: sql).attempt(
                statement.change, ticket.parameters, in: scope)
            guard !sql.hasExactResults else { return result }
            result.rows = try result.rows.map(SQLResultForm.returned)
            if let rows = result.rows, let zone = sql.session?.timeZone {
                result.rows = try SQLTimeZone.applying(zone, to: rows)
            }
            return result
        }
    }

    /// Plans and runs a change of rows for the table as a scope sees it.
    private func attempt(
        _ change: StatementTree, _ parameters: ArrowRecordBatch?, in scope: StatementScope
    ) async throws -> SQLChangeResult {
        let table = try scope.table(change.table ?? "")
        try withStatus { () throws(DatabaseError) in
            try host.database.catalog.views.checkWritable(table.name)
        }
        let rows: RowChange
        switch change {
        case .rows(let written): rows = written
        case .truncate where !scope.isInTransaction:
            return SQLChangeResult(rowCount: try await host.apply(.truncate(table: table.name)))
        case .truncate where table.primaryKey.isEmpty:
            return SQLChangeResult(rowCount: Int64(try await scope.empty(table)))
        case .truncate: rows = .edit(SQLEdit(table: table.name, [.delete]))
        default: throw FlightError(.internal, "the statement changes no rows")
        }
        let plan = try RowChangePlan(rows, of: table)
        if host.timeZone != nil { try plan.checkZonedReads() }
        return try await RowChangeRun(sql: sql, plan: plan, parameters: parameters, scope: scope)
            .perform()
    }

    /// Runs an attempt to change rows until its writes are committed, or are part of the transaction.
    func write(
        in transaction: String?, isIngestion: Bool = false,
        _ attempt: (StatementScope) async throws -> SQLChangeResult
    ) async throws -> SQLChangeResult {
        guard let transaction else {
            let (result, rowCount) = try await host.autocommit(isOnlyStep: true) {
                scope in
                let result = try await attempt(scope)
                return (result, try await scope.commit())
            }
            return SQLChangeResult(rowCount: result.rowCount ?? rowCount, rows: result.rows)
        }
        while true {
            let scope = try await sql.scope(in: transaction)
            do {
                let result = try await attempt(scope)
                if try scope.install(hasRowsOfStatement: !isIngestion && result.rowCount != 0) {
                    return result
                }
            } catch { throw await scope.diagnose(error) }
        }
    }
}
