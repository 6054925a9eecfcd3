internal import Foundation
package import MarbleFlight
package import MarbleSQLProcess
internal import MarbleSQLSyntax

extension FlightError {
    /// The error with the remedy for a statement in a transaction, whose snapshot can't move to other replicas.
    var inTransaction: FlightError {
        guard reason == .shardUnavailable else { return self }
        var error = self
        error.message +=
            ". A transaction keeps reading from the same replicas, so roll it back and begin another one"
        return error
    }

    private var isTemporary: Bool { code == .unavailable || reason == .overloaded }

    /// Whether clients take it to mean that nothing has happened, and repeat their statement or transaction.
    var invitesRetry: Bool {
        isTemporary && reason != .outcomeUnknown || code == .aborted
            || [.conflict, .tableAltered, .transactionNotFound].contains(reason)
    }

    /// The error of a statement that has partly taken effect, so that clients must not repeat it.
    package func afterEffect(_ effect: String) -> FlightError {
        if isTemporary {
            return FlightError(
                .unavailable, "\(effect), but the statement then failed: \(message)",
                reason: .outcomeUnknown, cause: self)
        }
        guard invitesRetry else { return self }
        return FlightError(
            .failedPrecondition,
            "\(effect), but a concurrent change prevented the rest of the statement",
            cause: self)
    }

    /// Replaces an error that invites a retry, in a transaction that has partly taken effect.
    func afterPartialCommit(_ effect: String) -> FlightError {
        assert(invitesRetry, "other errors keep their reason")
        if isTemporary { return afterEffect(effect) }
        // Programs also recognize a conflict by its message.
        let fate =
            reason == .transactionNotFound ? "were rolled back" : "conflict with a concurrent write"
        return FlightError(
            .failedPrecondition,
            "the transaction was committed only in part: \(effect), and its remaining statements \(fate). Roll back, and repeat only those statements",
            cause: self)
    }

    /// The cause of an error that quotes the client's text, which no later step may edit.
    private struct Quotation: Error {
        let unquoted: FlightError
        let excerpt: String
    }

    package var diagnosis: SQLDiagnosis? {
        cause as? SQLDiagnosis ?? (cause as? Quotation)?.unquoted.diagnosis
    }

    func quoting(_ excerpt: String) -> FlightError {
        var error = self
        (error.message, error.cause) = (
            "\(message)\n\n\(excerpt)", Quotation(unquoted: self, excerpt: excerpt)
        )
        return error
    }

    /// DuckDB's error for the statement that finds a change's rows, without the names of our scratch tables and columns.
    func about(_ change: StatementTree) -> FlightError {
        if let quotation = cause as? Quotation {
            return quotation.unquoted.about(change).quoting(quotation.excerpt)
        }
        var error = self
        for name in [StatementTree.target, "marble_rows", SQLNumberedRows.view] {
            error.message.replace(name, with: change.table ?? "")
        }
        guard case .rows(.edit(let edit)) = change, code == .invalidArgument else { return error }
        // DuckDB suggests the search's own columns for a name that it doesn't find.
        error.message.replace(
            #/"[^"\n]*marble:(?:row|clause|\d+)", /#, with: "")
        error.message.replace(
            #/(?:, |\nCandidate bindings: )"[^"\n]*marble:(?:row|clause|\d+)"/#, with: "")
        // An aggregate turns the search into a grouped query, and DuckDB then blames the column with the rows' numbers.
        if diagnosis?.place?.isAt("\(edit.alias).\(SQLNumberedRows.column.sqlName)")
            == true
        {
            error.message =
                "Binder Error: a new value can't be an aggregate function; compute it in a subquery"
        }
        return error
    }

    static func statementTooLarge(limit: String) -> FlightError {
        FlightError(
            .resourceExhausted,
            "the statement changes more than \(limit), the limit for one statement; nothing was changed. Run it for one range of the primary key or of another column at a time, or write the rows to a new table with CREATE TABLE … AS, which has no limit"
        )
    }
}
