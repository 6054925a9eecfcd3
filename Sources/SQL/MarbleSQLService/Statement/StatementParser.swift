internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Resolves the names in a caller's statements, and reads what they do.
struct StatementParser: Sendable {
    let sql: SQLService
    /// The name of the transaction that the statements belong to.
    let transaction: String?

    private var host: any SQLHost { sql.host }
    private var database: Database { host.database }

    /// What a statement does. This node may not have applied the newest change of its table yet, so a refusal is checked again.
    func statement(_ text: String) async throws -> ParsedStatement {
        if sql.hasLostSession {
            let parsed = try? parse(text)
            let change = parsed?.change
            if change?.controlsTransaction != true {
                let isQualified: Bool =
                    (change == .query || change?.changesRows == true)
                    && parsed?.isQualified == true
                try host.caller?.checkSession(
                    isSettingUp: change?.setsUpSession == true, isQualified: isQualified)
            }
        }
        return try await sql.showingOwnNames { try await parseCurrent(text) }
    }

    private func parseCurrent(_ text: String) async throws -> ParsedStatement {
        do throws(FlightError) { return try parse(text) } catch {
            guard error.reason != .syntaxError, error.code != .unimplemented else {
                throw error
            }
            try await host.linearizeInterruptibly()
            return try parse(text)
        }
    }

    /// What a statement does with the tables that this node knows. Throws `notFound` if it changes rows of another one.
    func parse(_ text: String) throws(FlightError) -> ParsedStatement {
        let version: Int = database.catalog.version
        let cache: StatementCache<ParsedStatement> = sql.resources.statements
        if let known = cache.find(text, for: host.access, catalogVersion: version) { return known }
        let statement: ParsedStatement = try resolve(text, in: nil, catalogVersion: version)
        // A query keeps no tokens.
        let factor =
            statement.change == .query && statement.explained == nil
            ? 4 : StatementMemory.shortTextFactor
        let byteCount =
            factor * (statement.change.changesRows ? text : statement.text).utf8.count
            + statement.names.viewByteCount + 64
            * statement.names.tables.count
        cache.remember(
            statement, byteCount: byteCount, of: text, for: host.access, catalogVersion: version)
        return statement
    }

    /// A statement with the names that its scope sees. It may have been parsed before this node had caught up.
    func current(_ statement: ParsedStatement, _ ticket: SQLTicket, in scope: StatementScope?)
        throws(FlightError) -> ParsedStatement
    {
        if let snapshot = olderSnapshot(of: scope) {
            return try resolve(ticket.sql, in: snapshot, catalogVersion: nil)
        }
        return statement.catalogVersion == database.catalog.version
            ? statement : try parse(ticket.sql)
    }

    /// The snapshot of a transaction if it may have other names than the catalog; nil for any other scope.
    private func olderSnapshot(of scope: StatementScope?) -> DatabaseState? {
        guard let snapshot = scope?.olderSnapshot,
            sql.session != nil || !snapshot.objects.isEmpty || !database.catalog.objects.isEmpty
        else { return nil }
        return snapshot
    }

    /// Throws a conflict for a table that has been dropped or renamed since the transaction's snapshot.
    private func checkExists(_ name: String) throws(FlightError) {
        do { _ = try sql.table(name) } catch {
            guard error.code == .notFound, let transaction,
                let snapshot = try? sql.resources.transactions.find(transaction).snapshot,
                (try? snapshot.outline(of: name)) != nil
            else { throw error }
            throw ReadSet(index: snapshot.index).conflict(in: name).status
        }
    }

    /// - Parameter snapshot: nil for the catalog as it is now.
    private func resolve(
        _ written: String, in snapshot: DatabaseState?, catalogVersion: Int?
    ) throws(FlightError) -> ParsedStatement {
        let resolver = NameResolver(host, snapshot: snapshot)
        let path = resolver.path
        // The tokens of the written text are released before the tree is built.
        let (explanation, text) = try parsing { () throws(SQLError) in
            let whole = SQLText(written)
            let explanation = try SQLExplanation(whole)
            return (explanation, try SQLResolvedText(explanation?.statement ?? whole, path: path))
        }
        let change = try parsing { () throws(SQLError) in try StatementTree(text, path: path) }
        if case .rows(.edit(let edit)) = change, !edit.isMerge { try checkExists(edit.table) }
        var names: StatementNames = try resolver.names(of: text)
        names.typeOwner = change.definedTable
        if change == .query || change.changesRows { names.written = written }
        if case .rows(.insert) = change { names.isInsert = true }
        let statement = ParsedStatement(
            text, change: change, names: names, catalogVersion: catalogVersion)
        return try explanation?.explaining(statement, sql) ?? statement
    }
}
