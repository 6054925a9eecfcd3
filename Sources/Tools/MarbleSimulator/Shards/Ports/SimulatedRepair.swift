internal import Logging
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Brings a starting or running node the files of its running peers, each in one piece.
struct SimulatedRepair: RepairPort, @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    let machine: ShardMachine
    let world: ShardWorld
    let executor: SimulatedExecutor

    var rootGroupID: RaftGroupID { NodeProcess.groupID }
    var now: RaftInstant { machine.clock.instant(at: world.now) }
    var window: ParallelFiles.Window { ParallelFiles.Window() }

    var stateFiles: StateFileRepair {
        StateFileRepair(
            download: self, fileSystem: machine.disk, dataDirectory: ShardProcess.directory,
            logger: .silent)
    }

    func peers(among members: RaftMembers) -> [String] {
        members.dataNodes.filter { $0 != machine.id }.map(SimulatedNode.endpoint)
    }

    func sleep(for duration: Duration) async throws {
        try await executor.sleep(for: VirtualNanoseconds(duration))
    }

    func onDisk<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws
        -> Value
    {
        try await executor.sleep(for: world.random.next(below: .milliseconds(1)))
        while machine.diskState == .hung { try await executor.sleep(for: DiskState.pollInterval) }
        try Task.checkCancellation()
        return try body()
    }

    func listen() {}

    func shuffled(_ peers: [String]) -> [String] {
        peers.map { (world.random.next(), $0) }.sorted(by: <).map(\.1)
    }

    func nearestFirst(_ peers: [String]) -> [String] { peers }

    func isNotFound(_ error: any Error) -> Bool { (error as? EngineError)?.code == .notFound }

    func message(of error: any Error) -> String { "\(error)" }

    func snapshotHead(_ name: SnapshotStore.Name, of group: RaftGroupID, from endpoint: String)
        async throws -> SnapshotHead
    {
        let file: ByteBuffer = try await snapshot(
            name, of: ShardPool.shard(ofGroup: group), from: endpoint)
        guard let head = try SnapshotHead(file, of: name == .fresh ? .newest : name) else {
            throw RaftError(.malformed, "\(endpoint) sent only part of a snapshot")
        }
        return head
    }

    func fetchSnapshot(
        _ name: SnapshotStore.Name, into snapshots: SnapshotStore,
        of stateMachine: (any RaftFileStateMachine)?, from endpoint: String
    ) async throws {
        let file: ByteBuffer = try await snapshot(name, of: nil, from: endpoint)
        let receiver: SnapshotReceiver = try snapshots.receive(name)
        defer { receiver.close() }
        if receiver.byteCount == 0 { try receiver.append(file) }
        if let stateMachine {
            for missing in try stateMachine.missingFiles(for: receiver.checkedSource()) {
                try await fetch(missing, of: stateMachine, from: endpoint)
            }
        }
        try receiver.adopt()
        world.meet(stateMachine == nil ? .replacementSought : .snapshotFetchedAgain, on: machine.id)
    }

    func fetch(
        _ file: RaftStateFile, of stateMachine: any RaftFileStateMachine, from endpoint: String
    ) async throws {
        let offset: UInt64 = try await onDisk { try stateMachine.receivedByteCount(of: file) }
        let rest: ByteBuffer = try await ask(endpoint) {
            try $0.tables?.database.readFile(file.name, at: offset, byteCountMax: 1 << 20)
        }
        try await onDisk {
            try stateMachine.receive(rest, of: file, at: offset)
            try stateMachine.finishReceiving(file)
        }
        world.meet(.fileFetchedAgain, on: machine.id)
    }

    private func snapshot(_ name: SnapshotStore.Name, of shard: Int?, from endpoint: String)
        async throws -> ByteBuffer
    {
        try await ask(endpoint) { server in
            if name == .fresh {
                try await RootSnapshots(SimulatedPlacement(server)).make(
                    forgettingMissesOf: [], awaitsSecuring: false)
            }
            guard let replica = server.replica(of: shard) else { return nil }
            if shard != nil, let file = replica.driver.emptySnapshot(name) { return file }
            let found: SnapshotStore.Name? =
                try name.index == 0 ? replica.snapshots.current() : name
            return try found.map {
                try replica.snapshots.read($0, at: 0, byteCountMax: 1 << 30).bytes
            }
        }
    }

    /// A peer that can't read something answers `notFound`.
    private func ask(
        _ endpoint: String, _ read: @escaping @Sendable (ShardProcess) async throws -> ByteBuffer?
    ) async throws -> ByteBuffer {
        try await executor.sleep(for: world.random.next(below: world.profile.base.delayMax))
        guard
            let server = world.processes.first(where: { SimulatedNode.endpoint($0.id) == endpoint }
            ),
            world.connects(
                machine.id, to: server.id,
                through: machine.process?.router.routes.relay(to: server.id)),
            let answer = await SimulatedCluster.Node(process: server).perform(
                timeout: .seconds(3), { _ in try await read(server) })
        else { throw EngineError(.unavailable, "\(endpoint) doesn't answer") }
        try Task.checkCancellation()
        guard let bytes = try? answer.get() else {
            throw EngineError(.notFound, "\(endpoint) has no such file")
        }
        return bytes
    }
}

extension Logger {
    static let silent: Logger = Logger(label: "marble") { _ in SwiftLogNoOpLogHandler() }
}
