internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// One run of a node's software on a `SimulatedNode`: the driver, log, snapshot store and records of peers of
/// production, and the part of its shell that production does with threads.
final class NodeProcess {
    static let groupID: RaftGroupID = 1
    static let directory = "/node"
    static let logDirectory = "/node/log"
    static let snapshotDirectory = "/node/snapshots"
    private static let stateDirectory = "/node/state"

    let snapshots: SnapshotStore
    let machine: NodeStateMachine
    /// Where the state machine keeps its state by itself; nil if it doesn't.
    private let ownStates: SnapshotStore?
    /// How far that is durable, as far as this process knows.
    private(set) var durableIndex: RaftIndex = 0
    let ports = RecordingPorts()
    let driver: RaftDriver
    let recovered: RaftDriver.Recovered
    /// Whether the directory has shown a loss at the start.
    let hasFoundLoss: Bool
    /// The log's entries as they were read back at the start.
    let recoveredLog: ShadowLog

    // Peers.
    var peers: PeerRecords
    var links: [RaftNodeID: SimulatedLink] = [:]
    var attemptCount: UInt64 = 0
    /// Those that wait for the answer to their greeting, by token.
    var callers: [UInt64: SimulatedLink.Attempt] = [:]
    var savedIdentity: NodeIdentity
    var unsavedIdentity: NodeIdentity?

    // The log thread.
    private let logRunner: LogJobRunner
    var logJobs: [LogJob] = []
    var isLogBusy = false
    /// What the log has said since that was last reported.
    let logReports = LogReports()
    /// The log's thread looks again for space at some time.
    var isLogRetryScheduled = false

    // The apply thread.
    var applying: (entries: [RaftEntry], through: RaftIndex)?
    var appliedThrough: RaftIndex

    /// The threads that write tables' files have something to do, and will do it at some time.
    var isFileJobScheduled = false

    // Snapshots.
    var capture:
        (name: SnapshotStore.Name, capture: any RaftSnapshotCapture, members: RaftMembers?)?
    var checkpoint: RaftCheckpoint?
    var receiver: SnapshotReceiver?
    var fetchAttempt: UInt64 = 0

    /// When the tick of the driver that was scheduled last is due.
    var tickDue: VirtualNanoseconds?

    /// Starts with what the disk holds.
    init(
        disk: VirtualFileSystem, settings: MemberSettings, segmentByteCount: Int,
        sealedRowCount: Int?,
        configuration: RaftDriver.Configuration, now: RaftInstant, draw: () -> UInt64
    ) throws(RaftError) {
        try OpenedNode.lock(disk, Self.directory).release()
        machine = NodeStateMachine(disk: disk, sealedRowCount: sealedRowCount)
        ownStates = configuration.isStateDurable ? try Self.loadState(machine, from: disk) : nil
        let opened = try OpenedNode.open(
            settings: settings, fileSystem: disk, dataDirectory: Self.directory,
            stateMachine: machine, groupID: Self.groupID,
            layout: .init(segmentByteCount: segmentByteCount, fillsSegments: false), draw: draw)
        let store = opened.store
        snapshots = opened.snapshots
        logRunner = LogJobRunner(store: store)
        recovered = opened.recovered
        savedIdentity = opened.identity
        hasFoundLoss = opened.loss != nil
        peers = PeerRecords(opened, settings: settings)
        var configuration = configuration
        opened.configure(&configuration, settings: settings)
        recoveredLog = try Self.readBack(store)
        appliedThrough = recovered.appliedIndex
        driver = RaftDriver(
            configuration: configuration, recovered: recovered, ports: ports, now: now)
    }

    private static func readBack(_ store: any RaftLogStore) throws(RaftError) -> ShadowLog {
        let found = try store.recovery(group: groupID)
        var log = ShadowLog(baseIndex: found.baseIndex, baseTerm: found.baseTerm)
        guard found.lastIndex > found.baseIndex else { return log }
        let entries = try store.entries(
            group: groupID, from: found.baseIndex + 1, through: found.lastIndex, byteCountMax: .max)
        for entry in entries { log.append(ShadowEntry(entry)) }
        return log
    }

    // MARK: A state that is durable by itself

    private static func loadState(
        _ machine: NodeStateMachine, from disk: VirtualFileSystem
    ) throws(RaftError) -> SnapshotStore {
        let states = try SnapshotStore(fileSystem: disk, directory: stateDirectory)
        guard let name = try states.newest() else { return states }
        do { try machine.restore(from: states.source(name), index: name.index) } catch {
            throw RaftError(.storage, "the state can't be read: \(error)")
        }
        return states
    }

