internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Takes the records of several streams to the root's leader, in one request.
struct RecordSender: Sendable {
    struct Submission: Sendable {
        var records: StreamRecords
        var completion: @Sendable (ProposalResults.Results) -> Void
    }

    let client: ShardClient
    let service: ShardWriteService

    func send(_ submissions: [Submission], end: @escaping @Sendable () -> Void) {
        let node: NodeContext = client.node
        let requests: [ArraySlice<Submission>] =
            submissions.count > 1 && node.database.membersHave(.sharedCommits)
            ? client.requests(for: submissions) { $0.records.byteCount } : submissions.map { [$0] }
        let countdown = RequestCountdown(requests.count, end: end)
        for request in requests {
            @Sendable func complete(_ results: ProposalResults.Results) {
                countdown.requestEnded()
                var start: Int = 0
                for submission in request {
                    let end: Int = start + submission.records.payloads.count
                    submission.completion(Array(results[start..<end]))
                    start = end
                }
            }
            let streams: [StreamRecords] = request.map(\.records)
            guard let leader = node.raft.leaderID, leader != node.id else {
                service.commit(streams, completion: complete)
                continue
            }
            client.call(
                .commitPieces, ShardMessages.items(of: streams), at: leader, completion: complete)
        }
    }
}
