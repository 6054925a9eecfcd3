internal import MarbleFlight
internal import Synchronization

/// The calls that a statement has made to the node for one table, so that they can be cancelled together.
final class ScanCalls: Sendable {
    private typealias Call = (failure: @Sendable () -> FlightError?, cancel: @Sendable () -> Void)

    private let state = Mutex<(calls: [Call], isCancelled: Bool)>(([], false))

    /// The first error other than a cancellation.
    var failure: FlightError? {
        state.withLock(\.calls).lazy.compactMap { $0.failure() }.first { $0.code != .cancelled }
    }

    func add(_ batches: NodeBatches) { add(({ batches.failure }, batches.cancel)) }

    func start<Value>(_ body: @escaping @Sendable () async throws(FlightError) -> Value)
        -> BlockingCall<Value>
    {
        let call: BlockingCall<Value> = BlockingCall(body)
        add(({ call.failure }, call.cancel))
        return call
    }

    private func add(_ call: Call) {
        let isCancelled: Bool = state.withLock { state in
            state.calls.append(call)
            return state.isCancelled
        }
        if isCancelled { call.cancel() }
    }

    /// Also cancels the calls that start later.
    func cancel() {
        let calls: [Call] = state.withLock { state in
            state.isCancelled = true
            return state.calls
        }
        for call in calls { call.cancel() }
    }
}
