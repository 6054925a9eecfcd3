internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// The gateway's side of writes to shards, which all streams of a node share. It takes pieces to their shards' leaders, and
/// records to the root's. Completions are called on any thread, but never within a call.
final class ShardRouter: Sendable {
    let pieceSender: PieceSender
    private let client: ShardClient
    private let service: ShardWriteService
    private let pieces: Outbox<PieceSender.Submission>
    private let records: Outbox<RecordSender.Submission>

    private var node: NodeContext { client.node }

    init(_ service: ShardWriteService) {
        self.service = service
        client = ShardClient(node: service.node)
        pieceSender = PieceSender(client: client, service: service)
        pieces = Outbox(service.node, sender: pieceSender.send)
        records = Outbox(service.node, sender: RecordSender(client: client, service: service).send)
    }

    func park(_ submission: PieceSender.Submission, on queue: any SerialQueue) {
        let byteCount: Int = submission.parcels.reduce(0) { $0 + $1.payload.readableBytes }
        pieces.add(submission, byteCount: byteCount, on: queue)
    }

    /// Tables don't share requests, because the leader can hold back the writes to one of them for long.
    func commit(_ submission: RecordSender.Submission, table: UInt64, on queue: any SerialQueue) {
        // The root has its own queue of proposals.
        guard !node.raft.isLeader else {
            return service.commit([submission.records], completion: submission.completion)
        }
        records.add(submission, byteCount: submission.records.byteCount, lane: table, on: queue)
    }

    /// Asks the root's leader not to release parked pieces yet. If that fails, they may have to be parked again.
    func hold(_ links: [RaftLink]) {
        guard !links.isEmpty, let leader = node.raft.leaderID, let shards = node.raft.shards else {
            return
        }
        guard leader != node.id else { return shards.hold(links) }
        let trailer = RaftLinks(rootTerm: 0, links: links).appended(to: ByteBuffer())
        client.call(.holdPieces, [(0, trailer)], at: leader) { _ in }
    }
}
