/// A situation that runs with shards must reach, or their checks prove little.
package enum ShardSituation: String, CaseIterable, Sendable {
    case batchCommitted = "batch committed"
    case batchInSeveralShards = "batch in several shards"
    case batchRepeated = "session's batch committed again"
    case batchRefused = "insert refused"
    case readAnswered = "read answered"
    case parkingFailed = "piece parked again"
    case lateForFloor = "commit refused by a floor"
    case otherTerm = "commit refused by the term"
    case outcomeUnknown = "commit with an unknown outcome"
    case pieceAbandoned = "abandoned piece released"
    case linkAwaited = "link to a missing entry"
    case linkOtherTerm = "link to an index with another term"
    case linkReadFromDisk = "link read from disk"
    case shardLogCut = "shard log cut"
    case shardSnapshotInstalled = "shard snapshot installed"
    case rootSnapshotInstalled = "root snapshot installed"
    case coveredByOwnSnapshot = "root snapshot made to cover a shard's"
    case skipped = "root skipped to a peer's snapshot"
    case faultAtStep = "fault after a protocol step"
    case votersChanged = "voters changed"
    case memberRemoved = "member removed"
    case machineLost = "machine lost permanently"
    case replicaMoved = "replica moved"
    case replicaRepaired = "dead replica replaced"
    case moveCanceled = "move canceled"
    case shardsSplit = "shards split"
    case batchOutdated = "commit refused by a split"
    case verdictLogged = "verdict logged"
    case copyFetched = "copy fetched"
    case fetchRepeated = "fetched copy not usable"
    case copyStale = "stale copy"
    case copyDropped = "copy dropped"
    case logEmptied = "former replica's log emptied"

    /// Those that occur only where shards are placed on subsets of the nodes.
    package static let ofPlacement = Array(allCases.drop { $0 != .replicaMoved })
    /// Those of runs in which every shard is on every node.
    package static let ofReplication = Array(allCases.prefix { $0 != .replicaMoved })
    /// Those that runs with the generated workload must reach.
    package static let ofWorkload: [ShardSituation] = [
        .batchInSeveralShards, .rootSnapshotInstalled, .votersChanged, .replicaMoved, .shardsSplit,
        .verdictLogged, .copyFetched,
    ]
}
