package import MarbleArrow
internal import MarbleSQLProcess
package import MarbleSQLSyntax

/// A client's statement, in DuckDB's dialect.
package struct SQLTicket: Sendable {
    /// What a statement was translated from.
    struct Origin: Sendable {
        let text: String
        let notices: DialectNotices
    }

    package let sql: String
    /// A row with the parameters' values for each execution; nil without parameters.
    package var parameters: ArrowRecordBatch?
    /// The transaction that it belongs to; nil for a statement of its own.
    package var transaction: String?
    /// Nil unless the client has written it in another dialect.
    var origin: Origin?

    /// In the dialect `postgresql`, these columns of the result have the type `json`, and other JSON is `jsonb`.
    package var jsonColumns: [Int] = []

    var assumed: AssumedTypes = AssumedTypes()

    /// What errors, listings and logs show.
    var clientText: String { origin?.text ?? sql }

    package init(sql: String, parameters: ArrowRecordBatch? = nil, transaction: String? = nil) {
        (self.sql, self.parameters, self.transaction) = (sql, parameters, transaction)
    }
}

/// A statement with the names of the session that has prepared it. Later requests prepare it again, which a cache makes cheap.
package struct PreparedStatement: Sendable {
    package let ticket: SQLTicket
    let parsed: ParsedStatement

    package var kind: StatementKind { parsed.kind }
    package var isQuery: Bool { parsed.change == .query }
    package var returnsRows: Bool { isQuery || parsed.change.returning != nil }
    package var changesRows: Bool { parsed.change.changesRows }
    package var changedTable: String? { parsed.change.table }
    package var setsUpSession: Bool { parsed.change.setsUpSession }
    package var controlsTransaction: Bool { parsed.change.controlsTransaction }
    package var isBegin: Bool { parsed.change.isBegin }
    package var isAboutSavepoint: Bool {
        kind.traits.effect == .marksTransaction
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
    let hasPostgresMeaning: Bool
    /// A transaction whose snapshot has other definitions than the catalog.
    let olderTransaction: String?
}
