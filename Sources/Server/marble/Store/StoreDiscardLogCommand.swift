import ArgumentParser
import MarbleFlight
import MarbleJSON
import MarbleServer
import NIOCore

struct StoreDiscardLogCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "discard-log",
        abstract: "Replaces the log with a snapshot on all nodes, and waits for the result.",
        discussion: """
            Required before some downgrades. Every member must be running. Entries that an \
            archiver, a lagging member or a shard needs are never discarded. Exits with 0 only \
            if no member has an entry that was written before the command started.
            """)

    @Option(help: ArgumentHelp("How long to wait for the nodes.", valueName: "seconds"))
    var timeout: UInt32 = 120

    @Flag(
        help:
            "Omit the records of imported files and of sessions' tables, which earlier releases cannot read. Until the nodes restart, they also journal all columns, and one node refreshes each view."
    )
    var forgetImports: Bool = false

    @OptionGroup var cluster: ClusterAddress

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    func run() async throws {
        let configuration: FlightClientConfiguration = try access.configuration()
        let endpoint: String = try await cluster.available(configuration)
        if forgetImports { try await Self.omitImports(inClusterOf: endpoint, configuration) }
        let overview: ClusterOverview = try await ClusterOverview.fetch(
            from: endpoint, configuration)
        let index: Int64 = try Self.lastIndex(of: overview)
        let deadline: ContinuousClock.Instant = .now + .seconds(timeout)
        var pending: [NodeStatus.Member] = overview.nodes.map(\.member)
        while true {
            var held: [(member: NodeStatus.Member, reason: String)] = []
            for member in pending {
                if let reason = try await Self.discard(through: index, on: member, configuration) {
                    held.append((member, reason))
                }
            }
            if held.isEmpty { break }
            guard ContinuousClock.now < deadline else {
                let lines: [String] = held.map { "\n  node \($0.member.nodeID): \($0.reason)" }
                throw ServerError(
                    .process,
                    "the log through entry \(index) was not discarded within \(timeout) s:"
                        + lines.joined())
            }
            pending = held.map(\.member)
            try await Task.sleep(until: min(.now + .seconds(1), deadline))
        }
        try StandardOutput.line("discarded the log through entry \(index) on all nodes")
    }

    /// Has all members omit the imports from their next snapshots.
    private static func omitImports(
        inClusterOf endpoint: String, _ configuration: FlightClientConfiguration
    ) async throws {
        let overview: ClusterOverview = try await ClusterOverview.fetch(
            from: endpoint, configuration)
        // Nothing changes unless all members respond.
        _ = try lastIndex(of: overview)
        let body: ByteBuffer = JSONWriter.object { writer in
            writer.member("index", 0)
            writer.member("forget_imports", true)
        }
        for node in overview.nodes {
            do throws(ServerError) {
                _ = try await NodeStatus.act(
                    "discard_log", body, at: node.member.endpoint, configuration)
            } catch {
                // Release 0.4.0 rejects the key, and has no imports to omit.
                guard (error.cause as? FlightError)?.code == .invalidArgument else { throw error }
            }
        }
        // A node whose snapshot is current writes another only after a new log entry. A short pin is a harmless one.
        let pin: ByteBuffer = JSONWriter.object { $0.member("seconds", 1) }
        _ = try await NodeStatus.act("pin", pin, at: endpoint, configuration)
    }

    /// The end of the leader's log, provided that all members respond.
    private static func lastIndex(of overview: ClusterOverview) throws(ServerError) -> Int64 {
        if let node = overview.nodes.first(where: { overview.ownStatus($0) == nil }) {
            let cause: String = node.failure?.message ?? "another node responds at its endpoint"
            throw ServerError(
                .unreachable,
                "nothing was discarded, because node \(node.member.nodeID) is unavailable: \(cause)"
            )
        }
        let leaderID: Int64? = overview.leader?.nodeID
        guard let leader = overview.ownStatuses.first(where: { $0.nodeID == leaderID }) else {
            throw ServerError(
                .process, "nothing was discarded, because the cluster has no leader; try again")
        }
        return leader.lastIndex
    }

    /// Returns why the member still has the entries; nil once it has discarded them.
    private static func discard(
        through index: Int64, on member: NodeStatus.Member,
        _ configuration: FlightClientConfiguration
    ) async throws(ServerError) -> String? {
        let body: ByteBuffer = JSONWriter.object { $0.member("index", index) }
        do {
            let answer: JSONValue = try await NodeStatus.act(
                "discard_log", body, at: member.endpoint, configuration)
            if answer["discarded"]?.booleanValue == true { return nil }
            return answer["reason"]?.stringValue ?? "the node reports no reason"
        } catch {
            guard (error.cause as? FlightError)?.code == .unimplemented else { throw error }
            throw ServerError(
                .process,
                "node \(member.nodeID) cannot discard its log on request, because it runs a release before 0.4.0",
                cause: error)
        }
    }
}