    /// Makes the state durable, unless the disk fails.
    func saveState() {
        let name = SnapshotStore.Name(index: machine.lastApplied, term: 0)
        guard name.index > 0, (try? ownStates?.write(name, machine.snapshot())) != nil
        else { return }
        durableIndex = name.index
    }

    /// Makes the checkpoint durable; nil when that failed.
    func writeCheckpoint() -> SnapshotStore.Name? {
        defer { checkpoint = nil }
        guard let checkpoint, (try? snapshots.write(checkpoint)) != nil else { return nil }
        return checkpoint.name
    }

    // MARK: Log thread

    /// Writes and syncs once for all that has gathered; `logReports` are to be handed on afterwards.
    /// True when something waits for space.
    func runLog() -> Bool {
        let jobs = logJobs
        logJobs = []
        return logRunner.run(jobs)
    }

    // MARK: Snapshots

    /// Makes the capture durable; nil when that failed.
    func writeSnapshot() -> SnapshotStore.Name? {
        guard let (name, capture, members) = capture else { return nil }
        self.capture = nil
        guard finishFiles() else { return nil }
        do {
            try snapshots.write(name, capture, members: members, keeping: driver.offeredIndices)
            machine.snapshotsKept(try snapshots.indices())
        } catch { return nil }
        return name
    }

    /// What only an older snapshot names may go, once the driver offers the newest one.
    func removeOldSnapshots(_ newest: SnapshotStore.Name) {
        do {
            try snapshots.removeOlder(
                than: newest, keeping: driver.offeredIndices, keepsPrevious: false)
            machine.snapshotsKept(try snapshots.indices())
        } catch {}
    }

    /// In production a snapshot's thread waits for the files that it names, which others write. False if the disk
    /// doesn't take them.
    private func finishFiles() -> Bool {
        guard let database = machine.database?.production else { return true }
        database.runFileJobs(merges: false)
        let open = database.storage.compactions.filter { $0.state != .done }
        // A merge of what another one is yet to write waits for that one.
        if open.count > 1 { database.runFileJobs() }
        let left = database.storage.compactions.filter { $0.state != .done }
        return left.allSatisfy { !$0.mergedRunIDs.isEmpty } && left.count < 2
    }

    /// Starts to receive a snapshot, or resumes that. Returns the offset of the part to ask for; nil when
    /// the disk fails.
    func beginReceiving(_ name: SnapshotStore.Name) -> UInt64? {
        receiver?.close()
        receiver = try? snapshots.receive(name)
        return receiver?.byteCount
    }

    /// Stores a part. Returns false when the disk fails.
    func receive(_ part: ByteBuffer) -> Bool {
        do { try receiver?.append(part) } catch { return false }
        return true
    }

    /// Fetches the files that a received snapshot names and this node lacks. False if the peer or the disk fails.
    ///
    /// - Parameter breaksOff: whether the peer stops answering after the first part.
    func receiveFiles(from peer: NodeProcess?, breaksOff: Bool) -> Bool {
        guard let receiver else { return true }
        return Self.receiveFiles(of: receiver, into: machine, from: peer, breaksOff: breaksOff)
    }

    static func receiveFiles(
        of receiver: SnapshotReceiver, into machine: NodeStateMachine, from peer: NodeProcess?,
        breaksOff: Bool
    ) -> Bool {
        guard machine.database != nil else { return true }
        do {
            for file in try machine.missingFiles(for: receiver.checkedSource()) {
                guard let peer else { return false }
                var offset = try machine.receivedByteCount(of: file)
                while true {
                    let part = try peer.machine.readFile(
                        file.name, at: offset, byteCountMax: Self.filePartByteCount)
                    guard part.readableBytes > 0 else { break }
                    try machine.receive(part, of: file, at: offset)
                    offset += UInt64(part.readableBytes)
                    if breaksOff { return false }
                }
                try machine.finishReceiving(file)
            }
            return true
        } catch { return false }
    }

    private static let filePartByteCount = 4096

    /// Checks what was received and makes it durable.
    func adoptReceived() -> Bool {
        guard let receiver else { return false }
        self.receiver = nil
        do { try receiver.adopt() } catch { return false }
        return true
    }

    /// Returns what the snapshot says of the group's members; nil when it can't be restored.
    func restore(_ name: SnapshotStore.Name) -> RaftMembers?? {
        do {
            let source = try snapshots.source(name)
            let members = source.members
            guard name.index > appliedThrough else { return .some(members) }
            try machine.restore(from: source, index: name.index)
            machine.snapshotsKept(try snapshots.indices())
            appliedThrough = name.index
            return .some(members)
        } catch { return nil }
    }
}
