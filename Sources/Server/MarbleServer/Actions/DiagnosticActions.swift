internal import Foundation
internal import Logging
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleMetrics
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import NIOCore

/// The actions that inspect the node that receives them, and its statements.
struct DiagnosticActions: Sendable {
    let router: LeaderRouter
    let readiness: NodeReadiness
    let observations: NodeObservations
    let settings: LiveSettings
    let logging: NodeLogging
    let statements: RunningStatements
    let credentials: NodeCredentials

    /// `status`: what the node knows of its groups: the root, and then the shards that it takes part in.
    func status(_ reader: JSONObjectReader, for access: TableAccess) async throws -> ByteBuffer {
        try reader.finish()
        let raft = try router.raft()
        var groups = [try await raft.status]
        let shards = try await raft.shards?.statuses ?? []
        let pool = raft.shards?.pool
        groups += shards.indices.filter { pool?.shards(of: router.nodeID)[$0] ?? true }.map {
            shards[$0]
        }
        let settings = self.settings.current
        let network = NetworkStatus(
            zone: router.configuration.zone, root: groups[0], network: raft.transport.network)
        let isOnlyFounder: Bool =
            settings.joinedEndpoint == nil && settings.nodeEndpoints.count == 1
        let bootstrapsWhenEmpty: Bool =
            groups[0].members.count > 1 && (settings.isNewCluster || isOnlyFounder)
        return JSONWriter.object { writer in
            writer.member("cluster_id", router.configuration.clusterID)
            writer.member("node_id", router.nodeID)
            writer.member("endpoint", router.configuration.endpoint.description)
            writer.member("version", MarbleVersion.current)
            writer.member("unix_time_ms", Int64(Date().timeIntervalSince1970 * 1000))
            if pool?.placements != nil { writer.member("distributed", true) }
            if bootstrapsWhenEmpty { writer.member("bootstraps_when_empty", true) }
            if observations.database.catalog.isExpirySuspended {
                writer.member("expiry_suspended", true)
            }
            writer.object("settings") { writer in
                for setting in NodeSetting.common {
                    writer.member(setting.rawValue, settings.value(of: setting))
                }
            }
            writeAccessList(for: access, to: &writer)
            writer.key("network")
            network.write(to: &writer)
            writer.objects("groups", groups) { Self.write($1, to: &$0) }
        }
    }

    /// Callers other than administrators of the whole cluster get an empty object.
    private func writeAccessList(for access: TableAccess, to writer: inout JSONWriter) {
        guard let list = credentials.accessList else {
            return writer.member("access_list", JSONValue.null)
        }
        let isPermitted: Bool = (try? access.requireClusterWide(.admin, for: "the digest")) != nil
        writer.object("access_list") { writer in
            guard isPermitted else { return }
            writer.member("digest", list.digest)
            writer.member("entries", list.entryCount)
        }
    }

    private static func write(_ group: RaftStatus, to writer: inout JSONWriter) {
        writer.member("group", group.groupID)
        if let shard = ShardPool.shard(ofGroup: group.groupID) { writer.member("shard", shard) }
        writer.member("role", group.role.name)
        writer.member("term", group.term)
        writer.key("leader")
        if let leader = group.leader {
            writer.object { writer in
                writer.member("node_id", leader.nodeID)
                writer.member("endpoint", leader.endpoint)
            }
        } else {
            writer.null()
        }
        writer.member("commit_index", group.commitIndex)
        writer.member("applied_index", group.appliedIndex)
        writer.member("first_index", group.firstIndex)
        writer.member("last_index", group.lastIndex)
        writer.objects("members", group.members) { writer, member in
            writer.member("node_id", member.nodeID)
            writer.member("endpoint", member.endpoint)
            writer.member("kind", member.kind.rawValue)
            writer.member("membership", member.membership.rawValue)
            if member.isUndecided { writer.member("undecided", true) }
            if member.isWitness { writer.member("witness", true) }
            writer.member("match_index", orNull: member.matchIndex)
            writer.member("healthy", member.isHealthy)
            if let reason = member.reason { writer.member("reason", reason) }
        }
    }

    /// `health`: `HealthReport`.
    func health(_ reader: JSONObjectReader, for access: TableAccess) async throws -> ByteBuffer {
        try reader.finish()
        let health: HealthReport = readiness.health
        return try ByteBuffer(json: access.isUnrestricted ? health : health.redacted)
    }

    /// `metrics`: `{"counters": {name: count}, "metrics": [{"name", "kind", "labels", "value"}]}`.
    func metrics(_ reader: JSONObjectReader, for access: TableAccess) async throws -> ByteBuffer {
        try reader.finish()
        let counters = try router.raft().metrics.counters
        let families = await observations.metricFamilies(for: access)
        return JSONWriter.object { writer in
            writer.object("counters") { writer in
                for (name, counter) in counters { writer.member(name, counter.value) }
            }
            let samples = families.flatMap { family in family.samples.map { (family, $0) } }
            writer.objects("metrics", samples) { $1.1.write(of: $1.0, to: &$0) }
        }
    }

    /// `set_log_level`: `{"component", "level"}` → `{"levels": {component: level}}`.
    func setLogLevel(_ reader: inout JSONObjectReader) throws -> ByteBuffer {
        let component = try reader.string("component")
            .map { name throws(ServerError) in try LogComponent(name: name, of: "\"component\"") }
        let givenLevel = try reader.string("level")
        try reader.finish()
        guard let givenLevel else { throw reader.missing("level") }
        logging.setLevel(try Logger.Level(word: givenLevel, of: "\"level\""), of: component)
        // Records the levels as changed settings.
        try settings.change { _ in }
        return JSONWriter.object { writer in
            writer.object("levels") { writer in
                for component in LogComponent.allCases {
                    writer.member(component.rawValue, logging.level(of: component).rawValue)
                }
            }
        }
    }

    /// `rollback_transaction`: `{"id"}` → `{"id"}`.
    func rollBackTransaction(_ reader: inout JSONObjectReader) throws -> ByteBuffer {
        let given = try reader.count("id")
        try reader.finish()
        guard let id = given.map({ UInt64($0) }) else { throw reader.missing("id") }
        guard observations.sql.transactions.end(id: id) else {
            throw FlightError(
                .notFound,
                "transaction \(id) isn't open on node \(router.nodeID); the system flight transactions lists each node's own",
                reason: .transactionNotFound)
        }
        return JSONWriter.object { $0.member("id", id) }
    }

    /// `cancel_statement`: `{"id"}` → `{"id"}`.
    func cancelStatement(_ reader: inout JSONObjectReader) throws -> ByteBuffer {
        let given = try reader.count("id")
        try reader.finish()
        guard let id = given.map({ UInt64($0) }) else { throw reader.missing("id") }
        guard statements.cancel(id) else {
            throw FlightError(
                .notFound,
                "statement \(id) isn't running on node \(router.nodeID); the system flight statements lists each node's own"
            )
        }
        return JSONWriter.object { $0.member("id", id) }
    }
}

extension RaftRole {
    /// The role's name in JSON and tables.
    var name: String {
        switch self {
        case .leader: "leader"
        case .follower: "follower"
        case .preCandidate, .candidate: "candidate"
        }
    }
}
