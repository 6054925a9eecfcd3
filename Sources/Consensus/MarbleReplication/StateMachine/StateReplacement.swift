package import MarbleRaft

/// The files that one node's state consists of.
package struct StateOutline: Sendable {
    /// The last command in the state.
    package var index: RaftIndex = 0
    /// The files of the tables that every node has.
    package var commonFiles: [RaftStateFile] = []
    /// By shard; empty unless the state is distributed.
    package var shardFiles: [[RaftStateFile]] = []
    /// The shards that are current in all tables.
    package var held: ShardSet = []

    package init() {}

    package var shardCount: Int { shardFiles.count }

    package func usesAny(of names: Set<String>) -> Bool {
        hasCommonFile(in: names) || !shards(using: names).isEmpty
    }

    fileprivate func hasCommonFile(in names: Set<String>) -> Bool {
        commonFiles.contains { names.contains($0.name) }
    }

    fileprivate func shards(using names: Set<String>) -> ShardSet {
        ShardSet(
            shards: shardFiles.indices.filter { shard in
                shardFiles[shard].contains { names.contains($0.name) }
            })
    }
}

/// What takes the place of files that no node can supply. It never gives up rows that no peer has.
package enum StateReplacement: Sendable, Equatable {
    /// Drop these shards and fetch them again. The values are the positions of offers that hold them.
    case shards([Int: Int])
    /// Install the offer at this position.
    case snapshot(Int)

    /// Nil if the offers don't suffice, or if the state needs none of the lost files.
    ///
    /// - Parameter offers: the states of peers.
    package init?(of own: StateOutline, lost: Set<String>, offers: [StateOutline]) {
        guard own.usesAny(of: lost) else { return nil }
        let intact: [ShardSet] = offers.map { $0.held.subtracting($0.shards(using: lost)) }
        func holders(of shards: [Int], asOf state: StateOutline) -> [Int: Int]? {
            var holders: [Int: Int] = [:]
            for shard in shards {
                holders[shard] = offers.indices.first {
                    offers[$0].index >= state.index && offers[$0].shardCount == state.shardCount
                        && intact[$0][shard]
                }
            }
            return holders.count == shards.count ? holders : nil
        }
        if !own.hasCommonFile(in: lost),
            let found = holders(of: own.shards(using: lost).shards, asOf: own)
        {
            self = .shards(found)
            return
        }
        // A peer's snapshot has none of this node's shards, so every shard must be on a peer.
        let position: Int? = offers.firstIndex { offer in
            offer.index >= own.index && !offer.hasCommonFile(in: lost)
                && holders(of: Array(0..<offer.shardCount), asOf: offer) != nil
        }
        guard let position else { return nil }
        self = .snapshot(position)
    }
}
