internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService

/// How errors of the modules below become statuses for clients.
extension FlightError {
    init(_ error: RaftError) {
        let code: FlightStatusCode =
            switch error.code {
            case .notLeader, .outcomeUnknown, .superseded, .unavailable, .stopped, .transport:
                .unavailable
            case .overloaded, .tooLarge, .noSpace: .resourceExhausted
            case .invalidConfiguration: .invalidArgument
            case .foreignData: .failedPrecondition
            case .storage, .malformed: .internal
            }
        var message = error.message
        if error.code == .notLeader {
            message += error.leader.map { "; the leader is \($0)" } ?? "; no leader is known"
        }
        let reason: ErrorReason? =
            switch error.code {
            case .notLeader, .superseded: .noLeader
            case .outcomeUnknown: .outcomeUnknown
            case .overloaded:
                (error.cause as? RaftError)?.code == .noSpace ? .diskFull : .overloaded
            case .noSpace: .diskFull
            default: nil
            }
        self.init(code, message, reason: reason, cause: error)
    }

    init(_ error: DatabaseError) { self = error.status }

    init(_ error: ArrowError) {
        let code: FlightStatusCode =
            switch error.code {
            case .malformed, .invalidArgument: .invalidArgument
            case .unsupportedType, .unsupportedFeature: .unimplemented
            case .limitExceeded: .resourceExhausted
            case .inputOutput: .internal
            }
        self.init(code, error.message, cause: error)
    }

    /// The status for an error of any module.
    init(answering error: any Error) {
        switch error {
        case let error as FlightError: self = error
        case let error as RaftError: self.init(error)
        case let error as DatabaseError: self.init(error)
        case let error as ArrowError: self.init(error)
        case let error as ServerError where error.code == .configuration:
            self.init(.invalidArgument, error.message, cause: error)
        case let error as JSONError:
            self.init(.invalidArgument, error.message, cause: error)
        case is CancellationError:
            self.init(.cancelled, "the call was cancelled", cause: error)
        default: self.init(.internal, "the call failed: \(error)", cause: error)
        }
    }

    /// A leader's answer to this node's call for a client, whose credentials were in order here.
    var ofLeader: FlightError {
        // Releases without reasons use this status only for conflicts.
        if reason == ErrorReason(statusCode: FlightStatusCode.aborted.rawValue) {
            var conflict = self
            conflict.reason = .conflict
            return conflict
        }
        guard code == .unauthenticated else { return self }
        return FlightError(.failedPrecondition, reasonForNode, cause: self)
    }

    /// The same status, with the place in the client's stream ahead of the message, and what became of the
    /// other batches.
    func inBatch(_ batch: UInt64) -> FlightError {
        let isOutcomeUnknown = reason == .outcomeUnknown
        return FlightError(
            code,
            "batch \(batch) (counted from 0): \(message). The batches before it are committed, "
                + (isOutcomeUnknown
                    ? "and the outcome of later batches is also unknown"
                    : "and no later batch was written"),
            reason: reason, details: details, cause: cause)
    }
}

/// Runs a call's body, and turns its error into a status.
func answering<Result: Sendable>(
    _ body: () async throws -> Result
) async throws(FlightError) -> Result {
    do {
        return try await body()
    } catch {
        throw FlightError(answering: error)
    }
}
