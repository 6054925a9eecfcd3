internal import MarbleEnvironment
internal import MarbleRaft

/// A defect that is built into the simulated nodes on purpose, to show that a distributed run finds it.
package enum PlantedPlacementBug: String, Sendable, CaseIterable {
    /// A node reports a fetched shard as durable without writing a snapshot.
    case securesWithoutSnapshot = "secures-without-snapshot"
}

/// The settings of a cluster that places its shards on subsets of the nodes.
struct PlacementProfile {
    /// The most data nodes at one time.
    static let nodeCountMax = 7

    var replicaCount = 3
    var repairDelay: Duration = .seconds(300)
    /// 0 if the nodes have no zones.
    var zoneCount: UInt64 = 0
    /// When the cluster begins to grow.
    var growthTime: VirtualNanoseconds = 0
    /// How long it takes at most to fetch the files of a shard.
    var fetchTimeMax: VirtualNanoseconds = 1
    var plantedBug: PlantedPlacementBug?

    init() {}

    init(random: inout SplitMix64, plantedBug: PlantedPlacementBug?) {
        replicaCount = random.pick([3, 3, 3, 3, 2, 1])
        repairDelay = .seconds(random.pick([3, 6]))
        zoneCount = random.pick([0, 0, 2, 3])
        growthTime = .milliseconds(random.pick([0, 500, 2000]))
        fetchTimeMax = .milliseconds(random.pick([1, 50, 500]))
        self.plantedBug = plantedBug
    }

    func zone(of node: RaftNodeID) -> String { zoneCount == 0 ? "" : "zone \(node % zoneCount)" }
}
