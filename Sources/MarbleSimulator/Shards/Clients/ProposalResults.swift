internal import MarbleReplication
internal import NIOCore

/// Collects the results of one call of `RaftDriver.propose`.
final class ProposalResults: RaftProposalOwner, @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    typealias Results = [Result<RaftProposalResult, RaftError>]

    private var results: [Results.Element?]
    private let completion: (Results) -> Void

    private init(count: Int, completion: @escaping (Results) -> Void) {
        results = Array(repeating: nil, count: count)
        self.completion = completion
    }

    /// Proposes payloads without flushing the driver. `completion` runs once all have a result.
    static func propose(
        _ payloads: [ByteBuffer], to replica: GroupReplica, haveLinks: Bool = false,
        completion: @escaping (Results) -> Void
    ) {
        replica.driver.propose(
            payloads, owner: ProposalResults(count: payloads.count, completion: completion),
            firstToken: 0, haveLinks: haveLinks, now: replica.process.now)
    }

    func proposalsApplied(_ applied: [RaftProposalResult]) {
        for result in applied { set(.success(result), for: result.token) }
    }

    func proposalsFailed(_ tokens: [UInt64], _ error: RaftError) {
        for token in tokens { set(.failure(error), for: token) }
    }

    private func set(_ result: Results.Element, for token: UInt64) {
        precondition(results[Int(token)] == nil, "proposal \(token) is answered twice")
        results[Int(token)] = result
        if results.allSatisfy({ $0 != nil }) { completion(results.compactMap(\.self)) }
    }
}
