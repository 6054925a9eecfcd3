/// A situation that runs with shards must reach, or their checks prove little.
package enum ShardSituation: String, CaseIterable, Sendable {
    case batchCommitted = "batch committed"
    case batchInSeveralShards = "batch in several shards"
    case batchInlined = "batch inlined in its record"
    case commitShared = "commit request of several streams"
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
    case logBackfilled = "root entries fetched from a follower"
    case oneWayPartition = "one-way partition"
    case partialPartition = "partial partition"
    case linkRelayed = "link relayed"
    case diskSlow = "slow disk"
    case diskHung = "hung disk"
    case diskFull = "full disk"
    case bitFlipped = "bit flipped"
    case fileTruncated = "file truncated"
    case fileRemoved = "file removed"
    case logDamaged = "log segment damaged"
    case rootSnapshotDamaged = "root snapshot damaged"
    case shardSnapshotDamaged = "shard snapshot damaged"
    case tableFileDamaged = "table file damaged"
    case identityDamaged = "identity damaged"
    case damagedDuringMove = "damage during a move"
    case damagedDuringSplit = "damage during a split"
    case damageRepaired = "damage repaired"
    case fileFetchedAgain = "file fetched for a repair"
    case snapshotFetchedAgain = "root snapshot fetched for a repair"
    case replacementSought = "newer state sought for a lost file"
    case restartedToRepair = "restart for a repair"
    case voteRegained = "vote regained"
    case deadForGood = "replicas of a dead node rebuilt"
    case hungForGood = "replicas of a hung disk rebuilt"
    case slowForGood = "replicas of a slow disk rebuilt"
    case fullForGood = "replicas of a full disk rebuilt"
    case cutOffForGood = "node cut off for good and kept"
    case allDisksSlow = "all disks slow and all nodes kept"
    case journalFileDamaged = "journal file damaged"
    case indexFileDamaged = "index file damaged"
    case roundPassedOn = "round passed on"
    case restartedToReplay = "restart for a shard with only stale copies"
    case promotionDiscovered = "lagging replica learns from the leader that it votes"

    /// Those that occur only where shards are placed on subsets of the nodes.
    package static let ofPlacement = Array(
        allCases.drop { $0 != .replicaMoved }.prefix { $0 != .oneWayPartition })
    /// Those of distributed runs with partial failures.
    package static let ofPartialFailures: [ShardSituation] = Array(
        allCases.drop { $0 != .oneWayPartition }.prefix { $0 != .journalFileDamaged })
    /// Only the tables of the generated workload have these files.
    package static let ofWorkloadFiles: [ShardSituation] = [.journalFileDamaged, .indexFileDamaged]
    /// Those of runs in which every shard is on every node.
    package static let ofReplication = Array(allCases.prefix { $0 != .replicaMoved })
    /// Those that runs with the generated workload must reach.
    package static let ofWorkload: [ShardSituation] = [
        .batchInSeveralShards, .rootSnapshotInstalled, .votersChanged, .replicaMoved, .shardsSplit,
        .verdictLogged, .copyFetched, .roundPassedOn,
    ]
}
