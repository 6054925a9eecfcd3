internal import MarbleCluster
internal import MarbleDB
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Collects the results of several proposals, whose tokens count from 0, and reports them together.
final class ProposalResults: RaftProposalOwner {
    typealias Results = [Result<RaftProposalResult, RaftError>]

    private struct State {
        var results: [Result<RaftProposalResult, RaftError>?]
        var openCount: Int
    }

    private let state: NIOLockedValueBox<State>
    private let gate: WriteGate?
    private let completion: @Sendable (Results) -> Void

    /// - Parameters:
    ///   - gate: the gate that the proposals pass through, if any.
    ///   - completion: called on Raft's event loop.
    init(count: Int, gate: WriteGate? = nil, completion: @escaping @Sendable (Results) -> Void) {
        precondition(count > 0, "without proposals, the completion would never be called")
        state = NIOLockedValueBox(
            State(results: Array(repeating: nil, count: count), openCount: count))
        self.gate = gate
        self.completion = completion
    }

    func proposalsApplied(_ results: [RaftProposalResult]) {
        gate?.settle(results.lazy.map(\.token), of: self)
        record(results.map { ($0.token, .success($0)) })
    }

    func proposalsFailed(_ tokens: [UInt64], _ error: RaftError) {
        gate?.settle(tokens, of: self)
        record(tokens.map { ($0, .failure(error)) })
    }

    private func record(_ results: [(UInt64, Result<RaftProposalResult, RaftError>)]) {
        let all = state.withLockedValue { state -> Results? in
            for (token, result) in results { state.results[Int(token)] = result }
            state.openCount -= results.count
            return state.openCount == 0 ? state.results.compactMap { $0 } : nil
        }
        if let all { completion(all) }
    }
}
