internal import Logging
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleQuery
internal import MarbleSQLSyntax
internal import NIOCore

/// What a node logs of single calls: those that took long, and those that changed more than rows.
struct CallLog: Sendable {
    /// Who has made a request, by any protocol.
    typealias Origin = (identity: FlightIdentity?, address: SocketAddress?)

    private let calls: Logger
    private let audit: Logger
    private let catalog: SharedCatalog

    private static let slowTime = Duration.seconds(1)
    private static let textByteCountMax = 1000

    init(_ logging: NodeLogging, catalog: SharedCatalog) {
        self.catalog = catalog
        calls = logging.logger(.calls)
        audit = logging.logger(.audit)
    }

    /// Runs a call, and logs it if it takes over a second.
    /// - Parameter action: the type of an action.
    func timing<Result: Sendable>(
        _ request: ByteBuffer, action: String? = nil, _ context: FlightCallContext,
        _ body: () async throws -> Result
    ) async throws -> Result {
        let began = ContinuousClock.now
        defer {
            let duration = ContinuousClock.now - began
            if duration > Self.slowTime {
                var metadata = Self.metadata(request, by: context.origin)
                metadata["method"] = "\(context.method.rawValue)"
                metadata["action"] = action.map { "\($0)" }
                metadata["ms"] = "\(Int(duration / .milliseconds(1)))"
                calls.notice("slow call", metadata: metadata)
            }
        }
        return try await body()
    }

    /// Logs a statement of a PostgreSQL client if it has taken over a second.
    func logIfSlow(statement: String, by origin: @autoclosure () -> Origin, _ duration: Duration) {
        guard duration > Self.slowTime else { return }
        var metadata = Self.metadata(
            JSONWriter.object { $0.member("sql", statement) }, by: origin())
        metadata["method"] = "postgres"
        metadata["ms"] = "\(Int(duration / .milliseconds(1)))"
        calls.notice("slow call", metadata: metadata)
    }

    /// Runs an action that changes tables, members or the node itself, and logs who has asked for it.
    func auditing<Result: Sendable>(
        _ kind: ServerAction, _ request: ByteBuffer, by origin: Origin,
        _ body: () async throws -> Result
    ) async throws -> Result {
        guard kind.isAudited else { return try await body() }
        // A sink advances its hold with every commit.
        if kind == .holdChanges, HoldAction.isRoutine(request) { return try await body() }
        return try await auditing(action: kind.rawValue, request, by: origin, body)
    }

    /// The same for a statement's change, which is logged like the equivalent action.
    func auditing<Result: Sendable>(
        _ change: CatalogChange, by origin: Origin, _ body: () async throws -> Result
    ) async throws -> Result {
        guard case .object(let object) = change else {
            let action = try CatalogAction(change)
            return try await auditing(action.kind, action.body, by: origin, body)
        }
        let request: ByteBuffer = JSONWriter.object {
            let (kind, name): (CatalogObject.Kind, String) = object.subject
            if kind == .connector {
                return Self.describe(object, among: catalog.connectors, in: &$0)
            }
            guard kind == .materializedView else { return $0.member("\(kind)", name) }
            if let view = object.materializedView(in: catalog.views) {
                $0.member("materialized_view", view.name)
                if view.isPaused != catalog.views[id: view.id]?.isPaused {
                    $0.member("paused", view.isPaused == true)
                }
            }
            $0.member("id", name)
        }
        return try await auditing(action: object.name, request, by: origin, body)
    }

    private static func describe(
        _ change: ObjectChange, among known: [ConnectorDefinition], in writer: inout JSONWriter
    ) {
        var connector = known.first { $0.id == change.subject.name }
        if case .define(let object, _) = change {
            connector = ConnectorDefinition(jsonText: object.definition)
        }
        guard let connector else { return writer.member("id", change.subject.name) }
        writer.member(connector.noun, connector.name)
        writer.member("state", connector.isPaused ? "paused" : connector.phase.rawValue)
    }

    /// The same for a request that has no equivalent action.
    func auditing<Result: Sendable>(
        action: String, _ request: ByteBuffer, by origin: Origin,
        _ body: () async throws -> Result
    ) async throws -> Result {
        var metadata = Self.metadata(request, by: origin)
        metadata["action"] = "\(action)"
        do {
            let result = try await body()
            audit.notice("done", metadata: metadata)
            return result
        } catch {
            metadata["error"] = "\(FlightError(answering: error).message)"
            audit.notice("failed", metadata: metadata)
            throw error
        }
    }

    /// Logs a change that was asked for by a signal.
    func audit(_ kind: ServerAction, signal: String, error: String?) {
        var metadata: Logger.Metadata = ["action": "\(kind.rawValue)", "signal": "\(signal)"]
        metadata["error"] = error.map { "\($0)" }
        audit.notice(error == nil ? "done" : "failed", metadata: metadata)
    }

    private static func metadata(_ request: ByteBuffer, by origin: Origin) -> Logger.Metadata {
        var metadata: Logger.Metadata = ["request": "\(text(request))"]
        if let identity = origin.identity { metadata["caller"] = "\(identity.name)" }
        if let address = origin.address?.ipAddress { metadata["address"] = "\(address)" }
        return metadata
    }

    /// The JSON of a request, which in Flight SQL's messages lies behind a few other bytes.
    private static func text(_ request: ByteBuffer) -> String {
        let bytes = request.readableBytesView
        let json = bytes[(bytes.firstIndex(of: UInt8(ascii: "{")) ?? bytes.startIndex)...]
        let beginning = String(decoding: bytes.prefix(textByteCountMax), as: UTF8.self)
        // In a message without JSON, a brace may stand in a password.
        if case let shown = SQLCredentials.hidden(in: beginning), shown != beginning {
            return shown
        }
        let text = SQLCredentials.hidden(
            in: String(decoding: json.prefix(textByteCountMax), as: UTF8.self))
        return json.count > textByteCountMax ? "\(text)…" : text
    }
}

extension FlightCallContext {
    var origin: CallLog.Origin { (identity, remoteAddress) }
}

extension ServerAction {
    /// Whether the log says who has asked for it.
    fileprivate var isAudited: Bool {
        switch self {
        case .createTable, .dropTable, .truncateTable, .alterTable, .setLogLevel, .resumeExpiry,
            .changeSetting, .reloadSettings, .transferLeadership, .addMember, .promoteMember,
            .removeMember, .replaceMember, .pauseBalance, .resumeBalance, .recoverShards,
            .compact, .cancelStatement, .rollbackTransaction, .startScrub, .discardLog:
            true
        case .holdChanges, .widenColumns: true
        case .tables, .writeTables, .status, .health, .metrics, .settings, .members, .pin, .unpin,
            .session, .positions, .pinBackup, .unpinBackup, .recordBackup, .retainLog, .balance,
            .materializedViews, .sources, .sinks, .shardMap,
            .scrub:
            false
        }
    }
}
