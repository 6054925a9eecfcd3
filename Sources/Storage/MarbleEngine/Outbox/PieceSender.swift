internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore
internal import Synchronization

/// Takes the pieces of several streams to their shards, with one request per leader.
final class PieceSender: Sendable {
    /// The pieces of one stream.
    struct Submission: Sendable {
        var parcels: [LinkedWriteQueue.Parcel]
        var shards: any ShardsPort
        /// Called once for each request that has some of the parcels.
        var completion: @Sendable ([LinkedWriteQueue.Parcel], ProposalResults.Results) -> Void
    }

    private typealias Piece = (submission: Int, shard: Int, parcel: LinkedWriteQueue.Parcel)

    /// An outstanding request to another node.
    private struct Call {
        var number: UInt64
        var leader: RaftNodeID
        var shards: ShardSet
        var cancel: PeerCancellation
    }

    private let client: ShardClient
    private let service: ShardWriteService
    private let calls = Mutex<(lastNumber: UInt64, open: [Call])>((0, []))

    init(client: ShardClient, service: ShardWriteService) {
        (self.client, self.service) = (client, service)
    }

    func send(_ submissions: [Submission], end: @escaping @Sendable () -> Void) {
        let shards: any ShardsPort = submissions[0].shards
        let leaders: [RaftNodeID?] = shards.targets
        var byLeader: [(leader: RaftNodeID, pieces: [Piece])] = []
        for (number, submission) in submissions.enumerated() {
            for parcel in submission.parcels {
                let shard: Int = parcel.shard % leaders.count
                // A shard without a leader refuses its pieces here, like any shard that this node doesn't lead.
                let leader: RaftNodeID = leaders[shard] ?? client.node.id
                let position: Int = byLeader.firstIndex { $0.leader == leader } ?? byLeader.count
                if position == byLeader.count { byLeader.append((leader, [])) }
                byLeader[position].pieces.append((number, shard, parcel))
            }
        }
        let requests: [(RaftNodeID, ArraySlice<Piece>)] = byLeader.flatMap { leader, pieces in
            client.requests(for: pieces) { $0.parcel.payload.readableBytes }.map { (leader, $0) }
        }
        let countdown = RequestCountdown(requests.count, end: end)
        for (leader, pieces) in requests {
            send(pieces, to: leader, in: shards) { results in
                var failed: ShardSet = []
                for case (let piece, .failure) in zip(pieces, results) {
                    failed[piece.shard] = true
                }
                for shard in failed.shards { shards.noteFailure(of: leader, for: shard) }
                countdown.requestEnded()
                Self.report(results, of: pieces, to: submissions)
            }
        }
    }

    /// Fails the calls for shards that have another leader by now, because a node that hangs would answer only after a timeout.
    func cancelOutdatedCalls(leaders: [RaftNodeID?]) {
        for call in calls.withLock({ $0.open }) {
            let isOutdated: Bool = leaders.enumerated().contains { shard, leader in
                call.shards[shard] && leader ?? call.leader != call.leader
            }
            if isOutdated { call.cancel() }
        }
    }

    private func send(
        _ pieces: ArraySlice<Piece>, to leader: RaftNodeID, in shards: any ShardsPort,
        completion: @escaping @Sendable (ProposalResults.Results) -> Void
    ) {
        guard leader != client.node.id else {
            return service.park(
                pieces.map { ($0.shard, $0.parcel.payload) }, in: shards, completion: completion)
        }
        let items: [ShardMessages.Item] = pieces.map { (UInt64($0.shard), $0.parcel.payload) }
        let used = ShardSet(shards: pieces.map(\.shard))
        calls.withLock { calls in
            calls.lastNumber += 1
            let number: UInt64 = calls.lastNumber
            let cancel: PeerCancellation = client.call(.park, items, at: leader) { results in
                self.calls.withLock { $0.open.removeAll { $0.number == number } }
                completion(results)
            }
            calls.open.append(Call(number: number, leader: leader, shards: used, cancel: cancel))
        }
    }

    private static func report(
        _ results: ProposalResults.Results, of pieces: ArraySlice<Piece>,
        to submissions: [Submission]
    ) {
        var pieces: ArraySlice<Piece> = pieces
        while let number = pieces.first?.submission {
            let own: ArraySlice<Piece> = pieces.prefix { $0.submission == number }
            submissions[number].completion(
                own.map(\.parcel), Array(results.suffix(pieces.count).prefix(own.count)))
            pieces = pieces.dropFirst(own.count)
        }
    }
}
