internal import Synchronization

/// The write streams of a node, and what they share.
package final class WriteStreams: Sendable {
    private struct State {
        /// Consecutive numbers, so that a node's streams take turns among the shards.
        var lastNumber: UInt64
        var streams: [UInt64: WriteStream] = [:]
        var isStopping: Bool = false
    }

    let router: StreamRouter
    let shards: ShardRouter
    let budget = WriteBudget()
    private let state: Mutex<State>

    /// How long streams may continue after the node was told to stop.
    private static let gracePeriod = Duration.seconds(2)

    init(pipeline: CommitPipeline, catalog: CatalogService, shards: ShardRouter) {
        router = StreamRouter(pipeline: pipeline, catalog: catalog)
        self.shards = shards
        state = Mutex(State(lastNumber: pipeline.node.runtime.random() >> 32))
    }

    /// Opens a stream, from any thread.
    package func open(_ request: StreamRequest, for client: any StreamClient) -> WriteStream {
        let (stream, isStopping): (WriteStream, Bool) = state.withLock { state in
            state.lastNumber += 1
            let stream = WriteStream(request, number: state.lastNumber, for: client, among: self)
            state.streams[state.lastNumber] = stream
            return (stream, state.isStopping)
        }
        if client.queue.isCurrent {
            stream.route()
        } else {
            stream.queue.execute { stream.route() }
        }
        if isStopping { stream.stop() }
        return stream
    }

    func remove(_ number: UInt64) { state.withLock { $0.streams[number] = nil } }

    /// Ends all streams after a grace period, including those that are opened later.
    func stop() {
        router.node.runtime.after(Self.gracePeriod) { [weak self] in
            let streams: [UInt64: WriteStream]? = self?.state.withLock { state in
                state.isStopping = true
                return state.streams
            }
            for (_, stream) in streams?.sorted(by: { $0.key < $1.key }) ?? [] { stream.stop() }
        }
    }
}
