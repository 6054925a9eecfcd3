internal import NIOCore
internal import Synchronization

/// Keeps a transport's outboxes and inbound message streams, so that they end with it.
final class MessageStreams: Sendable {
    private struct State {
        /// The outboxes of `send`, by endpoint.
        var outboxes: [String: MessageOutbox] = [:]
        var pipelines: [ObjectIdentifier: MessageOutbox] = [:]
        var inbound: [ObjectIdentifier: InboundMessageStream] = [:]
        var isStopping: Bool = false
        var acknowledgmentDelay: TimeAmount = MessageWire.acknowledgmentDelay
    }

    private let state: Mutex<State> = Mutex(State())

    /// For the pipelines that peers open from now on. Tests change it.
    var acknowledgmentDelay: TimeAmount {
        get { state.withLock { $0.acknowledgmentDelay } }
        set { state.withLock { $0.acknowledgmentDelay = newValue } }
    }

    /// The outbox that all calls of `send` to a peer share.
    func outbox(
        to endpoint: String, of transport: ArrowFlightTransport
    ) throws(RaftError) -> MessageOutbox {
        try state.withLock { state throws(RaftError) in
            guard !state.isStopping else { throw transport.stopped }
            if let outbox = state.outboxes[endpoint] { return outbox }
            _ = try Endpoint(endpoint)
            let outbox = MessageOutbox(to: endpoint, mode: .independent, transport: transport)
            state.outboxes[endpoint] = outbox
            return outbox
        }
    }

    func removeOutbox(to endpoint: String) -> MessageOutbox? {
        state.withLock { $0.outboxes.removeValue(forKey: endpoint) }
    }

    func addPipeline(
        to endpoint: String, of transport: ArrowFlightTransport
    ) throws(RaftError) -> MessageOutbox {
        _ = try Endpoint(endpoint)
        return try state.withLock { state throws(RaftError) in
            guard !state.isStopping else { throw transport.stopped }
            let outbox = MessageOutbox(to: endpoint, mode: .pipeline, transport: transport)
            state.pipelines[ObjectIdentifier(outbox)] = outbox
            return outbox
        }
    }

    /// Returns false if the transport has closed the pipeline already.
    func removePipeline(_ outbox: MessageOutbox) -> Bool {
        state.withLock { $0.pipelines.removeValue(forKey: ObjectIdentifier(outbox)) != nil }
    }

    /// Returns false if the transport is stopping.
    func add(_ stream: InboundMessageStream) -> Bool {
        state.withLock { state in
            guard !state.isStopping else { return false }
            state.inbound[ObjectIdentifier(stream)] = stream
            return true
        }
    }

    func remove(_ stream: InboundMessageStream) {
        state.withLock { $0.inbound[ObjectIdentifier(stream)] = nil }
    }

    /// Waits until the outboxes are empty or a deadline passes, and then ends everything.
    func stop(by deadline: ContinuousClock.Instant, failure: RaftError) async {
        let (outboxes, inbound) = state.withLock { state in
            defer { state = State(isStopping: true) }
            return (Array(state.outboxes.values) + state.pipelines.values, state.inbound.values)
        }
        while !outboxes.allSatisfy(\.isEmpty), .now < deadline, !Task.isCancelled {
            try? await Task.sleep(for: .milliseconds(5))
        }
        for outbox in outboxes { outbox.close(failure) }
        for stream in inbound { stream.end() }
    }
}
