/// A state machine whose damaged files can be replaced by a peer's newer state, when no peer has those files any more.
package protocol RaftRepairableStateMachine: RaftFileStateMachine {
    /// The names of the files that are known to be damaged. Cheap, from any thread.
    var damagedFiles: Set<String> { get }

    /// Whether the cause of `failure` is a damaged file.
    var hasFailedOfDamage: Bool { get }

    /// Whether the state lacks a part that a lost file has cost, so that no snapshot can be made. Cheap, from any
    /// thread.
    var isIncomplete: Bool { get }

    /// The last entry that was applied to an incomplete state without peers, and so may have another effect on a node
    /// that replays it; 0 if there is none. Blocks.
    var lastAssumedIndex: UInt64 { get }

    /// Reports that no peer has supplied some files. From the first call on, even with no names, damage that can't be
    /// repaired costs only the part of the state that needs it, instead of causing a `failure`. Blocks.
    func giveUp(on names: Set<String>)

    /// Describes the current state. From any thread.
    var outline: StateOutline { get }

    /// Describes a snapshot of any node, with that node's shards.
    func outline(of snapshot: any RaftSnapshotSource) throws -> StateOutline

    /// Sets what reports whether other nodes have a state. If so, reads fail with a retryable error on damage.
    func setPeers(exist: @escaping @Sendable () -> Bool)

    /// Reads all files, so that the damaged ones count as missing. Only before the first restore.
    func verifyFiles()

    /// Retains the undamaged files of a replacement until no file is damaged, and returns those that aren't here.
    func reserve(_ files: [RaftStateFile]) throws -> [RaftStateFile]

    /// Drops this node's copies of shards, unless these have been split. Before the first restore, has that skip them.
    func abandon(_ shards: ShardSet, of shardCount: Int)
}
