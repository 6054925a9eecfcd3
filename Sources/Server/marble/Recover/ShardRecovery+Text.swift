import MarbleServer

extension ShardRecovery {
    /// The report for people: a row for each affected shard, and then the consequences.
    var lines: [String] {
        let rows = shards.map { shard -> [String] in
            [
                String(shard.shard),
                shard.remaining.isEmpty
                    ? "none" : shard.remaining.map(String.init).joined(separator: ","),
                shard.survivor == nil ? "kept" : "lost", shard.outcome,
            ]
        }
        let table =
            shards.isEmpty
            ? ["no shard has a replica on \(lost.listed(as: "node"))"]
            : TextTable(rows: [["SHARD", "REMAINING", "QUORUM", "DATA"]] + rows).lines
        return table + [loss, earlierLoss, next].compactMap(\.self)
    }

    private var loss: String? {
        let damaged = shards.filter { $0.survivor != nil && $0.copy != .current && !$0.isUncertain }
            .map(\.shard)
        guard !damaged.isEmpty else { return nil }
        return
            "DATA LOSS in \(damaged.listed(as: "shard")): every partitioned table may lack rows or changes there, even parts of a batch. Restore them from a backup."
    }

    private var earlierLoss: String? {
        guard let nodes = removedEarlier, !nodes.isEmpty else { return nil }
        return
            "POSSIBLE DATA LOSS: \(nodes.listed(as: "node", "was", "were")) removed earlier, and the current leader can't tell whether data was lost then. If shards were recovered, the warnings \"recovering a shard\" in the nodes' logs name the copies that were used."
    }

    private var next: String {
        let nodes = lost.listed(as: "node", "is", "are")
        return recovered
            ? "\(nodes) removed, and the missing replicas are being rebuilt; follow the progress with marble balance. Never start a removed node's directory again."
            : "with --yes, \(nodes) removed without draining, and each shard that has lost its quorum continues from its best remaining copy. Do this only if the loss is permanent."
    }
}

extension ShardRecovery.Shard {
    /// Whether only an earlier leader knew if the copy lacks writes.
    fileprivate var isUncertain: Bool { copy == .stale && staleIndex == nil }

    fileprivate var outcome: String {
        guard let survivor else {
            guard down.isEmpty else {
                return
                    "depends on \(down.listed(as: "node")), which \(down.count == 1 ? "is" : "are") down but not listed as lost"
            }
            return copy == .current
                ? "nothing is lost"
                : "no live node has a current copy; run marble doctor to see which replica to restart"
        }
        return switch copy {
        case .current: "current copy on node \(survivor): no applied write is lost"
        case .stale where isUncertain:
            "copy on node \(survivor): an earlier recovery may have lost writes"
        case .stale:
            "stale copy on node \(survivor): writes from index \(staleIndex ?? 0) on may be lost"
        case .none:
            "no copy: all rows are lost" + (rowCount.map { " (\($0) at the last report)" } ?? "")
        }
    }
}
