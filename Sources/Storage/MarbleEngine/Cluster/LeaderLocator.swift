internal import MarbleEnvironment
package import MarbleRaft
internal import MarbleReplication

/// Finds the root's leader, and repeats requests that a change of leader has left without effect.
package struct LeaderLocator: Sendable {
    package enum Place: Sendable {
        case here(term: RaftTerm)
        case there(RaftNodeID)
    }

    let raft: any RaftPort
    let runtime: any EngineRuntime
    let electionTimeout: Duration

    /// Until when a request that begins now waits for a leader. An election may start one randomized timeout late and split its
    /// first round, and nodes that have just started must find each other first.
    package var deadline: Instant { runtime.now + max(electionTimeout * 3, .seconds(2)) }

    /// Waits until there is a leader.
    ///
    /// - Parameter isForwarded: another node passed the call on to this one as the leader.
    package func find(until deadline: Instant, isForwarded: Bool) async throws(EngineError) -> Place
    {
        while true {
            // A witness leads only briefly, and accepts nothing meanwhile.
            if let term = raft.leadingTerm, !raft.isWitness { return .here(term: term) }
            if let leader = raft.leaderID, leader != raft.nodeID {
                guard isForwarded else { return .there(leader) }
                throw EngineError(
                    .unavailable,
                    "node \(raft.nodeID) is no longer the leader; the leader is \(raft.endpoint(of: leader)); try again",
                    reason: .noLeader)
            }
            try await pause(until: deadline)
        }
    }

    /// Waits before another attempt. Throws if the deadline has passed.
    package func pause(until deadline: Instant) async throws(EngineError) {
        guard runtime.now < deadline else {
            let message: String =
                raft.isWitness
                ? "no data node is the leader, and node \(raft.nodeID) is a witness; start the nodes that are down, and check the others with marble status"
                : "node \(raft.nodeID) knows no leader: a majority of the nodes must run and reach each other; check them with marble status, and try again"
            throw EngineError(.unavailable, message, reason: .noLeader)
        }
        do { try await runtime.sleep(for: .milliseconds(20)) } catch {
            throw EngineError(answering: error)
        }
    }

    /// Executes a request on the leader.
    ///
    /// - Parameters:
    ///   - subject: names the request, and `remedy` what to do, if its outcome is unknown.
    ///   - isForwarded: the request is declined unless this node leads.
    ///   - isLengthy: the time of an attempt doesn't count as waiting for a leader.
    ///   - here: executes it on this node. It is repeated if it throws a `RaftError` that `isLeaderChange`.
    ///   - there: calls the leader. It is repeated if the call was not processed.
    package func perform<Value>(
        _ subject: String, remedy: String, isForwarded: Bool = false, isLengthy: Bool = false,
        here: (RaftTerm) async throws -> Value, there: (RaftNodeID) async throws -> Value
    ) async throws -> Value {
        var deadline: Instant = deadline
        var isRetry: Bool = false
        while true {
            let place: Place
            do throws(EngineError) {
                if isRetry { try await pause(until: deadline) }
                place = try await find(until: deadline, isForwarded: isForwarded)
            } catch var error {
                if isForwarded { error.delivery = .declined }
                throw error
            }
            switch place {
            case .here(let term):
                do { return try await here(term) } catch let error as RaftError
                    where error.isLeaderChange
                {}
            case .there(let leader):
                do { return try await there(leader) } catch let error as EngineError {
                    if error.delivery == .unprocessed { break }
                    guard error.code == .unavailable, error.delivery != .answered else {
                        throw error
                    }
                    throw EngineError(
                        .unavailable,
                        "the connection to the leader \(raft.endpoint(of: leader)) broke (\(error.message)): whether \(subject) took effect is unknown; \(remedy)",
                        reason: .outcomeUnknown, cause: error)
                }
            }
            if isLengthy, runtime.now > deadline { deadline = self.deadline }
            isRetry = true
        }
    }
}
