internal import Foundation
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOCore

/// Checks a call against the caller's permissions, on the node that the client has called. Other nodes see only that node's
/// credentials.
///
/// The switches are exhaustive, so that a new kind of request must decide what a caller with grants may do.
struct CallAccess: Sendable {
    let tables: TableAccess
    private let router: LeaderRouter

    init(_ identity: FlightIdentity?, router: LeaderRouter) {
        tables = TableAccess(identity, router.node.database)
        self.router = router
    }

    /// Throws if the caller has grants and this node is a witness, which has no catalog to apply them to.
    func requireCatalog() async throws {
        guard !tables.isUnrestricted, router.isWitness else { return }
        throw await WitnessProxy(router: router).needsTables(
            "a caller that is limited to some schemas and tables")
    }

    func require(_ role: FlightRole, table: String, for what: String) async throws {
        try await requireCatalog()
        try await tables.check({ try tables.require(role, table: table, for: what) }) {
            try await router.node.barrier.linearize()
        }
    }

    // MARK: Tickets and descriptors

    func check(_ request: FlightRequest) async throws {
        try request.refuseStagingTable()
        // A hold has deleted rows, dropped columns and replaced tables, which the table's other readers can't see.
        if case .changes(let changes) = request, let sink = changes.options.sink {
            try await require(
                .writer, table: ChangeHold.grantName(of: sink), for: "the changes of a sink")
        }
        guard !tables.isUnrestricted else { return }
        switch request {
        case .scan(let scan): try await require(.reader, table: scan.table, for: "a read")
        case .changes(let changes):
            try await require(.reader, table: changes.table, for: "a change subscription")
        case .backup: try tables.requireClusterWide(.admin, for: "a backup")
        case .system(let system): try await check(system.flight)
        // The SQL service checks each name that it resolves.
        case .sql, .flightSQL: break
        }
    }

    private func check(_ flight: SystemFlight) async throws {
        guard flight.isReadable(with: tables) else {
            return try tables.requireClusterWide(
                .reader, for: "the system flight \(flight.rawValue)")
        }
        if flight.needsCatalog { try await requireCatalog() }
    }

    // MARK: Actions

    func check(_ kind: ServerAction, _ body: ActionBody) async throws {
        let (role, what): (FlightRole, String) = (kind.requiredRole, "the action \(kind.rawValue)")
        if kind == .dropTable || kind == .alterTable,
            !router.node.database.catalog.connectors.isEmpty,
            let request = try? JSONValue(parsing: body.bytes, subject: what),
            let name = request["table"]?.stringValue,
            tables.allows(.admin, table: name)
        {
            if kind == .dropTable { try ConnectorGuard(tables).checkDrop(of: [name]) }
            if request["rename_to"] != nil { try ConnectorGuard(tables).checkRename(of: name) }
        }
        guard !tables.isUnrestricted else { return try tables.requireClusterWide(role, for: what) }
        switch kind {
        // These name no table, or filter their results. `PinKeeper` protects the pins of other callers.
        case .status, .health, .members, .balance, .metrics, .pin, .unpin: break
        case .tables, .session, .positions, .materializedViews, .sources, .sinks:
            try await requireCatalog()
        case .shardMap:
            var reader: JSONObjectReader = try body.members()
            if let table = try reader.string("table") {
                try await require(role, table: table, for: what)
            }
        case .createTable, .dropTable, .truncateTable, .compact, .alterTable, .widenColumns:
            var reader: JSONObjectReader = try body.members()
            try await require(role, table: reader.requiredString("table"), for: what)
            if let name = try reader.string("rename_to") {
                try await require(.writer, table: name, for: what)
            }
        case .resumeExpiry: try tables.requireClusterWide(role, for: what)
        case .holdChanges:
            var reader = try body.members()
            let command = try HoldAction.request(&reader)
            try await require(role, table: ChangeHold.grantName(of: command.name), for: what)
            if case .create(_, let table) = command.step {
                try await require(.reader, table: table, for: what)
            }
        case .writeTables: try await checkWrites(body.members(), for: what)
        case .settings, .changeSetting, .reloadSettings, .setLogLevel, .cancelStatement,
            .transferLeadership, .addMember, .promoteMember, .removeMember, .replaceMember,
            .pauseBalance, .resumeBalance, .recoverShards, .pinBackup, .unpinBackup, .recordBackup,
            .retainLog, .scrub, .startScrub, .discardLog, .rollbackTransaction:
            try tables.requireClusterWide(role, for: what)
        }
    }

    /// The action without the dependencies on named types and counters that its caller may not create.
    func filteringSchema(of action: FlightAction, _ kind: ServerAction) async throws
        -> FlightAction
    {
        guard !tables.isUnrestricted, kind == .createTable || kind == .alterTable else {
            return action
        }
        let body = try JSONValue(parsing: action.body, subject: "the body of \(kind.rawValue)")
        guard let name = body["table"]?.stringValue, let text = body["schema"]?.stringValue,
            let schema = Data(base64Encoded: text).map({ ByteBuffer(bytes: $0) })
        else { return action }
        try checkSequences(in: schema, of: name)
        guard ArrowSchemaAccess(tables).filtered(schema) != nil else { return action }
        try await router.node.barrier.linearize()
        let table: TableDescription? =
            kind == .alterTable ? try? router.node.database.table(named: name) : nil
        guard let filtered = ArrowSchemaAccess(tables, redefining: table).filtered(schema) else {
            return action
        }
        let encoded: String = Data(filtered.readableBytesView).base64EncodedString()
        return FlightAction(type: action.type, body: body.object(setting: "schema", to: encoded))
    }

    func checkSequences(in schema: ByteBuffer, of table: String) throws(FlightError) {
        try ArrowSchemaAccess(tables).checkSequences(
            in: schema, of: try? router.node.database.table(named: table))
    }

    private func checkWrites(_ body: JSONObjectReader, for what: String) async throws {
        var reader: JSONObjectReader = body
        let extras: WriteExtras = try WriteExtras(&reader)
        for table in extras.truncated { try await require(.writer, table: table, for: what) }
        for position in extras.positions {
            try await require(
                .writer, table: position.name, for: "setting the position of that name")
        }
        for var member in try WriteTablesRequest.objects(
            "writes", of: &reader, isOptional: !extras.isEmpty)
        {
            try await require(.writer, table: member.requiredString("table"), for: what)
        }
        for table in try reader.strings("unchanged_tables") ?? [] {
            try await require(.reader, table: table, for: "\"unchanged_tables\"")
        }
    }
}
