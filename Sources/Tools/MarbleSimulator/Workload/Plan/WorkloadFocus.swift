/// Features and actions that a run favors. Some interactions need so many of them at once that independent draws rarely meet.
struct WorkloadFocus {
    var features: [WorkloadPlan.Feature]
    var kinds: [WorkloadPlan.Kind]

    /// Each combines requests in progress with changes of what they depend on.
    private static let all: [WorkloadFocus] = [
        WorkloadFocus(
            features: [.keys, .checks, .notNull, .narrowMerges],
            kinds: [
                .write(.openStream), .write(.openStream), .write(.continueStreams),
                .write(.openStream), .write(.openStream), .write(.continueStreams),
                .alter(.nullability), .alter(.nullability), .catalog(.recreate),
            ]),
        WorkloadFocus(
            features: [.retention, .competingWorkers],
            kinds: [
                .write(.put), .write(.begin), .write(.begin), .write(.commit), .write(.commit),
                .catalog(.upkeep), .catalog(.upkeep),
            ]),
        WorkloadFocus(
            features: [],
            kinds: [
                .alter(.partition), .alter(.addColumn), .alter(.setDefault), .catalog(.recreate),
                .catalog(.swap), .write(.conditionalPut),
            ]),
        WorkloadFocus(
            features: [.keys, .partitions, .unique, .groupCommit], kinds: [.write(.put)]),
        WorkloadFocus(
            features: [.keys, .partitions],
            kinds: [.write(.put), .read(.subscribe), .read(.resumeFeeds), .alter(.renameColumn)]),
    ]

    /// Holders fail, and shards move and split, while they refresh views.
    private static let shardRefreshes: WorkloadFocus = WorkloadFocus(
        features: [.keys, .partitions, .materializedViews, .copartitionedViews],
        kinds: [.write(.put), .write(.put), .write(.statement), .view(.refresh), .view(.read)])

    /// Every third seed has one of `all`, in turn. Every sixth has the focus on refreshes.
    static func of(seed: UInt64) -> WorkloadFocus? {
        if seed % 6 == 5 { return shardRefreshes }
        return seed.isMultiple(of: 3) ? all[Int(seed / 3 % UInt64(all.count))] : nil
    }
}
