internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Finds the disruptions that load alone must never cause once a cluster has a leader.
struct LoadChecker {
    /// When the load began, by the history's clock.
    private let start: UInt64
    private let firstToken: UInt64
    /// By receiver: the last large entry that was sent.
    private var lastLargeIndex: [RaftNodeID: RaftIndex] = [:]

    init(start: UInt64, firstToken: UInt64) {
        self.start = start
        self.firstToken = firstToken
    }

    mutating func disruption(in batch: RaftBatch, to peer: RaftNodeID) -> String? {
        for message in batch.messages {
            switch message.body {
            case .preVoteRequest, .voteRequest, .timeoutNow:
                return "node \(message.from) starts an election"
            case .appendResponse(let response):
                if case .rejected = response.outcome {
                    return "node \(message.from) rejects an append"
                }
            default: break
            }
        }
        for entry in batch.entries where entry.payload.readableBytes > 1 << 10 {
            guard entry.index > lastLargeIndex[peer] ?? 0 else {
                return "the large entry \(entry.index) is sent to node \(peer) again"
            }
            lastLargeIndex[peer] = entry.index
        }
        return nil
    }

    func disruption(failing tokens: [UInt64], _ code: RaftError.Code) -> String? {
        guard code != .notLeader, let token = tokens.first(where: { $0 >= firstToken }) else {
            return nil
        }
        return "proposal \(token) fails with \(code)"
    }

    func disruption(failing read: ReadOperation, _ error: RaftError) -> String? {
        read.start >= start ? "a read on node \(read.node) fails: \(error.message)" : nil
    }
}
