internal import MarbleConnector

/// An error that the server has sent.
struct PostgresError: Error, CustomStringConvertible {
    /// The SQLSTATE.
    var state: String
    var description: String
    /// Where it occurred, such as the column of a `COPY`.
    var context: String?
    /// The name of the violated constraint.
    var constraint: String?

    var isTransient: Bool {
        ["08", "40", "53100", "53200", "53300", "53400", "42P01", "55006", "55P03", "57"].contains(
            where: state.hasPrefix)
    }
    /// Whether a value is invalid, violates a constraint, exceeds a limit, or was rejected by a trigger.
    var concernsRow: Bool { ["22", "23", "54000", "P0"].contains(where: state.hasPrefix) }
    /// Whether a unique or exclusion constraint is violated.
    var isDuplicate: Bool { ["23505", "23P01"].contains(state) }
    /// Whether a foreign key is violated.
    var isDangling: Bool { ["23503", "23001"].contains(state) }
    var isLockTimeout: Bool { state == "55P03" }
    var isUndefinedFile: Bool { state == "58P01" }
    var isUndefinedObject: Bool { state == "42704" }
}

extension ConnectorError {
    /// Like `init(classifying:)`, but also for PostgreSQL's errors.
    init(upstream error: any Error) {
        self =
            (error as? PostgresError).map {
                ConnectorError($0.description, isTransient: $0.isTransient)
            } ?? ConnectorError(classifying: error)
    }
}
