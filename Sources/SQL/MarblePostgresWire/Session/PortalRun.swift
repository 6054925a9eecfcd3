internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOCore

/// Runs a portal, and sends its rows.
struct PortalRun {
    let client: ClientState
    let block: TransactionBlock
    let portal: Portal
    /// Whether the request has no further statement.
    let isLast: Bool

    private var statement: WireStatement { portal.statement }

    func perform(rowCountMax: Int?) async throws -> Completion {
        if !statement.isValidAfterFailure { try block.state.checkNotFailed() }
        if portal.isStarted {
            block.noteUse()
            try client.checkAccess(to: portal)
        }
        if !portal.isStarted, let completion = try await start() { return completion }
        if let executed = portal.executed {
            return try await with(executed).perform(rowCountMax: rowCountMax)
        }
        guard let rowCount = portal.changedRowCount else {
            return try await client.interruptions.reading { try await send(rowCountMax) }
        }
        guard portal.schema != nil else {
            (portal.result, portal.changedRowCount) = (nil, nil)
            return .complete(statement.tag, rowCount: rowCount)
        }
        do { return try await send(rowCountMax) } catch  where block.transaction == nil {
            throw WireError(
                .dataException,
                "the statement was committed, but its result can't be sent: \(WireError(error).message)"
            )
        }
    }

    func with(_ other: Portal) -> PortalRun {
        PortalRun(client: client, block: block, portal: other, isLast: isLast)
    }

    // MARK: Starting

    /// Returns nil if the portal has rows to fetch.
    func start(asCursor: Bool = false) async throws -> Completion? {
        try client.checkRoom(toRun: portal)
        portal.isStarted = true
        switch statement.kind {
        case .sql:
            do { try await startInService(asCursor: asCursor) } catch {
                throw WireError(error, of: statement.sqlKind)
            }
        case .subscribe(let subscribe):
            let subscription = try await client.interruptions.reading {
                try await Subscription(subscribe, client.context(in: block.transaction?.name))
            }
            if statement.schema != nil { try statement.checkResult(subscription.schema) }
            (portal.rows, statement.schema) = (subscription, subscription.schema)
        case .setting(let setting) where !asCursor || !setting.schema.fields.isEmpty:
            if case .set(_, _, isLocal: true) = setting.syntax, isLast {
                block.warnUnlessInBlock(of: "SET LOCAL")
            }
            block.saveSettings()
            guard
                let rows = try await client.settings.run(
                    setting, parameters: portal.parameters, in: client.session)
            else { return .complete(statement.tag) }
            (portal.rows, statement.schema) = (StoredRows(rows), rows.schema)
        case .copy(let copy) where !asCursor:
            return .complete(statement.tag, rowCount: try await perform(copy))
        case .session(let own) where !asCursor:
            return try await SessionStatementRun(self).perform(own)
        case .empty:
            portal.isStarted = false
            return .empty
        case .setting, .copy, .session: throw Self.noQuery
        }
        return nil
    }

    private static let noQuery: WireError = WireError(
        .syntaxError, "a cursor requires a query or SUBSCRIBE")

    private func startInService(asCursor: Bool) async throws {
        let context = client.context(in: try block.join(isLast: isLast))
        var ticket =
            if let bound = portal.ticket { bound } else {
                try await context.translator.ticket(for: statement.text)
            }
        if statement.plan == nil { portal.ticket = ticket }
        ticket.transaction = context.transaction
        if statement.listsConnection { client.caller.show(CatalogPrelude(listing: client)) }
        // It may wait for memory.
        let prepared = try await client.interruptions.reading {
            try await context.session.prepare(ticket)
        }
        statement.sqlKind = prepared.kind
        guard prepared.isQuery || !asCursor else { throw Self.noQuery }
        let rows = context.portal(for: prepared)
        (portal.result, portal.style) = (rows, context.style)
        if context.transaction == nil, statement.plan != nil {
            portal.lookup = context.session.lookup(for: prepared)
        }
        if asCursor {
            // A cursor must not see later changes.
            _ = try await client.interruptions.reading {
                try await rows.fetch(rowCountMax: 0) { _ in }
            }
        }
        guard !prepared.isQuery else { return }
        let isPending = !prepared.changesRows && block.transaction?.committedTables.isEmpty == true
        _ = try await client.interruptions.changing(ticket, in: context.session) {
            try await rows.fetch(rowCountMax: 0) { _ in }
        }
        portal.changedRowCount = rows.outcome?.rowCount
        for notice in rows.outcome?.notices ?? [] {
            client.notify(WireError(.successful, notice), as: .notice)
        }
        if isPending, block.state.status == .inBlock,
            block.transaction?.committedTables.isEmpty == false
        {
            client.notify(
                WireError(
                    .warning,
                    "DDL isn't transactional, and has committed the transaction's earlier changes"))
        }
    }

    private func perform(_ copy: CopyStatement) async throws -> Int64 {
        let run = CopyRun(copy, client.context(in: try block.join(isLast: isLast)))
        guard case .intoTable = copy.transfer else {
            return try await client.interruptions.reading { try await run.perform() }
        }
        return try await client.interruptions.changing(
            SQLTicket(sql: statement.text), in: client.session
        ) { try await run.perform() }
    }

    // MARK: Sending

    private func send(_ rowCountMax: Int?) async throws -> Completion {
        let start = portal.position
        var isChecked = start > 0
        if statement.plan == nil, statement.schema != nil { try await describe() }
        let isComplete = try await portal.fetch(rowCountMax: rowCountMax) { rows in
            if !exchange(&isChecked, with: true) { try await describe() }
            try await portal.send(rows, to: client)
        }
        if !isChecked { try await describe() }
        guard isComplete else { return .suspended }
        return .complete(statement.tag, rowCount: Int64(portal.position - start))
    }

    /// Checks the result's columns, and describes those of a simple query.
    func describe() async throws {
        try await StatementBinder(client: client, block: block).checkResult(of: portal)
        guard portal.encoder == nil, var schema = portal.schema else { return }
        let formats = portal.formats ?? (portal.rows as? CursorRows)?.cursor.formats ?? []
        if statement.plan == nil, let sql = portal.ticket?.sql {
            schema = CatalogTypes.applied(to: schema, of: sql)
        }
        portal.encoder = try RowEncoder(schema, formats: formats, style: client.settings.style)
        if portal.formats == nil { portal.encoder?.writeDescription(to: &client.connection.output) }
    }
}
