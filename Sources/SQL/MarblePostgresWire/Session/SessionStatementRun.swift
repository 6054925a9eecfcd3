internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax

/// Runs a statement about a connection's transaction, cursors or prepared statements.
struct SessionStatementRun {
    private let run: PortalRun

    init(_ run: PortalRun) { self.run = run }

    private var client: ClientState { run.client }
    private var block: TransactionBlock { run.block }
    private var portal: Portal { run.portal }
    private var binder: StatementBinder { StatementBinder(client: client, block: block) }

    /// Returns nil if the portal has rows to fetch.
    func perform(_ statement: SessionStatement) async throws -> Completion? {
        switch statement {
        case .begin(let options, _): try block.begin(options)
        case .setTransaction(let options): try block.set(options, isLast: run.isLast)
        case .setDefaultMode(let options):
            block.saveSettings()
            client.settings.defaultMode = options.applied(to: client.settings.defaultMode)
        case .end(let commits, let chains):
            let hasCommitted = try await block.end(commits: commits, chains: chains)
            return .complete((hasCommitted ? StatementKind.commit : .rollback).traits.tag)
        case .savepoint(let change): try await block.perform(change)
        case .declare(let cursor): try await declare(cursor)
        case .fetch(let name, let direction, let isMove):
            return try await fetch(from: client.portals.find(name), direction, isMove: isMove)
        case .close(let name): try client.portals.close(name)
        case .prepare(let name, let types, let sql):
            try await binder.prepare(sql, as: name, declaredTypes: binder.types(named: types))
        case .execute(let name, let arguments):
            try await execute(client.statements.find(name), arguments)
            return nil
        case .deallocate(let name): try client.statements.close(name)
        case .discardAll:
            try discardTemporaryObjects()
            try client.portals.close(nil)
            try client.statements.close(nil)
            try await client.settings.run(.resetAll, in: client.renewSession())
        case .discardTemporary:
            guard let old = client.caller.session else { break }
            try discardTemporaryObjects()
            try client.renewSession().set(
                schemas: old.schemas, timeZone: old.timeZone, waitsForViews: old.waitsForViews)
        case .drop(let texts, _): try await drop(texts)
        case .alter(let head, let actions): try await alter(head, actions)
        case .truncate(let texts):
            _ = try block.join(isLast: false)
            for text in texts { try await perform(part: text) }
        case .ignored(_, let notice):
            if let notice { client.notify(WireError(.successful, notice), as: .notice) }
        }
        return .complete(portal.statement.tag)
    }

    private func perform(part: String) async throws {
        _ = try await run.with(Portal(WireStatement(SQLText(part), of: client))).perform(
            rowCountMax: nil)
    }

    private func drop(_ texts: [String]) async throws {
        let order = try await DropList(client.session).order(of: texts)
        try await perform(parts: order.map { texts[$0] })
    }

    private func alter(_ head: String, _ actions: [String]) async throws {
        try await client.interruptions.reading {
            try await AlterationList(client.session, in: block.transaction).check(head, actions)
        }
        try await perform(parts: actions, after: head + " ", separator: ", ")
    }

    /// Runs DDL whose parts can't be undone, so an error lists those that have succeeded.
    private func perform(parts: [String], after head: String = "", separator: String = "; ")
        async throws
    {
        for (count, part) in parts.enumerated() {
            do { try await perform(part: head + part) } catch  where count > 0 {
                block.noteEffectInRequest()
                let done = head + parts.prefix(count).joined(separator: separator)
                let cause = WireError(error)
                throw WireError(
                    cause.state, "\(cause.message)\nThis part has taken effect: \(done)")
            }
        }
    }

    private func declare(_ definition: SessionStatement.Cursor) async throws {
        if !definition.isHeld, run.isLast { try block.state.requireBlock(for: "DECLARE CURSOR") }
        guard let query = portal.statement.query else {
            preconditionFailure("A DECLARE has a query.")
        }
        let formats: [ValueFormat] = [definition.isBinary ? .binary : .text]
        let cursor = try await binder.bind(query, to: portal.parameters, formats: formats)
        cursor.isHeld = definition.isHeld
        try client.add(cursor, as: definition.name)
        _ = try await run.with(cursor).start(asCursor: true)
        try await client.interruptions.reading { try await run.with(cursor).describe() }
    }

    private func fetch(from cursor: Portal, _ direction: SessionStatement.Direction, isMove: Bool)
        async throws -> Completion?
    {
        if case .session = cursor.statement.kind {
            throw WireError(.wrongObjectType, "the portal has no query, so it isn't a cursor")
        }
        if !cursor.isStarted { _ = try await run.with(cursor).start(asCursor: true) }
        block.noteUse()
        try client.checkAccess(to: cursor)
        let rows = try CursorRows(cursor, direction, isMove: isMove)
        guard isMove else {
            (portal.rows, portal.statement.schema) = (rows, cursor.schema)
            return nil
        }
        var rowCount: Int64 = 0
        _ = try await client.interruptions.reading {
            try await rows.fetch(rowCountMax: nil) { rowCount += Int64($0.rowCount) }
        }
        return .complete(portal.statement.tag, rowCount: rowCount)
    }

    private func execute(_ statement: WireStatement, _ arguments: [String]) async throws {
        if case .session(.execute) = statement.kind {
            throw WireError(.featureNotSupported, "EXECUTE can't run another EXECUTE")
        }
        guard arguments.count == statement.parameterTypes.count else {
            throw WireError(
                .syntaxError,
                "wrong number of parameters for the prepared statement, which has \(statement.parameterTypes.count)"
            )
        }
        // The arguments belong to the statement's transaction, which may be read-only.
        if !arguments.isEmpty, case .sql = statement.kind { _ = try block.join(isLast: run.isLast) }
        portal.executed = try await binder.bind(
            statement, to: binder.values(of: arguments), formats: portal.formats)
    }

    private func discardTemporaryObjects() throws {
        guard block.state.status == .idle, block.transaction?.hasChanges != true else {
            throw WireError(
                .activeTransaction,
                "\(portal.statement.sqlKind.traits.name) cannot run inside a transaction block")
        }
        client.caller.endSession()
    }
}
