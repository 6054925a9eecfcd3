internal import MarbleConnector

/// Finds the published tables whose rows come from their own targets, through sinks, views and other followed tables.
enum DeliveryLoops {
    /// Returns the sinks' targets that must not be followed, so that no loop remains. It prefers tables that have given the
    /// source no rows yet.
    static func cuts(
        in plan: TablePlan, delivered: [SinkTargets.Target], definitions: [TableDefinition]
    )
        -> [SinkTargets.Target]
    {
        var successors: [UInt32: [SinkTargets.Target]] = [:]
        let entries = plan.entries.filter { entry in
            !entry.isNameTaken && delivered.contains { $0.oid == entry.table.oid }
        }
        for entry in entries {
            let holds = definitions.usage(of: (entry.record?.name ?? entry.name).stored).holds
            successors[entry.table.oid] = delivered.filter { holds.contains($0.hold) }
        }
        var cuts: [SinkTargets.Target] = []
        for entry in entries.filter({ !$0.ownsTarget }) + entries.filter(\.ownsTarget) {
            guard let last = lastStep(backTo: entry.table.oid, successors: successors) else {
                continue
            }
            successors[entry.table.oid] = nil
            cuts.append(last)
        }
        return cuts
    }

    private static func lastStep(backTo start: UInt32, successors: [UInt32: [SinkTargets.Target]])
        -> SinkTargets.Target?
    {
        var unvisited = successors
        var pending = successors[start] ?? []
        while let next = pending.popLast() {
            if next.oid == start { return next }
            pending += unvisited.removeValue(forKey: next.oid) ?? []
        }
        return nil
    }
}
