internal import MarbleDB
internal import MarbleReplication
internal import NIOConcurrencyHelpers

/// Collects the results of several proposals, whose tokens count from 0, and reports them together.
final class ProposalResults: RaftProposalOwner {
    typealias Results = [Result<RaftProposalResult, RaftError>]

    private struct State {
        var results: [Result<RaftProposalResult, RaftError>?]
        var openCount: Int
    }

    private let state: NIOLockedValueBox<State>
    private let completion: @Sendable (Results) -> Void

    /// - Parameter completion: called on any thread.
    init(count: Int, completion: @escaping @Sendable (Results) -> Void) {
        precondition(count > 0, "without proposals, the completion would never be called")
        state = NIOLockedValueBox(
            State(results: Array(repeating: nil, count: count), openCount: count))
        self.completion = completion
    }

    func proposalsApplied(_ results: [RaftProposalResult]) {
        record(results.count) { all in
            for result in results { all[Int(result.token)] = .success(result) }
        }
    }

    func proposalsFailed(_ tokens: [UInt64], _ error: RaftError) {
        record(tokens.count) { all in for token in tokens { all[Int(token)] = .failure(error) } }
    }

    private func record(_ count: Int, _ store: (inout [Results.Element?]) -> Void) {
        let all = state.withLockedValue { state -> Results? in
            store(&state.results)
            state.openCount -= count
            precondition(state.openCount >= 0, "no proposal has two results")
            guard state.openCount == 0 else { return nil }
            let all = state.results.compactMap { $0 }
            precondition(all.count == state.results.count, "every proposal has a result")
            return all
        }
        if let all { completion(all) }
    }
}

extension Result<RaftProposalResult, RaftError> {
    /// Throws the `DatabaseError` of a command that was refused, or the `RaftError` of one that failed to commit.
    func receipt() throws -> WriteReceipt {
        if case .failure(let error) = self, let refusal = error.refusal { throw refusal }
        switch try WriteOutcome(decoding: get().outcome) {
        case .done(let receipt): return receipt
        case .failed(let error): throw error
        }
    }
}
