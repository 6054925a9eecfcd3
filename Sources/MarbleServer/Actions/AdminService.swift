internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOCore

/// Runs a node's actions, here or on the leader, and records them in the audit log.
final class AdminService: Sendable {
    private let router: LeaderRouter
    private let writes: WriteService
    private let callLog: CallLog
    private let backups: BackupMonitor
    private let tables: TableActions
    private let pins: PinActions
    private let members: MemberActions
    private let balance: BalanceActions
    private let shardMap: ShardMapAction
    private let settings: SettingsActions
    private let diagnostics: DiagnosticActions

    init(
        writes: WriteService, diagnostics: DiagnosticActions, backups: BackupMonitor,
        callLog: CallLog
    ) {
        router = writes.router
        self.writes = writes
        self.callLog = callLog
        self.backups = backups
        tables = TableActions(database: writes.database, barrier: writes.barrier, writes: writes)
        pins = PinActions(
            database: writes.database, writes: writes, owners: PinOwners(writes.database))
        members = MemberActions(router: router)
        balance = BalanceActions(router: router, observations: diagnostics.observations)
        shardMap = ShardMapAction(
            database: writes.database, barrier: writes.barrier, router: router)
        settings = SettingsActions(router: router, live: diagnostics.settings)
        self.diagnostics = diagnostics
    }

    /// Runs a client's action.
    func perform(
        _ action: FlightAction, _ context: FlightCallContext
    ) async throws -> [FlightResult] {
        let kind = try ServerAction(type: action.type)
        let access: CallAccess = writes.access(of: context.identity)
        try await access.check(kind, action.body)
        let action: FlightAction = try await access.filteringTypeDependencies(of: action, kind)
        guard kind.needsLeader || router.isWitness && kind.needsTables else {
            return try await callLog.auditing(kind, action.body, context) {
                [try await perform(kind, action.body, context)]
            }
        }
        return try await performOnLeader(kind, action, context)
    }

    /// Carries the action out here if this node leads, else passes it on to the leader.
    func performOnLeader(
        _ kind: ServerAction, _ action: FlightAction, _ context: FlightCallContext
    ) async throws -> [FlightResult] {
        let access = TableAccess(context.identity, writes.database)
        let action: FlightAction = try pins.owners.attributing(action, kind, to: access)
        let isForwarded = context.metadata.first(Forwarding.header) != nil
        // The node that the client has asked knows who it is, and has it in its log.
        if isForwarded, context.identity?.role ?? .peer == .peer {
            return try await performOnLeader(kind, action, context, isForwarded: true)
        }
        return try await callLog.auditing(kind, action.body, context) {
            try await performOnLeader(kind, action, context, isForwarded: isForwarded)
        }
    }

    private func performOnLeader(
        _ kind: ServerAction, _ action: FlightAction, _ context: FlightCallContext,
        isForwarded: Bool
    ) async throws -> [FlightResult] {
        var deadline = router.leaderDeadline
        while true {
            let place: LeaderPlace
            do {
                place = try await router.findLeader(until: deadline, isForwarded: isForwarded)
            } catch {
                if isForwarded { context.addResponseTrailer(Forwarding.refusedTrailer, "1") }
                throw error
            }
            switch place {
            case .here:
                do {
                    return [try await perform(kind, action.body, context)]
                } catch let error as RaftError where error.isLeaderChange {
                    // Nothing happened: whoever leads now can be asked.
                }
            case .there(let client, let endpoint):
                if kind == .createTable { try tables.checkForwardedCreation(action.body) }
                if let results = try await router.forward(kind, action, to: client, endpoint) {
                    return results
                }
            }
            // The time that a drain took doesn't count as waiting for a leader.
            if kind.drainsNode, ContinuousClock.now > deadline { deadline = router.leaderDeadline }
            // The leader may have just died: wait for another one.
            try await router.pauseForLeader(until: deadline)
        }
    }

    private func perform(_ kind: ServerAction, _ body: ByteBuffer, _ context: FlightCallContext)
        async throws -> FlightResult
    {
        let access = TableAccess(context.identity, writes.database)
        let reader = try JSONObjectReader(text: body, subject: "the body of \(kind.rawValue)")
        let text: ByteBuffer =
            switch kind {
            case .tables: try await tables.listTables(reader, for: access)
            case .createTable: try await tables.createTable(reader)
            case .dropTable: try await tables.dropTable(reader)
            case .truncateTable: try await tables.truncateTable(reader)
            case .alterTable: try await tables.alterTable(reader)
            case .writeTables: try await tables.writeTables(reader)
            case .status: try await diagnostics.status(reader)
            case .health: try await diagnostics.health(reader)
            case .metrics: try await diagnostics.metrics(reader, for: access)
            case .setLogLevel: try diagnostics.setLogLevel(reader)
            case .settings: try settings.settings(reader)
            case .changeSetting: try settings.changeSetting(reader)
            case .reloadSettings: try await settings.reloadSettings(reader)
            case .transferLeadership: try await members.transferLeadership(reader)
            case .members: try await members.members(reader)
            case .addMember: try await members.addMember(reader)
            case .promoteMember: try await members.promoteMember(reader)
            case .removeMember: try await members.removeMember(reader)
            case .replaceMember: try await members.replaceMember(reader)
            case .balance: try await balance.balance(reader)
            case .pauseBalance: try await balance.setPaused(true, reader)
            case .resumeBalance: try await balance.setPaused(false, reader)
            case .recoverShards: try await balance.recoverShards(reader)
            case .shardMap: try await shardMap.shardMap(reader)
            case .pin: try await pins.pin(reader, purpose: .client)
            case .unpin: try await pins.unpin(reader, purpose: .client)
            case .pinBackup: try await pins.pin(reader, purpose: .backup)
            case .unpinBackup: try await pins.unpin(reader, purpose: .backup)
            case .recordBackup: try await backups.recordBackup(reader)
            case .retainLog:
                try await backups.retainLog(
                    reader, of: router.raft(),
                    byteCountMax: settings.live.read { $0.archiveLogByteCountMax }
                )
            case .compact: try await tables.compact(reader)
            case .session: try await tables.session(reader, of: access)
            case .cancelStatement: try diagnostics.cancelStatement(reader)
            }
        return FlightResult(body: text)
    }

}
