internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOCore

/// Answers a client's messages. A request is a simple query, or the extended messages up to a `Sync`.
final class MessageLoop: @unchecked Sendable {
    // Sendable: its tasks run one after the other.

    private let client: ClientState
    private let block: TransactionBlock
    private let connection: ClientConnection
    /// A message that was read to learn whether a statement is its request's last.
    private var lookahead: FrontendMessage?
    /// Whether an error has voided the messages up to the next `Sync`.
    private var isSkipping: Bool = false
    /// Whether the client may have all its answers, so that a cancel request means none of the following statements.
    private var isIdle: Bool = true
    private var isEnded: Bool = false
    private var lookups: LookupRecorder = LookupRecorder()

    /// Serves a client from its login until its connection ends.
    static func serve(_ connection: ClientConnection, _ services: WireServices) async {
        do {
            let client = try await ClientState(connection, services)
            defer { client.caller.endSession() }
            connection.backend.attach(client.caller)
            services.activity.add(connection.backend)
            defer { services.activity.remove(connection.backend) }
            try await client.settings.start(in: client.session)
            if let notice = connection.login.notice { client.notify(notice, as: .notice) }
            await MessageLoop(client).run()
        } catch { connection.output.write(WireError(error), as: .fatal) }
    }

    private init(_ client: ClientState) {
        (self.client, block, connection) = (client, TransactionBlock(client), client.connection)
    }

    private var binder: StatementBinder { StatementBinder(client: client, block: block) }

    private func run() async {
        connection.onInterrupt { [interruptions = client.interruptions] in interruptions.cancel() }
        writeReady()
        while !isEnded, !Task.isCancelled {
            // An interruption cancels this child task, and another one continues.
            await withDiscardingTaskGroup { $0.addTask { await self.serve() } }
        }
        client.portals.removeAll { _ in true }
        client.memory.release()
        await block.close()
    }

    private func serve() async {
        while !isEnded, !Task.isCancelled {
            do {
                guard let message = try await next() else { return isEnded = true }
                await answer(message)
                client.memory.release(keeping: lookahead == nil ? nil : \.message)
                // A task keeps the memory of its deepest call, so an idle connection waits in a new one.
                if isIdle, !isEnded, lookahead == nil, await connection.pauses() { return }
            } catch { end(with: WireError(error)) }
        }
    }

    private func next() async throws -> FrontendMessage? {
        if let message = lookahead.take() { return message }
        guard isIdle, block.state.status != .idle,
            let timeout = client.settings.idleInTransactionTimeout
        else { return try await connection.next() }
        let timer = Interruptions()
        do {
            return try await timer.limit(to: timeout) {
                try await timer.reading { try await connection.next() }
            }
        } catch {
            throw WireError(
                .idleInTransactionTimeout,
                "terminating connection due to idle-in-transaction timeout")
        }
    }

    private func answer(_ message: FrontendMessage) async {
        if case .sync = message { isSkipping = false }
        guard !isSkipping else { return }
        // As in PostgreSQL, answers wait for a `Sync`, a `Flush` or an error. psycopg takes an earlier one for that of a later query.
        connection.holdsOutput = true
        defer { connection.holdsOutput = !isIdle && !isSkipping }
        if exchange(&isIdle, with: false) { client.interruptions.reset() }
        let endsRequest =
            switch message {
            case .query, .sync, .invalid(_, isExtended: false): true
            default: false
            }
        lookups.note(message)
        do {
            switch message {
            case .query(let sql) where BlockingExecutor.isNeeded(toParse: sql),
                .parse(_, let sql, _) where BlockingExecutor.isNeeded(toParse: sql):
                try await BlockingExecutor.run { try await perform(message) }
            default: try await perform(message)
            }
        } catch {
            lookups = LookupRecorder()
            let error = await block.fail(with: WireError(error))
            if error.state.endsConnection { return end(with: error) }
            connection.output.write(error, as: .error)
            isSkipping = !endsRequest
        }
        guard endsRequest else { return }
        writeReady()
        if block.state.status == .idle, let known = lookups.known { connection.offer(known) }
    }

    private func perform(_ message: FrontendMessage) async throws {
        switch message {
        case .query(let sql): try await query(sql)
        case .parse(let name, let sql, let types):
            if name.isEmpty { client.statements.remove(name) }
            try await asStatement(sql) {
                try await binder.prepare(sql, as: name, declaredTypes: types)
            }
            connection.output.writeMessage("1")
        case .bind(let bind):
            let statement = try client.statements.find(bind.statement)
            let portal = try await asStatement(statement.text) {
                try await binder.bind(statement, to: bind.parameters, formats: bind.resultFormats)
            }
            try client.add(portal, as: bind.portal)
            connection.output.writeMessage("2")
        case .describe(.statement(let name)): try await describe(client.statements.find(name))
        case .describe(.portal(let name)): describe(try client.portals.find(name).encoder)
        case .execute(let name, let rowCountMax):
            let portal = try client.portals.find(name)
            if portal.byteCount > StatementMemory.freeByteCount {
                try client.memory.holdNow(
                    portal.memoryByteCount + portal.statement.memoryByteCount, for: \.covered)
            }
            let completion = try await execute(
                portal, rowCountMax: rowCountMax, isLast: isLast(portal))
            if block.hasSavedSettings { portal.lookup = nil }
            lookups.noteExecution(of: portal, by: client)
            completion.write(to: &connection.output)
        case .close(let target):
            switch target {
            case .statement(let name): client.statements.remove(name)
            case .portal(let name): client.portals.remove(name)
            }
            connection.output.writeMessage("3")
        case .flush:
            becomeIdle()
            try await connection.flush()
        case .sync:
            if block.state.status == .idle, block.state.isStarted {
                try await client.authenticate()
            }
            try await block.endRequest()
        // They are the rest of a COPY that has failed.
        case .copyData, .copyDone, .copyFail, .copyRefused: isIdle = true
        case .invalid(let error, _): throw error
        }
    }

