import MarbleEnvironment
import MarbleServer

extension BalanceReport {
    /// More planned moves than this are only counted.
    private static let listedPlanCountMax = 20

    /// Whether nothing is left to wait for.
    var isSettled: Bool { isBalanced && moves.isEmpty && shards.allSatisfy(\.isHealthy) }

    /// Whether the cluster can't become balanced until balancing resumes.
    var isHeldByPause: Bool {
        isPaused && isViewCurrent && !isBalanced && moves.allSatisfy { $0.state == .planned }
    }

    /// The state of the balance in one line.
    var summary: String {
        guard shardCount > 0 else {
            return "the cluster has no shards until its first partitioned table is created"
        }
        guard isDistributed else {
            let condition: String =
                isBalanced
                ? "there are more than \(replicaCount) data nodes (shard_replicas)"
                : "all nodes are up and run a version that supports it"
            return "\(undistributedText); they are distributed once \(condition)"
        }
        let down = nodes.filter { $0.state == .down && !$0.isWitness }.map(\.nodeID)
        let missing = Set(shards.flatMap { $0.missing ?? [] })
        let awaited = missing.union(down).sorted()
        let state =
            if !isViewCurrent {
                "the balance is unknown"
            } else if !moves.isEmpty {
                Self.progress(of: moves)
            } else if isBalanced, missing.isEmpty {
                "balanced"
            } else if !awaited.isEmpty {
                "waiting for \(awaited.listed(as: "node")) to recover or be replaced"
            } else {
                "a split or a change of leaders is pending"
            }
        let pause: String = isPaused ? "; balancing is paused" : ""
        guard isViewCurrent else { return "\(shardCount) shards: \(state)\(pause)" }
        let isAsConfigured: Bool = workingReplicaCounts.allSatisfy { $0 == replicaCount }
        let setting: String = isAsConfigured ? "" : " (shard_replicas is \(replicaCount))"
        return "\(replicasText)\(setting): \(state)\(pause)"
    }

    /// By shard, the replicas that work and have an intact, current copy. A witness has none.
    private var workingReplicaCounts: [Int] {
        shards.map { (shard: Shard) -> Int in
            let working: Set<UInt64> = Set(shard.replicas).intersection(shard.holders)
                .subtracting(shard.missing ?? [])
            return min(working.count, shard.copyCount ?? working.count)
        }
    }

    /// Such as "12 shards with 3 replicas each".
    private var replicasText: String {
        let counts: [Int] = workingReplicaCounts
        let fewest: Int = counts.min() ?? 0
        let replicas: String = fewest == 1 ? "1 replica" : "\(fewest) replicas"
        return counts.allSatisfy { $0 == fewest }
            ? "\(shardCount) shards with \(replicas) each"
            : "\(shardCount) shards, the weakest with \(replicas)"
    }

    /// Where the shards are, while every data node is meant to have all of them.
    private var undistributedText: String {
        let dataNodeCount: Int = nodes.count { !$0.isWitness }
        guard workingReplicaCounts.allSatisfy({ $0 == dataNodeCount }) else { return replicasText }
        let kind: String = dataNodeCount == nodes.count ? "node" : "data node"
        return "every \(kind) has all \(shardCount) shards"
    }

    /// Such as "2 moves running, 5 planned, 1.2 GiB to copy".
    static func progress(of moves: [Move]) -> String {
        let plannedCount = moves.count { $0.state == .planned }
        let runningCount = moves.count - plannedCount
        let remaining = moves.reduce(0 as UInt64) {
            $0 &+ ($1.byteCount - min($1.copiedByteCount, $1.byteCount))
        }
        return
            "\(runningCount) move\(runningCount == 1 ? "" : "s") running, \(plannedCount) planned, \(byteText(remaining)) to copy"
    }

    /// The report for people.
    func lines(listingShards: Bool) -> [String] {
        let head: [String] = [summary, assessment?.summary, viewWarning].compactMap(\.self)
        let faults: [String] =
            assessment?.findings.flatMap {
                ["\($0.subject): \($0.text)", $0.remedy.map { "-> \($0)" }].compactMap(\.self)
            }
            ?? problems.flatMap { [$0.text, "-> \($0.remedy)"] }
        guard shardCount > 0 else { return head + faults }
        var sections = [head, nodeTable]
        if listingShards { sections.append(shardTable) }
        if !moves.isEmpty { sections.append(moveTable) }
        if !faults.isEmpty { sections.append(faults) }
        return Array(sections.joined(separator: [""]))
    }

    private var viewWarning: String? {
        guard isDistributed, !isViewCurrent else { return nil }
        let age = viewAgeMilliseconds.map { "for \($0 / 1000) s" } ?? "since it started"
        return
            "this node has had no view of the cluster from a leader \(age), so the tables may be outdated; run marble status"
    }

    private var nodeTable: [String] {
        let head = [
            "NODE", "ENDPOINT", "ZONE", "STATE", "REPLICAS", "LEADERS", "ROWS", "SIZE", "DISK FREE",
        ]
        let rows = nodes.map { node -> [String] in
            var state = node.state.rawValue
            if node.state == .draining, !node.isLive { state += " (down)" }
            if node.isWitness { state += " (witness)" }
            return [
                String(node.nodeID), node.endpoint, node.zone ?? "-", state,
                String(node.replicaCount), String(node.leaderCount), Self.cell(node.rowCount),
                Self.sizeCell(node.byteCount), Self.sizeCell(node.diskFreeByteCount),
            ]
        }
        return TextTable(rows: [head] + rows).lines
    }

    private var shardTable: [String] {
        func list(_ nodes: [UInt64]) -> String {
            nodes.isEmpty ? "-" : nodes.map(String.init).joined(separator: ",")
        }
        let head = ["SHARD", "LEADER", "REPLICAS", "LEARNERS", "HOLDERS", "ROWS", "SIZE", "HEALTH"]
        let rows = shards.map { shard -> [String] in
            [
                String(shard.shard), Self.cell(shard.leader), list(shard.replicas),
                list(shard.learners), list(shard.holders), Self.cell(shard.rowCount),
                Self.sizeCell(shard.byteCount), shard.reason ?? "healthy",
            ]
        }
        return TextTable(rows: [head] + rows).lines
    }

    private var moveTable: [String] {
        let listed = moves.prefix(moves.count { $0.state != .planned } + Self.listedPlanCountMax)
        let rows = listed.map { move -> [String] in
            let size = byteText(move.byteCount)
            return [
                String(move.shard), Self.cell(move.from), Self.cell(move.to), move.reason,
                move.state.rawValue,
                move.state == .planned ? size : "\(byteText(move.copiedByteCount)) of \(size)",
            ]
        }
        let rest = moves.count - listed.count
        return TextTable(rows: [["SHARD", "FROM", "TO", "REASON", "STATE", "DATA"]] + rows).lines
            + (rest > 0 ? ["and \(rest) more; --json lists all moves"] : [])
    }

    private static func cell(_ number: UInt64?) -> String { number.map(String.init) ?? "-" }

    private static func sizeCell(_ byteCount: UInt64?) -> String {
        byteCount.map { byteText($0) } ?? "-"
    }
}
