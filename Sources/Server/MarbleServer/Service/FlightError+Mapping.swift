internal import MarbleCluster
package import MarbleEngine
internal import MarbleFlight

/// Converts between the engine's errors and Flight's statuses.
extension FlightError: EngineErrorConvertible {
    init(_ error: EngineError) {
        let code: FlightStatusCode = FlightStatusCode(rawValue: error.code.rawValue) ?? .unknown
        self.init(code, error.message, reason: error.reason, cause: error.cause)
    }

    /// The status for an error of any module.
    init(answering error: any Error) {
        switch error {
        case let error as FlightError: self = error
        case let error as ServerError where error.code == .configuration:
            self.init(.invalidArgument, error.message, cause: error)
        default: self.init(EngineError(answering: error))
        }
    }

    package var engineError: EngineError {
        EngineError(
            .init(rawValue: code.rawValue) ?? .unknown, message, reason: reason, cause: cause)
    }

    /// The failure of this node's call to another, for a client whose credentials were in order here.
    var ofPeer: EngineError {
        var error: EngineError =
            code == .unauthenticated
            ? EngineError(.failedPrecondition, reasonForNode, cause: self) : engineError
        // Releases without reasons use this status only for conflicts.
        if reason == ErrorReason(statusCode: FlightStatusCode.aborted.rawValue) {
            error.reason = .conflict
        }
        // A reset stream or a closed connection is neither the client's cancellation nor a fault of this node.
        if !isAnswer, code == .internal || code == .cancelled && !Task.isCancelled {
            error = EngineError(.unavailable, message, cause: self)
        }
        error.delivery = isAnswer ? .answered : isUnprocessed ? .unprocessed : .unknown
        return error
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
