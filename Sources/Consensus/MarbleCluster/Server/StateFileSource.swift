internal import MarbleFlight
internal import MarbleRaft
internal import NIOCore

/// Gives peers this node's snapshot and files while it waits for those that it lacks: the peers may be waiting, too.
final class StateFileSource: RaftTransportReceiver {
    private let stateMachine: any RaftFileStateMachine
    private let snapshots: SnapshotStore
    private let thread: BlockingThread

    init(_ stateMachine: any RaftFileStateMachine, snapshots: SnapshotStore, thread: BlockingThread)
    {
        self.stateMachine = stateMachine
        self.snapshots = snapshots
        self.thread = thread
    }

    func greet(_ hello: RaftHello) async throws(FlightError) -> RaftHello {
        throw RaftInboundStream.starting
    }

    func received(
        _ batch: RaftBatch, group: RaftGroupID, from peer: RaftNodeID, byteCount: Int
    ) {}

    func readSnapshot(
        _ name: SnapshotStore.Name, group: RaftGroupID, at offset: UInt64
    ) async throws -> ByteBuffer {
        guard group == RaftServer.groupID else { throw RaftInboundStream.starting }
        return try await Self.read(name, in: snapshots, at: offset, on: thread).part
    }

    /// A part of a snapshot's file for a peer, and which snapshot that is; empty at its end.
    static func read(
        _ wanted: SnapshotStore.Name, in snapshots: SnapshotStore, at offset: UInt64,
        on thread: BlockingThread
    ) async throws -> (name: SnapshotStore.Name, part: ByteBuffer) {
        do {
            return try await thread.run {
                let name = try wanted == .newest ? snapshots.current() ?? wanted : wanted
                return (name, try snapshots.read(name, at: offset, byteCountMax: 1 << 20).bytes)
            }
        } catch let error as RaftError {
            throw FlightError(
                .notFound,
                "snapshot \(wanted.index) is no longer available on this node: \(error.message)",
                cause: error)
        }
    }

    func readStateFile(
        _ name: String, group: RaftGroupID, at offset: UInt64
    ) async throws -> ByteBuffer {
        try await Self.read(name, of: stateMachine, at: offset, on: thread)
    }

    /// A part of a file for a peer.
    static func read(
        _ name: String, of stateMachine: any RaftFileStateMachine, at offset: UInt64,
        on thread: BlockingThread
    ) async throws -> ByteBuffer {
        do {
            return try await thread.run {
                try stateMachine.readFile(name, at: offset, byteCountMax: 1 << 20)
            }
        } catch {
            throw FlightError(
                .notFound, "the file \(name) is not available on this node: \(error)", cause: error)
        }
    }

    func join(_ request: RaftJoin.Request) async throws -> RaftJoin.Reply {
        throw RaftInboundStream.starting
    }

    func closePeerStreams() async {}

    var health: [HealthComponent: HealthStatus] { [:] }
}