    private func query(_ sql: String) async throws {
        client.statements.remove("")
        client.portals.remove("")
        let isFree = StatementMemory.isFree(sql)
        if !isFree, case let byteCount = SQLScript.byteCount(toSplit: sql),
            byteCount > StatementMemory.freeByteCount
        {
            try await asStatement(sql) {
                try await client.waitForMemory { try await $0.hold(byteCount, for: \.message) }
            }
        }
        let parts = SQLScript.parts(of: sql)
        for (position, part) in (parts.isEmpty ? [""] : parts).enumerated() {
            let isLast = position + 1 >= parts.count
            if !isFree { client.memory.release(keeping: \.message) }
            if !StatementMemory.isFree(part) {
                try await asStatement(part) {
                    try await client.waitForMemory { try await $0.hold(text: part) }
                }
            }
            let portal = Portal(try WireStatement(SQLText(part), of: client))
            let completion = try await execute(portal, rowCountMax: nil, isLast: isLast)
            // A client must not see the last statement complete if the commit fails.
            if isLast { try await block.endRequest() }
            completion.write(to: &connection.output)
        }
    }

    /// Whether only messages without an effect precede the next `Sync`, where that matters.
    private func isLast(_ portal: Portal) async throws -> Bool {
        if connection.isSyncNext { return true }
        guard block.state.status == .idle, !block.state.isStarted, case .sql = portal.statement.kind
        else { return false }
        // A client can't expect an answer before it has sent another message.
        lookahead = try await connection.next()
        return switch lookahead {
        case .sync: true
        case .flush, .close: connection.isSyncNext
        default: false
        }
    }

    private func execute(_ portal: Portal, rowCountMax: Int?, isLast: Bool) async throws
        -> Completion
    {
        let start = ContinuousClock.now
        defer {
            if !portal.waitsForChanges {
                client.services.logIfSlow(portal.statement.text, client.caller, .now - start)
            }
        }
        return try await asStatement(
            portal.statement.text, as: isSubscription(portal) ? .subscription : .statement
        ) {
            try await PortalRun(client: client, block: block, portal: portal, isLast: isLast)
                .perform(rowCountMax: rowCountMax)
        }
    }

    private func isSubscription(_ portal: Portal) -> Bool {
        guard case .session(.fetch(let cursor, _, _)) = portal.statement.kind else {
            return portal.waitsForChanges
        }
        return client.portals[cursor]?.waitsForChanges == true
    }

    /// Runs `body` with the client's current permissions, settings and timeout.
    private func asStatement<Result>(
        _ sql: String, as kind: Activity.Kind = .statement, _ body: () async throws -> Result
    ) async throws -> Result {
        try connection.backend.begin(sql, as: kind)
        try await client.authenticate()
        return try await client.interruptions.limit(to: client.settings.statementTimeout, body)
    }

    private func describe(_ statement: WireStatement) async throws {
        if statement.schema != nil { try block.state.checkNotFailed() }
        try await asStatement(statement.text) { try await binder.revalidate(statement) }
        guard let count = UInt16(exactly: statement.parameterTypes.count) else {
            throw WireError(
                .programLimitExceeded, "a statement is limited to \(UInt16.max) parameters")
        }
        connection.output.writeMessage("t") { body in
            body.writeInteger(count)
            for type in statement.parameterTypes { body.writeInteger(type) }
        }
        describe(try statement.encoder(formats: [], style: client.settings.style))
    }

    private func describe(_ encoder: RowEncoder?) {
        guard let encoder else { return connection.output.writeMessage("n") }
        encoder.writeDescription(to: &connection.output)
    }

    private func writeReady() {
        block.noteReady()
        if client.settings.hasUnreported { client.settings.writeChanges(to: &connection.output) }
        connection.output.writeMessage("Z") {
            $0.writeInteger(UInt8(ascii: block.state.status.rawValue))
        }
        becomeIdle()
    }

    private func becomeIdle() {
        isIdle = true
        let state: Activity.State =
            switch block.state.status {
            case .idle: block.state.isStarted ? .inTransaction : .idle
            case .inBlock: .inTransaction
            case .failed: .aborted
            }
        let unnamedCount = client.portals[""]?.isRunning == true ? 1 : 0
        connection.backend.pause(in: state, cursorCount: client.portals.named.count + unnamedCount)
    }

    private func end(with error: WireError) {
        connection.output.write(error, as: .fatal)
        isEnded = true
    }
}
