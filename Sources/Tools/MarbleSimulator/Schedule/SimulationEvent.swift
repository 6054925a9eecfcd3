internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Something that is due at some virtual time. An event for a node names the incarnation that it is
/// for: what was meant for a process that crashed since then is dropped.
enum SimulationEvent: Sendable {
    /// Over a connection that the receiver has answered in this incarnation.
    case deliver(WireMessage, SimulatedLink.Attempt, incarnation: UInt64)
    case greeting(SimulatedLink.Attempt, ByteBuffer)
    /// The incarnation is that of the node that answers.
    case answer(SimulatedLink.Attempt, Result<ByteBuffer, PeerRecords.Refusal>, incarnation: UInt64)
    case greetingTimeout(SimulatedLink.Attempt)
    case connectionBroke(SimulatedLink.Attempt)
    case redial(SimulatedLink.Attempt)
    /// A node that has started waits no longer for peers that don't answer.
    case waited(node: RaftNodeID, incarnation: UInt64)
    case identityWrite(node: RaftNodeID, incarnation: UInt64)
    case identityRetry(node: RaftNodeID, incarnation: UInt64)
    case rejoin(node: RaftNodeID, incarnation: UInt64)
    case tick(node: RaftNodeID, incarnation: UInt64)
    /// The node's log thread takes all that has gathered, writes and syncs.
    case logRun(node: RaftNodeID, incarnation: UInt64)
    /// The node's log thread reports what it has done.
    case logDone(node: RaftNodeID, incarnation: UInt64)
    /// The node's log thread looks again for space on a full disk.
    case logRetry(node: RaftNodeID, incarnation: UInt64)
    /// The space that `filling` took on the node's disk is free again; fillings are counted from 1.
    case diskFreed(node: RaftNodeID, filling: Int)
    case applyDone(node: RaftNodeID, incarnation: UInt64)
    /// The node's threads write tables' files.
    case fileJobs(node: RaftNodeID, incarnation: UInt64)
    case snapshotWrite(node: RaftNodeID, incarnation: UInt64)
    case snapshotFetch(SnapshotFetch)
    case snapshotPart(SnapshotFetch, ByteBuffer, fileByteCount: UInt64)
    case snapshotFetchFailed(SnapshotFetch)
    case snapshotRestore(SnapshotFetch)
    case restart(node: RaftNodeID, incarnation: UInt64)
    case clientStart(client: Int)
    case clientTimeout(client: Int, operation: UInt64)
    case fault
    /// Something goes wrong for a node at a moment that matters.
    case faultAtMoment(node: RaftNodeID, incarnation: UInt64)

    var node: RaftNodeID? {
        switch self {
        case .deliver(_, let attempt, _), .greeting(let attempt, _): attempt.peer
        case .answer(let attempt, _, _), .greetingTimeout(let attempt),
            .connectionBroke(let attempt), .redial(let attempt):
            attempt.node
        case .waited(let node, _), .identityWrite(let node, _), .identityRetry(let node, _),
            .rejoin(let node, _), .tick(let node, _), .logRun(let node, _),
            .logDone(let node, _), .logRetry(let node, _), .diskFreed(let node, _),
            .applyDone(let node, _), .fileJobs(let node, _), .snapshotWrite(let node, _),
            .restart(let node, _), .faultAtMoment(let node, _):
            node
        case .snapshotFetch(let fetch): fetch.peer
        case .snapshotPart(let fetch, _, _), .snapshotFetchFailed(let fetch),
            .snapshotRestore(let fetch):
            fetch.node
        case .clientStart, .clientTimeout, .fault: nil
        }
    }

    /// Tells kinds apart in the trace's hash.
    var code: UInt64 {
        switch self {
        case .deliver: 1
        case .connectionBroke: 2
        case .tick: 3
        case .logRun: 4
        case .logDone: 5
        case .applyDone: 6
        case .snapshotWrite: 7
        case .snapshotFetch: 8
        case .snapshotPart: 9
        case .snapshotFetchFailed: 10
        case .snapshotRestore: 11
        case .restart: 12
        case .clientStart: 13
        case .clientTimeout: 14
        case .fault: 15
        case .faultAtMoment: 16
        case .answer: 17
        case .logRetry: 18
        case .diskFreed: 19
        case .fileJobs: 20
        case .greeting: 21
        case .greetingTimeout: 22
        case .redial: 23
        case .waited: 24
        case .identityWrite: 25
        case .identityRetry: 26
        case .rejoin: 27
        }
    }
}

/// One pull of a peer's snapshot: asked for and answered part by part.
struct SnapshotFetch: Sendable {
    var node: RaftNodeID
    var incarnation: UInt64
    var peer: RaftNodeID
    var name: SnapshotStore.Name
    /// Tells a late part of an attempt that was given up from those of the current one.
    var attempt: UInt64
    var offset: UInt64 = 0
}

extension SimulationEvent: CustomStringConvertible {
    var description: String {
        switch self {
        case .deliver(let message, let attempt, _): "\(attempt.node) -> \(attempt.peer): \(message)"
        case .greeting(let attempt, _): "\(attempt.node) -> \(attempt.peer): greeting"
        case .answer(let attempt, _, _): "\(attempt.peer) -> \(attempt.node): answer to a greeting"
        case .greetingTimeout(let attempt):
            "\(attempt.node): time is up for greeting \(attempt.peer)"
        case .connectionBroke(let attempt): "\(attempt.node): connection to \(attempt.peer) broke"
        case .redial(let attempt): "\(attempt.node): calls \(attempt.peer) again"
        case .waited(let node, _): "\(node): waits no longer for silent peers"
        case .identityWrite(let node, _): "\(node): writes its identity"
        case .identityRetry(let node, _): "\(node): may write its identity again"
        case .rejoin(let node, _): "\(node): tries to regain its vote"
        case .tick(let node, _): "\(node): tick"
        case .logRun(let node, _): "\(node): log writes and syncs"
        case .logDone(let node, _): "\(node): log reports"
        case .logRetry(let node, _): "\(node): log looks for space"
        case .diskFreed(let node, _): "\(node): disk has space"
        case .applyDone(let node, _): "\(node): applied"
        case .fileJobs(let node, _): "\(node): writes tables' files"
        case .snapshotWrite(let node, _): "\(node): writes a snapshot"
        case .snapshotFetch(let fetch):
            "\(fetch.peer): asked by \(fetch.node) for snapshot \(fetch.name.index) at \(fetch.offset)"
        case .snapshotPart(let fetch, let bytes, let total):
            "\(fetch.node): gets \(bytes.readableBytes) of \(total) bytes of snapshot \(fetch.name.index)"
        case .snapshotFetchFailed(let fetch): "\(fetch.node): no snapshot \(fetch.name.index)"
        case .snapshotRestore(let fetch): "\(fetch.node): restores snapshot \(fetch.name.index)"
        case .restart(let node, _): "\(node): restarts"
        case .clientStart(let client): "client \(client) goes on"
        case .clientTimeout(let client, _): "client \(client) gives up waiting"
        case .fault: "fault"
        case .faultAtMoment(let node, _): "fault of node \(node) at this moment"
        }
    }
}
