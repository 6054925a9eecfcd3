internal import Logging
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Repairs and opens a data directory in the order of `RaftServer.start()`. That takes time, and the machine may crash meanwhile.
final class NodeStartup: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    let executor: SimulatedExecutor
    /// Nil on a witness.
    let tables: SimulatedTables?
    private unowned let machine: ShardMachine
    private unowned let world: ShardWorld

    private var port: SimulatedRepair {
        SimulatedRepair(machine: machine, world: world, executor: executor)
    }

    init(on machine: ShardMachine, in world: ShardWorld) {
        (self.machine, self.world) = (machine, world)
        executor = world.makeExecutor()
        tables = machine.makeTables()
    }

    func open() async throws -> OpenedNode {
        let identity: NodeIdentity = try await port.onDisk { [self] in
            try machine.damage?.restoreIdentity(on: machine.disk)
            try OpenedNode.lock(machine.disk, ShardProcess.directory).release()
            return try NodeIdentity.load(
                fileSystem: machine.disk, directory: ShardProcess.directory,
                settings: machine.settings, draw: world.drawID)
        }
        let opened: OpenedNode
        do {
            opened = try await repairAndOpen(identity, loss: nil)
        } catch let error as RaftError where error.damage == .missingSnapshot {
            opened = try await repairAndOpen(identity, loss: error)
        }
        if let pool = opened.identity.membership?.shardPool {
            try await EmptySnapshotRepair(
                download: port, identity: identity, fileSystem: machine.disk,
                dataDirectory: ShardProcess.directory, logger: .silent
            )
            .repairShards(of: pool, store: opened.store)
        }
        return opened
    }

    private func repairAndOpen(_ identity: NodeIdentity, loss: RaftError?) async throws
        -> OpenedNode
    {
        let (disk, segmentByteCount): (VirtualFileSystem, Int) = (
            machine.disk, world.profile.base.segmentByteCount
        )
        if let database = tables?.database {
            let snapshots: SnapshotStore = try OpenedNode.snapshots(disk, ShardProcess.directory)
            let peers: [String] = port.peers(among: identity.knownMembers(machine.settings))
            try await SnapshotRepair(
                download: port, peers: peers, snapshots: snapshots, stateMachine: database,
                logger: .silent
            ).run(loss: loss) {
                try DurableRaftLog.baseIndex(
                    of: NodeProcess.groupID, fileSystem: disk, directory: NodeProcess.logDirectory,
                    identity: identity.incarnation, segmentByteCount: segmentByteCount)
            }
            try await port.stateFiles.prepare(snapshots, of: database, peers: peers)
            database.setPeers { true }
        }
        return try await port.onDisk { [self] in
            try OpenedNode.open(
                settings: machine.settings, fileSystem: disk, dataDirectory: ShardProcess.directory,
                stateMachine: tables?.database ?? WitnessStateMachine(),
                groupID: NodeProcess.groupID,
                layout: .init(segmentByteCount: segmentByteCount, fillsSegments: false),
                draw: world.drawID)
        }
    }
}
