public import Logging
package import MarbleEnvironment
internal import MarbleFlight
public import MarbleRaft
internal import NIOConcurrencyHelpers
public import NIOCore

/// One node of a Raft group: replicates a user's `RaftStateMachine` with its peers.
///
/// ```swift
/// let config = RaftClusterConfig(clusterID: "counters", nodeEndpoints: ["a:5001", "b:5001", "c:5001"])
/// let server = RaftServer(
///     config: config, transport: ArrowFlightTransport(localEndpoint: "a:5001"),
///     stateMachine: Counter(), dataDirectory: "/var/lib/counter")
/// try await server.start()
/// let result = try await server.propose(ByteBuffer(string: "increment"))
/// ```
public final class RaftServer: Sendable {
    /// The parts of a running node.
    final class Running: Sendable {
        let group: RaftGroup
        let shards: RaftShards
        let peers: RaftPeers
        let lock: any FileLock

        init(group: RaftGroup, shards: RaftShards, peers: RaftPeers, lock: any FileLock) {
            (self.group, self.shards, self.peers, self.lock) = (group, shards, peers, lock)
        }
    }

    enum Phase {
        case idle
        case starting
        case running(Running)
        /// No longer serving, but the data directory is still open.
        case closing
        case stopped
    }

    struct State {
        var phase = Phase.idle
        /// The one shutdown, which all callers of `stop()` wait for.
        var shutdown: Task<Void, Never>?
        var failure: RaftError?
        var failureWaiters: [CheckedContinuation<RaftError?, Never>] = []
    }

    /// The root: the group that has the state machine.
    static let groupID: RaftGroupID = 1

    /// The group's current members, timeouts and limits.
    public var config: RaftClusterConfig { currentConfig.withLockedValue { $0 } }
    /// The transport for Raft messages, started and stopped with the server. If the server was
    /// created with another transport, this one sends through it.
    public let transport: ArrowFlightTransport
    /// The directory that stores the log, the snapshots and the node's identity.
    public let dataDirectory: String
    /// The replicated state machine.
    public let stateMachine: any RaftStateMachine
    /// Any member of the cluster that this node joins when its data directory is new.
    let joinedEndpoint: String?
    /// Whether it does so as a witness.
    let joinsAsWitness: Bool
    let fileSystem: any FileSystem
    let logStoreOverride: (any RaftLogStore)?
    let logger: Logger
    let logLogger: Logger
    let state = NIOLockedValueBox(State())
    private let currentConfig: NIOLockedValueBox<RaftClusterConfig>

    /// Creates a node. Nothing is opened until `start()`.
    ///
    /// - Parameters:
    ///   - config: The same on all nodes. The node's ID is the position of the transport's endpoint
    ///     in `nodeEndpoints`.
    ///   - transport: The node's transport, which must not be shared with another server.
    ///   - stateMachine: The state to replicate.
    ///   - dataDirectory: A directory used only by this node; created if missing.
    ///   - joining: The endpoint of any member of a running cluster. This node joins as a learner,
    ///     unless its data directory has been used before. `config` then needs only this node's
    ///     endpoint.
    ///   - isWitness: Whether the node joins as a witness, which votes but stores no state and
    ///     leaves `stateMachine` unchanged.
    ///   - logLogger: The logger for events of the on-disk log; nil to use `logger`.
    ///   - logStore: A store for the log, such as `MemoryRaftLog`, to use instead of the data
    ///     directory.
    ///   - logger: The logger for the node's events.
    public convenience init(
        config: RaftClusterConfig, transport: ArrowFlightTransport,
        stateMachine: any RaftStateMachine, dataDirectory: String, joining: String? = nil,
        isWitness: Bool = false,
        logStore: (any RaftLogStore)? = nil, logger: Logger = Logger(label: "marble.raft"),
        logLogger: Logger? = nil
    ) {
        self.init(
            config: config, transport: transport, stateMachine: stateMachine,
            fileSystem: PosixFileSystem(), dataDirectory: dataDirectory, joining: joining,
            isWitness: isWitness, logStore: logStore,
            logger: logger, logLogger: logLogger)
    }

