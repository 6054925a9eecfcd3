internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Runs a node's actions, here or on the leader, and records them in the audit log.
struct AdminService: Sendable {
    let engine: Engine
    let router: LeaderRouter
    let diagnostics: DiagnosticActions
    let backups: BackupMonitor
    let callLog: CallLog
    let widener: TableWidener
    private let removals: NIOLockedValueBox<RemovalLog> = NIOLockedValueBox(RemovalLog())

    private var tables: TableActions { TableActions(engine: engine) }

    /// Runs `write_tables` on this node if it belongs to a transaction; nil otherwise.
    private func writeInTransaction(
        _ body: ActionBody, of session: SQLSession, _ context: FlightCallContext
    ) async throws -> FlightResult? {
        // Reading a member removes it, and the request needs it too.
        var preview: JSONObjectReader = try body.members()
        guard let name = try preview.string("transaction") else { return nil }
        var reader: JSONObjectReader = try body.takeMembers()
        let request: WriteTablesRequest = try WriteTablesRequest(
            &reader, memory: context.requestMemory)
        let rowCount: Int64 = try await TransactionWrites(session).add(
            request.writes, request.extras, to: name)
        return FlightResult(body: JSONWriter.object { $0.member("rows", rowCount) })
    }

    /// Runs a client's action.
    func perform(
        _ action: FlightAction, of session: SQLSession, _ context: FlightCallContext
    ) async throws -> [FlightResult] {
        let kind = try ServerAction(type: action.type)
        let access: CallAccess = CallAccess(context.identity, router: router)
        let given: ActionBody = ActionBody(action.body, of: kind)
        try await access.check(kind, given)
        if kind == .writeTables,
            let result = try await writeInTransaction(given, of: session, context)
        {
            return [result]
        }
        let permitted: FlightAction = try await access.filteringSchema(of: action, kind)
        // A forwarded creation has its marks already, or comes from SQL.
        let action: FlightAction =
            kind == .createTable && !context.isForwarded
            ? TableActions.markingCounters(in: permitted) : permitted
        // The steps above may have rewritten a definition, but no rows.
        let body: ActionBody = kind == .writeTables ? given : ActionBody(action.body, of: kind)
        guard kind.needsLeader || router.isWitness && kind.needsTables else {
            return try await callLog.auditing(kind, action.body, by: context.origin) {
                [try await perform(kind, body, context)]
            }
        }
        // The node that the client has asked knows who it is, and has it in its log.
        if context.isForwarded, context.identity?.role ?? .peer == .peer {
            return try await performOnLeader(kind, action, body, context)
        }
        return try await callLog.auditing(kind, action.body, by: context.origin) {
            try await performOnLeader(kind, action, body, context)
        }
    }

    private func performOnLeader(
        _ kind: ServerAction, _ action: FlightAction, _ body: ActionBody,
        _ context: FlightCallContext
    ) async throws -> [FlightResult] {
        try await router.node.leader.perform(
            kind == .writeTables ? "the change" : kind.rawValue,
            remedy: kind.remedyForUnknownOutcome,
            isForwarded: context.isForwarded, isLengthy: kind.drainsNode
        ) { _ in
            [try await perform(kind, body, context)]
        } there: { leader in
            if kind == .createTable { try tables.checkForwardedCreation(action.body) }
            if kind == .holdChanges { try HoldAction(engine: engine).checkForwarded() }
            body.releaseMembers()
            return try await router.peers.forward(action, to: leader)
        }
    }

    private func perform(_ kind: ServerAction, _ body: ActionBody, _ context: FlightCallContext)
        async throws -> FlightResult
    {
        let access = TableAccess(context.identity, engine.node.database)
        let pins = PinActions(engine: engine, context: context)
        let members = MemberActions(router: router)
        let balance = BalanceActions(
            router: router, observations: diagnostics.observations, removals: removals)
        let settings = SettingsActions(router: router, live: diagnostics.settings)
        var reader = try body.takeMembers()
        let text: ByteBuffer =
            switch kind {
            case .tables: try await tables.listTables(&reader, for: access)
            case .createTable: try await tables.createTable(&reader)
            case .dropTable: try await tables.change(&reader, CatalogChange.drop)
            case .truncateTable: try await tables.change(&reader, CatalogChange.truncate)
            case .alterTable: try await tables.alterTable(&reader, memory: context.requestMemory)
            case .widenColumns: try await widener.perform(&reader)
            case .writeTables: try await tables.writeTables(&reader, memory: context.requestMemory)
            case .positions: try await tables.positions(&reader, for: access)
            case .holdChanges: try await HoldAction(engine: engine).perform(&reader)
            case .materializedViews:
                try await ViewListAction(observations: diagnostics.observations)
                    .list(reader, for: access)
            case .sources:
                try await SourceListAction(observations: diagnostics.observations)
                    .list(reader, for: access)
            case .sinks:
                try await SinkListAction(observations: diagnostics.observations)
                    .list(reader, for: access)
            case .status: try await diagnostics.status(reader, for: access)
            case .health: try await diagnostics.health(reader, for: access)
            case .metrics: try await diagnostics.metrics(reader, for: access)
            case .setLogLevel: try diagnostics.setLogLevel(&reader)
            case .settings: try settings.settings(reader)
            case .changeSetting: try settings.changeSetting(&reader)
            case .reloadSettings: try await settings.reloadSettings(reader)
            case .transferLeadership: try await members.transferLeadership(&reader)
            case .members: try await members.members(reader)
            case .addMember: try await members.addMember(&reader)
            case .promoteMember: try await members.promoteMember(&reader)
            case .removeMember: try await members.removeMember(&reader)
            case .replaceMember: try await members.replaceMember(&reader)
            case .balance: try await balance.balance(reader)
            case .pauseBalance: try await balance.setPaused(true, reader)
            case .resumeBalance: try await balance.setPaused(false, reader)
            case .recoverShards: try await balance.recoverShards(&reader)
            case .shardMap: try await ShardMapAction(router: router).shardMap(&reader)
            case .pin: try await pins.pin(&reader, purpose: .client)
            case .unpin: try await pins.unpin(&reader, purpose: .client)
            case .pinBackup: try await pins.pin(&reader, purpose: .backup)
            case .unpinBackup: try await pins.unpin(&reader, purpose: .backup)
            case .recordBackup: try await backups.recordBackup(reader)
            case .resumeExpiry: try await ResumeExpiryAction(engine: engine).resume(reader)
            case .retainLog:
                try await backups.retainLog(
                    &reader, of: router.raft(),
                    byteCountMax: settings.live.read { $0.archiveLogByteCountMax }
                )
            case .compact: try await tables.change(&reader, CatalogChange.compact)
            case .discardLog:
                try await DiscardLogAction(
                    raft: router.raft(), database: engine.node.database,
                    leasedIndex: backups.leasedIndex
                )
                .discardLog(&reader)
            case .scrub: try ScrubActions(engine: engine).scrub(reader)
            case .startScrub: try ScrubActions(engine: engine).startScrub(reader)
            case .session: try await tables.session(&reader, of: access)
            case .cancelStatement: try diagnostics.cancelStatement(&reader)
            case .rollbackTransaction: try diagnostics.rollBackTransaction(&reader)
            }
        return FlightResult(body: text)
    }
}

extension FlightCallContext {
    /// Whether another node has passed the call on to this one.
    var isForwarded: Bool { metadata.first(Forwarding.header) != nil }
}
