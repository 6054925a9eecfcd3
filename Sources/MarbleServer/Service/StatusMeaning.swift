internal import MarbleFlight

/// What a node means by a status; `docs/reference/errors.md` has a table of it.
struct StatusMeaning {
    var when: String
    var remedy: String
    /// The exception that it becomes in Python.
    var exception: String

    static var manualTable: ManualTable {
        ManualTable(
            name: "errors", columns: ["status", "when", "what to do", "in pyarrow"],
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
                    "unknown keys, damaged Arrow data, values that don't fit their column, nulls in a key, names that can't be",
                remedy: "correct the call; the message names the row, column or key",
                exception: "pyarrow.ArrowInvalid")
        case .deadlineExceeded:
            StatusMeaning(
                when: "the call's deadline passed",
                remedy: "allow more time; for writes [see below](#was-it-written)",
                exception: "pyarrow.flight.FlightTimedOutError")
        case .notFound:
            StatusMeaning(
                when: "no such table or system flight",
                remedy: "`list_flights` shows those that there are",
                exception: "KeyError")
        case .alreadyExists:
            StatusMeaning(
                when: "the table exists; an inserted key exists",
                remedy: "write with `upsert` to replace rows", exception: "pyarrow.ArrowException")
        case .permissionDenied:
            StatusMeaning(
                when: "the caller's role isn't enough",
                remedy: "use credentials with the role that the message names",
                exception: "pyarrow.flight.FlightUnauthorizedError")
        case .resourceExhausted:
            StatusMeaning(
                when:
                    "a message or batch over the limit, more than 10,000 tables, too much waiting, [results that nobody reads](../usage/writing.md#results), a full disk",
                remedy:
                    "write smaller batches, read the results while writing, free the disk that the message names",
                exception: "pyarrow.ArrowInvalid")
        case .failedPrecondition:
            StatusMeaning(
                when:
                    "the schema doesn't fit the table's; a delete, or an order, without a primary key; a forgotten sequence",
                remedy:
                    "the message has the table's columns; the system flight [`tables`](../usage/reading.md#system-flights) has its key",
                exception: "pyarrow.ArrowInvalid")
        case .aborted:
            StatusMeaning(
                when:
                    "a table has changed since the index that [a write](../usage/writing.md#options-of-a-batch) depends on",
                remedy:
                    "read it again, and make the write anew. In pyarrow only the message (\"aborted\") tells it from `INTERNAL`",
                exception: "pyarrow.flight.FlightInternalError")
        case .outOfRange:
            StatusMeaning(
                when: "[changes](../usage/changes.md#how-far-back) that the node doesn't keep any more",
                remedy: "read the table, and go on after that read's index",
                exception: "pyarrow.ArrowInvalid")
        case .unimplemented:
            StatusMeaning(
                when: "types, actions, statements and ticket keys that aren't supported",
                remedy: "the message says what there is instead",
                exception: "pyarrow.ArrowNotImplementedError")
        case .internal:
            StatusMeaning(
                when: "a fault of the node", remedy: "look into the node's log",
                exception: "pyarrow.flight.FlightInternalError")
        case .unavailable:
            StatusMeaning(
                when: "no leader, no majority, a broken connection, a stopping node",
                remedy: "try again, on another node too; for writes [see below](#was-it-written)",
                exception: "pyarrow.flight.FlightUnavailableError")
        case .dataLoss:
            StatusMeaning(
                when: "damaged data", remedy: "look into the node's log",
                exception: "pyarrow.flight.FlightInternalError")
        case .unauthenticated:
            StatusMeaning(
                when: "credentials are missing, unknown or expired",
                remedy: "send a valid token ([security](../operations/security.md))",
                exception: "pyarrow.flight.FlightUnauthenticatedError")
        }
    }
}