    /// Creates a node that uses a custom transport, such as that of a ``RaftMemoryNetwork``.
    ///
    /// - Parameters:
    ///   - config: The same on all nodes.
    ///   - transport: The node's transport. It must not be shared with another server, and is
    ///     closed with this server.
    ///   - endpoint: This node's `host:port` on the transport; one of the `nodeEndpoints` in
    ///     `config`.
    ///   - stateMachine: The state to replicate.
    ///   - dataDirectory: A directory used only by this node; created if missing.
    ///   - logStore: A store for the log, such as `MemoryRaftLog`, to use instead of the data
    ///     directory.
    ///   - logger: The logger for the node's events.
    public convenience init(
        config: RaftClusterConfig, transport: any RaftTransport, endpoint: String,
        stateMachine: any RaftStateMachine, dataDirectory: String,
        logStore: (any RaftLogStore)? = nil, logger: Logger = Logger(label: "marble.raft")
    ) {
        self.init(
            config: config,
            transport: ArrowFlightTransport(
                over: transport, localEndpoint: endpoint, logger: logger),
            stateMachine: stateMachine, dataDirectory: dataDirectory, logStore: logStore,
            logger: logger)
    }

    /// Makes a node whose data directory is in a file system of the caller's.
    package init(
        config: RaftClusterConfig, transport: ArrowFlightTransport,
        stateMachine: any RaftStateMachine, fileSystem: any FileSystem, dataDirectory: String,
        joining: String? = nil, isWitness: Bool = false, logStore: (any RaftLogStore)?,
        logger: Logger, logLogger: Logger? = nil
    ) {
        joinedEndpoint = joining
        joinsAsWitness = isWitness
        currentConfig = NIOLockedValueBox(config)
        self.transport = transport
        self.stateMachine = stateMachine
        self.fileSystem = fileSystem
        self.dataDirectory = dataDirectory
        logStoreOverride = logStore
        self.logger = logger
        self.logLogger = logLogger ?? logger
    }

    var group: RaftGroup? { running?.group }

    var peers: RaftPeers? { running?.peers }

    /// The groups that this node hosts besides the root; nil while it isn't running.
    package var shards: RaftShards? { running?.shards }

    var running: Running? {
        state.withLockedValue {
            guard case .running(let running) = $0.phase else { return nil }
            return running
        }
    }

    /// What all members can do, so that it may be used. Cheap, from any thread.
    package var memberFeatures: RaftFeatures { peers?.memberFeatures ?? RaftFeatures() }

    /// Why this node follows as a learner; nil where it votes, or may come to. Cheap, from any thread.
    package var learnerReason: String? { peers?.learnerReason }

    /// Whether this node has lost Raft state, and is catching up in order to vote again.
    package var isRegainingVote: Bool { peers?.isRegainingVote ?? false }

    /// Where the peers are that this node waits for before it votes, if the cluster has begun without it.
    package var endpointsAwaitedLate: [String] {
        guard let peers, peers.isLate else { return [] }
        return peers.awaitedEndpoints
    }

    /// The endpoints of the peers that belong to another cluster with the same ID.
    package var secondClusterEndpoints: [String] { peers?.secondClusterEndpoints ?? [] }

    /// Changes what can change while the node runs, and keeps what has that value already. From any thread.
    ///
    /// - Parameters:
    ///   - snapshotDistance: how many entries are applied between two snapshots, from the next entries on.
    ///   - leaderPriority: as the other members know it once they have heard of it.
    ///   - transferBytesPerSecond: also for the files that are being sent.
    package func change(
        snapshotDistance: UInt64, leaderPriority: UInt64, transferBytesPerSecond: Int
    ) {
        currentConfig.withLockedValue {
            $0.snapshotDistance = snapshotDistance
            $0.leaderPriority = leaderPriority
            $0.transferBytesPerSecond = transferBytesPerSecond
        }
        group?.input { $0.setSnapshotDistance(snapshotDistance) }
        peers?.setLeaderPriority(leaderPriority)
        transport.transferPace.withLockedValue { $0.bytesPerSecond = transferBytesPerSecond }
    }

    /// Keeps entries in this node's log for a reader of the log; `nil` ends that. From any thread.
    package func retainLog(_ retention: RaftLogRetention?) {
        group?.input { $0.retainLog(retention, now: RaftGroup.now()) }
    }

