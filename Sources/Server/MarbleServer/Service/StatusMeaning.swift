internal import MarbleFlight

/// What a node means by a status; `docs/reference/errors.md` has a table of it.
struct StatusMeaning {
    var when: String
    var remedy: String
    /// The exception that it becomes in Python.
    var exception: String

    static var manualTable: ManualTable {
        ManualTable(
            name: "errors", columns: ["status", "cause", "action", "in pyarrow"],
            rows: FlightStatusCode.allCases.compactMap { code in
                code.meaning.map {
                    ["`\(code)`", $0.when, $0.remedy, "`\($0.exception)`"]
                }
            })
    }
}

extension FlightStatusCode {
    /// Nil for those that no node answers with.
    fileprivate var meaning: StatusMeaning? {
        switch self {
        // Whoever cancels a call knows.
        case .ok, .unknown, .cancelled: nil
        case .invalidArgument:
            StatusMeaning(
                when:
                    "Unknown key, malformed Arrow data, a value that does not fit its column, a null in a primary key, or an invalid name",
                remedy: "Correct the request; the message names the row, column or key",
                exception: "pyarrow.ArrowInvalid")
        case .deadlineExceeded:
            StatusMeaning(
                when: "The call's deadline expired",
                remedy: "Increase the timeout; for writes, see [Was it written?](#was-it-written)",
                exception: "pyarrow.flight.FlightTimedOutError")
        case .notFound:
            StatusMeaning(
                when: "The table or system flight does not exist",
                remedy: "Check the name with `list_flights`",
                exception: "KeyError")
        case .alreadyExists:
            StatusMeaning(
                when: "The table already exists, or an inserted key already exists",
                remedy: "Use `upsert` to replace existing rows", exception: "pyarrow.ArrowException"
            )
        case .permissionDenied:
            StatusMeaning(
                when: "The caller's role does not permit the operation",
                remedy: "Use credentials with the role that the message names",
                exception: "pyarrow.flight.FlightUnauthorizedError")
        case .resourceExhausted:
            StatusMeaning(
                when:
                    "A message or batch above the size limit, more than 10,000 tables, too many queued requests, [unread write results](../usage/writing.md#results), or a full disk",
                remedy:
                    "Write smaller batches, read results while writing, or free space on the disk that the message names",
                exception: "pyarrow.ArrowInvalid")
        case .failedPrecondition:
            StatusMeaning(
                when:
                    "The schema does not match the table's, a delete or ordered read needs a primary key, or a session's sequence number is no longer tracked",
                remedy:
                    "Compare with the columns in the message, and with the primary key in the [`tables`](../usage/reading.md#system-flights) system flight",
                exception: "pyarrow.ArrowInvalid")
        case .aborted:
            StatusMeaning(
                when:
                    "Write conflict: a table changed after the index that [the write](../usage/writing.md#batch-options) depends on",
                remedy:
                    "Read again and retry the write. In pyarrow, only the word \"aborted\" in the message distinguishes this status from `INTERNAL`",
                exception: "pyarrow.flight.FlightInternalError")
        case .outOfRange:
            StatusMeaning(
                when:
                    "The node no longer retains the requested [changes](../usage/changes.md#retention)",
                remedy: "Read the whole table, then resume after the index of that read",
                exception: "pyarrow.ArrowInvalid")
        case .unimplemented:
            StatusMeaning(
                when: "Unsupported type, action, statement or ticket key",
                remedy: "Use one of the alternatives that the message lists",
                exception: "pyarrow.ArrowNotImplementedError")
        case .internal:
            StatusMeaning(
                when: "Internal error in the node", remedy: "Check the node's log",
                exception: "pyarrow.flight.FlightInternalError")
        case .unavailable:
            StatusMeaning(
                when: "No leader, no quorum, a broken connection, or a node that is shutting down",
                remedy:
                    "Retry, on another node if necessary; for writes, see [Was it written?](#was-it-written)",
                exception: "pyarrow.flight.FlightUnavailableError")
        case .dataLoss:
            StatusMeaning(
                when: "Stored data is corrupt", remedy: "Check the node's log",
                exception: "pyarrow.flight.FlightInternalError")
        case .unauthenticated:
            StatusMeaning(
                when: "Credentials are missing, unknown or expired",
                remedy: "Send a valid token (see [Security](../operations/security.md))",
                exception: "pyarrow.flight.FlightUnauthenticatedError")
        }
    }
}
