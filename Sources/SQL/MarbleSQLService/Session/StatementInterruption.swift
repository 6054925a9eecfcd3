internal import MarbleFlight

/// Why a statement is told to end.
enum StatementInterruption: Sendable {
    case cancellation(cause: String)
    case timeout(Duration)

    /// - Parameter effect: a clause about what the statement may have done; nil if it has changed nothing.
    func error(after effect: String?) -> FlightError {
        let outcome: String = effect.map { "but \($0)" } ?? "and changed nothing"
        switch self {
        case .cancellation(let cause):
            return FlightError(
                .cancelled, "the statement was cancelled \(cause), \(outcome)",
                reason: .statementCancelled)
        case .timeout(let timeout):
            return FlightError(
                .deadlineExceeded,
                "the statement exceeded the timeout of \(Int(timeout / .milliseconds(1))) ms (sql_statement_timeout_ms), \(outcome); simplify it, or raise the setting",
                reason: .statementTimeout)
        }
    }
}