    // MARK: Writing and reading

    /// Proposes a command and waits until it is committed and applied on this node.
    ///
    /// - Returns: The entry's index and term, and the state machine's outcome.
    /// - Throws: `RaftError` with code `.notLeader` (its `leader` identifies the leader),
    ///   `.outcomeUnknown` if the command may or may not take effect, `.superseded` if it won't,
    ///   `.unavailable`, `.overloaded`, `.tooLarge` or `.stopped`; `.malformed` if the state
    ///   machine is a database that doesn't understand the command.
    public func propose(_ payload: ByteBuffer) async throws -> RaftProposalResult {
        guard let group else { throw RaftGroup.notRunning }
        if let machine = stateMachine as? any RaftEvolvingStateMachine,
            let flaw = type(of: machine).flaw(of: payload)
        {
            throw RaftError(.malformed, "nothing was proposed, because \(flaw)")
        }
        return try await withCheckedThrowingContinuation { continuation in
            let owner = SingleProposal(continuation) { self.naming($0) }
            group.enqueue(
                ProposalQueue.Proposal(
                    payloads: [payload], owner: owner, firstToken: 0, haveLinks: false))
        }
    }

    /// Proposes consecutive commands, from any thread. The owner is told the outcome of each by its token;
    /// the first has `firstToken`.
    ///
    /// Commands reach the log in the order of the calls, whichever threads make them, and the owner is never called from within
    /// the call. A caller may therefore hold a lock to order its proposals.
    ///
    /// - Parameter sequence: the sequence that the commands belong to, if they may take effect only after
    ///   earlier ones.
    /// - Parameter haveLinks: whether each payload ends with `RaftLinks`.
    package func propose(
        _ payloads: [ByteBuffer], owner: any RaftProposalOwner, firstToken: UInt64,
        in sequence: RaftProposalSequence? = nil, haveLinks: Bool = false
    ) {
        guard let group else {
            let tokens = (0..<UInt64(payloads.count)).map { firstToken + $0 }
            Task { owner.proposalsFailed(tokens, RaftGroup.notRunning) }
            return
        }
        group.enqueue(
            ProposalQueue.Proposal(
                payloads: payloads, owner: owner, firstToken: firstToken, sequence: sequence,
                haveLinks: haveLinks))
    }

    /// A linearizable read barrier on any node (ReadIndex, thesis §6.4). Returns once the state
    /// machine has applied every entry that was committed before the call.
    ///
    /// - Returns: A lower bound of the state machine's applied index.
    /// - Throws: `RaftError` with code `.unavailable` if no leader confirms the read in time.
    @discardableResult
    public func readIndex() async throws -> RaftIndex {
        guard let group else { throw RaftGroup.notRunning }
        if let index = group.leasedReadIndex { return index }
        return try await withCheckedThrowingContinuation { continuation in
            group.readIndex { continuation.resume(with: $0) }
        }
    }

    /// Entries of this node's log from `first` on, at most `byteCountMax` payload bytes (but one
    /// entry at least); empty where the log doesn't reach.
    package func entries(from first: RaftIndex, byteCountMax: Int) async throws -> [RaftEntry] {
        try await readLog { store in
            let log = try store.recovery(group: Self.groupID)
            let start = max(first, log.baseIndex + 1)
            guard start <= log.lastIndex else { return [] }
            return try store.entries(
                group: Self.groupID, from: start, through: log.lastIndex, byteCountMax: byteCountMax
            )
        }
    }

    /// What this node's shard logs have for the first links, until that is `byteCountMax` bytes.
    package func pieces(
        of links: [RaftLink], byteCountMax: Int
    ) async throws -> [StoredLinks.Piece] {
        try await readLog { try StoredLinks($0).pieces(of: links, byteCountMax: byteCountMax) }
    }

    private func readLog<Value: Sendable>(
        _ body: @escaping @Sendable (any RaftLogStore) throws -> Value
    ) async throws -> Value {
        guard let group else { throw RaftGroup.notRunning }
        return try await group.log.read(body)
    }

    private func naming(_ error: RaftError) -> RaftError {
        guard error.code == .notLeader, error.leader == nil, let leader else { return error }
        var named = error
        named.leader = leader.endpoint
        return named
    }

