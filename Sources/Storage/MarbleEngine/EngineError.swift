package import MarbleArrow
package import MarbleDB
package import MarbleEnvironment
internal import MarbleJSON
package import MarbleReplication
internal import MarbleStore

/// The failure of a request, as its client receives it.
package struct EngineError: Error, Sendable, CustomStringConvertible {
    /// The raw values are gRPC's status codes.
    package enum Code: Int, Sendable {
        case cancelled = 1
        case unknown, invalidArgument, deadlineExceeded, notFound, alreadyExists, permissionDenied
        case resourceExhausted, failedPrecondition, aborted, outOfRange, unimplemented, `internal`
        case unavailable, dataLoss, unauthenticated
    }

    /// How far a call between nodes got.
    package enum Delivery: Sendable {
        /// The call may have reached the other node, or the error is not that of a call.
        case unknown
        /// The other node has returned this error.
        case answered
        /// The other node wasn't reached, or has declined the call, which had no effect.
        case unprocessed
        /// This node declines a call because it doesn't lead. The caller receives `unprocessed`.
        case declined
    }

    package var code: Code
    package var message: String
    package var reason: ErrorReason
    package var delivery: Delivery
    package var cause: (any Error)?

    package init(
        _ code: Code, _ message: String, reason: ErrorReason? = nil, delivery: Delivery = .unknown,
        cause: (any Error)? = nil
    ) {
        (self.code, self.message, self.delivery, self.cause) = (code, message, delivery, cause)
        self.reason = reason ?? ErrorReason(statusCode: code.rawValue)
    }

    package var description: String { "\(code): \(message)" }

    /// Adds the position in the client's stream, and what became of the other batches.
    package func inBatch(_ batch: UInt64, of table: String) -> EngineError {
        let later: String =
            switch reason {
            case .outcomeUnknown: "the outcome of later batches is also unknown"
            case .sessionRace: "later batches may have been written"
            default: "no later batch was written"
            }
        return reportingBatches(
            of: table,
            "batch \(batch) (counted from 0): \(message). The batches before it are committed, and \(later)"
        )
    }

    /// The end of a forwarded stream whose connection broke before `batch` was answered.
    static func brokenConnection(
        to leader: String, cause: EngineError, inBatch batch: UInt64, of table: String
    ) -> EngineError {
        let message: String = "the connection to the leader \(leader) broke (\(cause.message))"
        return EngineError(.unavailable, message, reason: .outcomeUnknown, cause: cause)
            .reportingBatches(
                of: table,
                "\(message): for table \"\(table)\", the batches before batch \(batch) (counted from 0) are"
                    + " committed, and for the remaining batches the outcome is unknown; write them again"
                    + " with a session and the same sequence numbers, which makes the retry idempotent"
            )
    }

    /// Replaces the message with one that reports committed batches. Those of a staging table are discarded with it, so its
    /// error keeps its message.
    private func reportingBatches(of table: String, _ report: String) -> EngineError {
        EngineError(
            code, StagingTable.isName(table) ? message : report, reason: reason, cause: cause)
    }
}

/// An error of a port's implementation that has a status of its own.
package protocol EngineErrorConvertible: Error {
    var engineError: EngineError { get }
}

extension EngineError {
    package init(_ error: RaftError) {
        if let refusal: DatabaseError = error.refusal {
            self.init(refusal)
            return
        }
        let (code, reason): (Code, ErrorReason?) =
            switch error.code {
            case .notLeader, .superseded: (.unavailable, .noLeader)
            case .outcomeUnknown: (.unavailable, .outcomeUnknown)
            case .unavailable, .stopped, .transport: (.unavailable, nil)
            case .overloaded, .noSpace:
                (.resourceExhausted, error.isForLackOfSpace ? .diskFull : .overloaded)
            case .tooLarge: (.resourceExhausted, nil)
            case .invalidConfiguration: (.invalidArgument, nil)
            case .foreignData: (.failedPrecondition, nil)
            case .storage where error.isRepairedByRestart: (.unavailable, nil)
            case .storage, .malformed: (.internal, nil)
            }
        self.init(code, error.message, reason: reason, cause: error)
        if error.code == .notLeader {
            message += error.leader.map { "; the leader is \($0)" } ?? "; no leader is known"
        }
    }

    package init(_ error: DatabaseError) {
        let code: Code =
            switch error.reason {
            case .conflict: .aborted
            case .shardUnavailable, .noLeader, .temporary: .unavailable
            default: Code(rawValue: Int(error.code.rawValue)) ?? .unknown
            }
        self.init(code, error.message, reason: error.reason, cause: error)
    }

    package init(_ error: ArrowError) {
        let code: Code =
            switch error.code {
            case .malformed, .invalidArgument: .invalidArgument
            case .unsupportedType, .unsupportedFeature: .unimplemented
            case .limitExceeded: .resourceExhausted
            case .inputOutput: .internal
            }
        self.init(code, error.message, reason: error.reason, cause: error)
    }

    /// Converts an error of any module.
    package init(answering error: any Error) {
        switch error {
        case let error as EngineError: self = error
        case let error as RaftError: self.init(error)
        case let error as DatabaseError: self.init(error)
        case let error as ArrowError: self.init(error)
        case let error as StoreError where error.code == .noSpace:
            self.init(.resourceExhausted, error.message, reason: .diskFull, cause: error)
        case let error as StoreError where error.isTemporary:
            self.init(.unavailable, error.message, cause: error)
        case let error as JSONError: self.init(.invalidArgument, error.message, cause: error)
        case let error as any EngineErrorConvertible: self = error.engineError
        case is CancellationError: self.init(.cancelled, "the call was cancelled", cause: error)
        default: self.init(.internal, "the call failed: \(error)", cause: error)
        }
    }
}

extension RaftError {
    static let notLeading = RaftError(.notLeader, "this node is not the leader")

    /// The failure of a proposal that the pipeline has refused before it reached the log.
    init(refusal: DatabaseError) { self.init(.malformed, refusal.message, cause: refusal) }

    var refusal: DatabaseError? { code == .malformed ? cause as? DatabaseError : nil }

    /// Whether a proposal had no effect, and must be prepared again for its table's current definition.
    var isOutdatedDefinition: Bool { refusal?.reason == .tableAltered }

    /// Whether the request had no effect because the leadership is changing, so that it can be sent to the next leader.
    package var isLeaderChange: Bool { code == .notLeader || code == .superseded }

    /// Whether a proposal was refused for a cause that passes, such as a file under repair.
    var isTemporaryRefusal: Bool { refusal.map { EngineError($0).code } == .unavailable }

    /// Whether a proposal was refused because a disk is full.
    var isForLackOfSpace: Bool { code == .noSpace || (cause as? RaftError)?.code == .noSpace }
}
