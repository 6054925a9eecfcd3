internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Calls the `ShardWriteService` of another node.
struct ShardClient: Sendable {
    let node: NodeContext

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

    /// `completion` receives a result for each item that has bytes.
    @discardableResult
    func call(
        _ request: PeerRequest, _ items: [ShardMessages.Item], at peer: RaftNodeID,
        completion: @escaping @Sendable (ProposalResults.Results) -> Void
    ) -> Task<Void, Never> {
        node.runtime.spawn {
            let count: Int = items.count { $0.bytes.readableBytes > 0 }
            let failure: RaftError
            do throws(EngineError) {
                let body: ByteBuffer = try await node.peers.call(
                    request, ShardMessages.encode(items), at: peer, timeout: nil)
                return completion(try ShardMessages.results(in: body, count: count))
            } catch {
                let endpoint: String = node.raft.endpoint(of: peer)
                failure =
                    error.delivery == .unprocessed
                    ? RaftError(
                        .unavailable, "\(endpoint) can't be reached: \(error.message)")
                    : RaftError(
                        .outcomeUnknown,
                        "the call to the leader \(endpoint) failed (\(error.message)), so the outcome is unknown; write the batch again with a session and the same sequence number, which makes the retry idempotent"
                    )
            }
            completion(Array(repeating: .failure(failure), count: count))
        }
    }
}