    // MARK: Views

    /// The leader, as far as this node knows. Cheap and thread-safe.
    public var leader: RaftLeader? {
        guard let running,
            let id = running.group.published.withLockedValue({ $0.leaderID })
        else { return nil }
        return RaftLeader(nodeID: id, endpoint: running.peers.endpoint(of: id))
    }

    /// Where clients reach another member, as far as this node knows; nil while this one isn't running.
    package func clientEndpoint(of peer: RaftNodeID) -> Endpoint? {
        peers?.clientEndpoint(of: peer)
    }

    /// Whether this node is a witness, which stores no state; false while the node isn't running.
    /// Cheap and thread-safe.
    public var isWitness: Bool { group?.isWitness ?? false }

    /// This node's ID; nil while the node isn't running. Cheap and thread-safe.
    public var nodeID: RaftNodeID? { peers?.nodeID }

    /// Whether this node considers itself the leader. Cheap and thread-safe.
    public var isLeader: Bool {
        group?.published.withLockedValue { $0.role == .leader } ?? false
    }

    /// The term in which this node leads, as far as it knows; nil if it doesn't lead. Cheap, from any thread.
    package var leadingTerm: RaftTerm? {
        group?.published.withLockedValue { $0.role == .leader ? $0.term : nil }
    }

    /// The index of the last entry that the state machine has applied. Cheap and thread-safe.
    public var appliedIndex: RaftIndex {
        group?.published.withLockedValue { $0.appliedIndex } ?? 0
    }

    /// This node's Raft and transport counters.
    public var metrics: RaftMetrics { transport.metrics }

    /// The data directory and the node that it belongs to, for messages.
    var storageName: String { "\(dataDirectory) on node \(transport.localEndpoint)" }

    /// What Raft knows to be wrong with this node. It waits neither for the disk nor for the event loop.
    package var condition: NodeCondition {
        var condition: NodeCondition = NodeCondition()
        condition.damagedFileCount =
            (stateMachine as? any RaftRepairableStateMachine)?.damagedFiles.count ?? 0
        condition.unreachablePeers = brokenLinks.map(\.peer)
        condition.isRegainingVote = isRegainingVote
        guard let running else { return condition }
        (condition.stall, condition.diskWait) = running.group.published.withLockedValue {
            ($0.stall, $0.diskWait)
        }
        return condition
    }

    /// The health of the node's components.
    public var health: [HealthComponent: HealthStatus] {
        guard let group, let peers else {
            let isStarting = state.withLockedValue { state in
                if case .starting = state.phase { true } else { false }
            }
            return [
                .raft: .unhealthy(
                    reason: isStarting
                        ? "the server is starting; wait for it"
                        : "the server isn't running; start it")
            ]
        }
        var health = transport.health
        let published = group.published.withLockedValue { $0 }
        let judge = GroupHealth(
            published: published, config: config, storageName: storageName, now: RaftGroup.now(),
            awaitedEndpoints: peers.isLate ? [] : peers.awaitedEndpoints,
            isLedByWitness: published.leaderID.map(peers.isWitness) ?? false)
        health[.log] = judge.log
        health[.leader] = judge.leader
        health[.state] = judge.state
        return health
    }

    /// This node's current view of the group.
    public var status: RaftStatus {
        get async throws {
            guard let group, let peers else { throw RaftGroup.notRunning }
            return try await group.eventLoop.submit { RaftStatus(group, peers: peers) }.get()
        }
    }
}

/// One proposal with one waiting caller.
final class SingleProposal: RaftProposalOwner {
    private let continuation: CheckedContinuation<RaftProposalResult, any Error>
    private let completing: @Sendable (RaftError) -> RaftError

    init(
        _ continuation: CheckedContinuation<RaftProposalResult, any Error>,
        completing: @escaping @Sendable (RaftError) -> RaftError = { $0 }
    ) {
        self.continuation = continuation
        self.completing = completing
    }

    func proposalsApplied(_ results: [RaftProposalResult]) {
        for result in results { continuation.resume(returning: result) }
    }

    func proposalsFailed(_ tokens: [UInt64], _ error: RaftError) {
        for _ in tokens { continuation.resume(throwing: completing(error)) }
    }
}
