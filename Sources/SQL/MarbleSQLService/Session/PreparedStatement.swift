package import MarbleArrow
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// A statement as a client has sent it.
package struct SQLTicket: Sendable {
    package let sql: String
    /// A row with the parameters' values for each execution; nil without parameters.
    package var parameters: ArrowRecordBatch?
    /// The transaction that it belongs to; nil for a statement of its own.
    package var transaction: String?

    package init(sql: String, parameters: ArrowRecordBatch? = nil, transaction: String? = nil) {
        (self.sql, self.parameters, self.transaction) = (sql, parameters, transaction)
    }
}

/// A statement with the names of the session that has prepared it. Later requests prepare it again, which a cache makes cheap.
package struct PreparedStatement: Sendable {
    package let ticket: SQLTicket
    let parsed: ParsedStatement

    package var isQuery: Bool { parsed.change == .query }
    package var returnsRows: Bool { isQuery || parsed.change.returning != nil }
    package var changesRows: Bool { parsed.change.changesRows }
    package var changedTable: String? { parsed.change.table }
    package var setsUpSession: Bool { parsed.change.setsUpSession }
    package var controlsTransaction: Bool { parsed.change.controlsTransaction }
    package var isBegin: Bool { parsed.change.isBegin }
    package var isAboutSavepoint: Bool {
        if case .savepoint = parsed.change { true } else { false }
    }

    /// Throws for a statement that counts as a query only because it is none of the supported changes.
    package func checkIsSupported() throws {
        if let refusal = parsed.refusal { throw refusal.status }
    }
}

/// While this is the same, so is the description of a statement.
package struct DescriptionBasis: Sendable, Equatable {
    let catalogVersion: Int
    let session: NameSession?
    /// A transaction whose snapshot has other definitions than the catalog.
    let olderTransaction: String?
}
