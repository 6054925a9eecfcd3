internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Calls the `ShardWriteService` of another node.
struct ShardClient: Sendable {
    let node: NodeContext

    /// Larger requests are copied and validated off the event loops.
    private static let promptByteCountMax: Int = 256 << 10

    /// Divides items into requests that a peer accepts. A larger item gets its own.
    func requests<Item>(for items: [Item], byteCount: (Item) -> Int) -> [ArraySlice<Item>] {
        let byteCountMax: Int = min(4 << 20, node.messageByteCountMax / 2)
        var requests: [ArraySlice<Item>] = []
        var (start, total): (Int, Int) = (0, 0)
        for (position, item) in items.enumerated() {
            let size: Int = byteCount(item) + ShardMessages.itemOverhead
            if position > start, total + size > byteCountMax {
                requests.append(items[start..<position])
                (start, total) = (position, 0)
            }
            total += size
        }
        return requests + [items[start...]]
    }

    /// `completion` receives a result for each piece or record.
    @discardableResult
    func call(
        _ request: PeerRequest, _ items: [ShardMessages.Item], at peer: RaftNodeID,
        completion: @escaping @Sendable (ProposalResults.Results) -> Void
    ) -> PeerCancellation {
        let count: Int = items.count {
            $0.bytes.readableBytes > 0 && $0.number != ShardMessages.keyHashesNumber
        }
        @Sendable func complete(_ answer: Result<ByteBuffer, EngineError>) {
            do throws(EngineError) {
                completion(try ShardMessages.results(in: answer.get(), count: count))
            } catch {
                completion(Array(repeating: .failure(failure(error, at: peer)), count: count))
            }
        }
        if items.reduce(0, { $0 + $1.bytes.readableBytes }) <= Self.promptByteCountMax,
            let cancel = node.peers.callPromptly(
                request, ShardMessages.encode(items), at: peer, completion: complete)
        {
            return cancel
        }
        let task: Task<Void, Never> = node.runtime.spawn {
            do throws(EngineError) {
                let body: ByteBuffer = ShardMessages.encode(items)
                complete(.success(try await node.peers.call(request, body, at: peer, timeout: nil)))
            } catch {
                complete(.failure(error))
            }
        }
        return { task.cancel() }
    }

    private func failure(_ error: EngineError, at peer: RaftNodeID) -> RaftError {
        let endpoint: String = node.raft.endpoint(of: peer)
        guard error.delivery != .unprocessed else {
            return RaftError(.unavailable, "\(endpoint) can't be reached: \(error.message)")
        }
        return RaftError(
            .outcomeUnknown,
            "the call to the leader \(endpoint) failed (\(error.message)), so the outcome is unknown; write the batch again with a session and the same sequence number, which makes the retry idempotent"
        )
    }
}
