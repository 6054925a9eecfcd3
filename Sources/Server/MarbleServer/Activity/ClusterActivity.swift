internal import MarbleCluster
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Lists and stops the work of all members. It calls them directly, so it needs neither a leader nor a quorum.
final class ClusterActivity: ActivitySource {
    private typealias Omission = (time: ContinuousClock.Instant, warning: String)

    private static let callTimeout: Duration = .seconds(3)
    private static let pollInterval: Duration = .milliseconds(100)

    private let local: NodeActivity
    private let callLog: CallLog
    /// For each node, the last listing that lacked its work.
    private let omissions: NIOLockedValueBox<[RaftNodeID: Omission]> = NIOLockedValueBox([:])

    init(_ local: NodeActivity, callLog: CallLog) {
        self.local = local
        self.callLog = callLog
    }

    private var router: LeaderRouter { local.router }

    private var members: Set<RaftNodeID> {
        let known = (try? router.raft())?.shards?.members?.members.map(\.nodeID) ?? []
        return Set(known + [router.nodeID])
    }

    // MARK: Listing

    /// The rows that a caller may see, ordered by node and pid.
    func rows(for access: TableAccess) async throws -> [Activity] {
        let rows = try await query(members, .init(user: access.nameUnlessAdministrator))
        for row in rows where row.kind == .node {
            let warning = "marble.activity lacks the work of node \(row.node): \(row.error ?? "")"
            omissions.withLockedValue { $0[row.node] = (.now, warning) }
        }
        return rows.filter { $0.isAccessible(with: access) }
            .sorted { ($0.node, $0.pid ?? 0) < ($1.node, $1.pid ?? 0) }
    }

    func pid(of statement: RunningStatement) -> Int32 { local.pid(of: statement) }

    func warnings(since start: ContinuousClock.Instant) -> [String] {
        omissions.withLockedValue { $0.values }.filter { $0.time >= start }.map(\.warning).sorted()
    }

    /// A node that doesn't answer has one row of the kind `node`. This node comes last, because a signal may stop its sender.
    private func query(_ nodes: Set<RaftNodeID>, _ request: NodeActivity.Request) async throws
        -> [Activity]
    {
        let action = FlightAction(
            type: NodeActivity.Request.action, body: try ByteBuffer(json: request))
        let remote = await withTaskGroup(of: [Activity].self) { group in
            for node in nodes where node != router.nodeID {
                group.addTask { await self.call(action, at: node) }
            }
            var rows: [Activity] = []
            for await answer in group { rows += answer }
            return rows
        }
        try Task.checkCancellation()
        return remote + (nodes.contains(router.nodeID) ? local.answer(request) : [])
    }

    private func call(_ action: FlightAction, at node: RaftNodeID) async -> [Activity] {
        do {
            let results = try await router.peers.forward(
                action, to: node, timeout: Self.callTimeout)
            let rows = try (results.first?.body ?? ByteBuffer()).decoded([Activity].self)
            // A member's replacement may have taken over its address.
            return rows.filter { $0.node == node }
        } catch {
            let failure = FlightError(answering: error)
            let isOutdated = failure.code == .unimplemented
            var row = Activity(.node, isOutdated ? .outdated : .unreachable, for: nil)
            row.node = node
            row.error = Self.explanation(of: failure)
            return [row]
        }
    }

    /// The error of a call without an answer has advice for its caller, which the client of a query cannot follow.
    private static func explanation(of failure: FlightError) -> String {
        switch failure.code {
        case .unimplemented:
            "the node runs an earlier release; upgrade it, or read its own marble.statements"
        case .unavailable, .deadlineExceeded:
            "the node has not answered; check that it is running and reachable"
        default: "the node has refused the request (\(failure.message))"
        }
    }

    // MARK: Signals

    func send(_ requests: [SignalRequest], by host: any SQLHost) async throws -> [String?] {
        let found = try await find(requests.map(\.pid))
        for request in requests where !found.isAccessible(request.pid, with: host.access) {
            throw FlightError(
                .permissionDenied,
                "permission denied to \(request.signal.rawValue) PID \(request.pid): only an administrator may stop another user's work; no signal was sent"
            )
        }
        var failures = requests.map { found.failure(of: $0.pid) }
        for signal in BackendSignal.allCases {
            let due = requests.indices.filter {
                requests[$0].signal == signal && failures[$0] == nil
            }
            guard !due.isEmpty else { continue }
            let pids = due.map { requests[$0].pid }
            RunningStatements.own?.noteEffect("it may have sent its signals")
            let reached = try await callLog.auditing(
                action: signal.function, ByteBuffer(json: ["pids": pids]),
                by: (host.caller?.identity, host.caller?.address)
            ) { try await find(pids, on: found.nodes, sending: signal) }
            for position in due { failures[position] = reached.failure(of: requests[position].pid) }
        }
        try await wait(for: requests, &failures)
        return failures
    }

    /// Waits until the work of each request with a timeout has ended.
    private func wait(for requests: [SignalRequest], _ failures: inout [String?]) async throws {
        let start = ContinuousClock.now
        var pending = requests.indices.filter {
            requests[$0].milliseconds > 0 && failures[$0] == nil
        }
        while let shortest = pending.map({ requests[$0].milliseconds }).min() {
            try await Task.sleep(for: min(Self.pollInterval, .milliseconds(shortest)))
            let elapsed = ContinuousClock.now - start
            let found = try await find(pending.map { requests[$0].pid })
            pending.removeAll { found.hasEnded(requests[$0].pid) }
            for position in pending where elapsed >= .milliseconds(requests[position].milliseconds)
            {
                let request = requests[position]
                failures[position] =
                    "backend with PID \(request.pid) did not terminate within \(request.milliseconds) ms"
            }
            pending.removeAll { failures[$0] != nil }
        }
    }

    private func find(
        _ pids: [Int32], on nodes: Set<RaftNodeID>? = nil, sending signal: BackendSignal? = nil
    ) async throws -> FoundWork {
        let owners = (nodes ?? members).filter { node in
            pids.contains { ProcessIDs.isPossible($0, on: node) }
        }
        return FoundWork(try await query(owners, .init(pids: Set(pids), signal: signal)))
    }
}

/// What the nodes have answered about some pids.
private struct FoundWork: Sendable {
    private let rows: [Int32?: [Activity]]

    init(_ rows: [Activity]) { self.rows = Dictionary(grouping: rows, by: \.pid) }

    /// Those that have any of the work.
    var nodes: Set<RaftNodeID> { Set(rows.values.joined().filter { $0.pid != nil }.map(\.node)) }

    func isAccessible(_ pid: Int32, with access: TableAccess) -> Bool {
        rows[pid, default: []].allSatisfy { $0.isAccessible(with: access) }
    }

    func hasEnded(_ pid: Int32) -> Bool { rows[pid] == nil && silentNode(of: pid) == nil }

    /// Why a signal doesn't reach a pid; nil if it does.
    func failure(of pid: Int32) -> String? {
        if let own = rows[pid] {
            return Set(own.map(\.node)).count == 1
                ? nil : "PID \(pid) exists on several nodes; use the action cancel_statement"
        }
        guard let silent = silentNode(of: pid) else { return "PID \(pid) is not a backend process" }
        return "could not signal PID \(pid) on node \(silent.node): \(silent.error ?? "")"
    }

    private func silentNode(of pid: Int32) -> Activity? {
        rows[nil]?.first { ProcessIDs.isPossible(pid, on: $0.node) }
    }
}
