internal import MarbleFlight
internal import MarbleRaft
internal import NIOCore

extension RaftServer {
    /// How long a proposal waits for a leader at least: a cluster's first election takes a while.
    private static let patienceMin = Duration.seconds(10)
    /// A share of the slowest supported link, 10 Mbit/s.
    private static let linkBytesPerSecondMin: Int = 256 << 10
    private static let pause = Duration.milliseconds(20)

    /// Proposes a command to whoever leads, and again while it certainly has had no effect. All nodes need a
    /// ``ForwardingStateMachine``.
    ///
    /// - Returns: the state machine's outcome.
    func proposeToLeader(_ payload: ByteBuffer) async throws(RaftError) -> ByteBuffer {
        try await patiently { () throws(RaftError) in
            if isLeader { return try await proposeHere(payload) }
            guard let leader else {
                guard isRunning else { throw RaftGroup.notRunning }
                throw RaftError(
                    .unavailable,
                    "no leader is known: a majority of the nodes must run and reach each other")
            }
            return try await forward(payload, to: leader.endpoint)
        }
    }

    /// As `readIndex()`, but waits longer for a leader, as a proposal does.
    func readIndexPatiently() async throws(RaftError) {
        try await patiently { () throws(RaftError) in
            do {
                try await readIndex()
            } catch let error as RaftError {
                throw error
            } catch {
                throw RaftError(.stopped, "the read was interrupted: \(error)", cause: error)
            }
        }
    }

    /// Repeats what certainly had no effect, until it works or a cluster should have had a leader.
    private func patiently<Value>(
        _ body: () async throws(RaftError) -> Value
    ) async throws(RaftError) -> Value {
        let deadline = ContinuousClock.now + max(config.electionTimeout * 4, Self.patienceMin)
        while true {
            do throws(RaftError) {
                return try await body()
            } catch {
                let hasNoEffect = [.notLeader, .superseded, .unavailable, .overloaded].contains(
                    error.code)
                guard hasNoEffect, ContinuousClock.now < deadline,
                    (try? await Task.sleep(for: Self.pause)) != nil
                else { throw error }
            }
        }
    }

    private var isRunning: Bool { group != nil }

    private func proposeHere(_ payload: ByteBuffer) async throws(RaftError) -> ByteBuffer {
        do {
            return try await propose(payload).outcome
        } catch let error as RaftError {
            throw error
        } catch {
            throw RaftError(.outcomeUnknown, "the proposal was interrupted: \(error)", cause: error)
        }
    }

    private func forward(
        _ payload: ByteBuffer, to endpoint: String
    ) async throws(RaftError) -> ByteBuffer {
        let client = try transport.client(endpoint)
        var options = FlightCallOptions(metadata: FlightMetadata(clusterHeader: config.clusterID))
        // The payload crosses a link twice: to the leader, and from there to its followers.
        options.timeout =
            max(config.electionTimeout * 3, .seconds(3))
            + .seconds(2 * payload.readableBytes / Self.linkBytesPerSecondMin)
        do throws(FlightError) {
            let results = try await client.doAction(
                FlightAction(type: ForwardedProposal.action, body: payload), options: options)
            return try Self.outcome(results.first?.body)
        } catch {
            if let known = error.cause as? RaftError { throw known }
            throw RaftError(
                error.isUnprocessed ? .unavailable : .outcomeUnknown,
                "the proposal was forwarded to the leader, \(endpoint): \(error.message)",
                cause: error
            )
        }
    }

    private static func outcome(_ answer: ByteBuffer?) throws(FlightError) -> ByteBuffer {
        do throws(RaftError) {
            return try ForwardedProposal.outcome(answer)
        } catch {
            throw FlightError(.unknown, error.message, cause: error)
        }
    }
}
