internal import MarbleDB
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// What DDL on a temporary object means for the rows that a transaction has changed. Tables have their exact stored names.
struct TemporaryDefinition: Sendable {
    /// The tables that it alters. It must see their rows, so the transaction's changes of them are committed first.
    private(set) var alteredTables: [String] = []
    /// The table that it drops or replaces, and with it the transaction's changes of that table.
    private(set) var removedTable: String?
    /// The table or view that the statement creates, replaces or drops, or a dropped sequence that hid a permanent one.
    private(set) var target: (name: String, step: TemporaryInputs.Step)?

    /// An ingestion that creates, replaces or fills a table outside the transaction. Nil unless the table is temporary.
    init?(creating table: String) {
        guard QualifiedName.isTemporary(table) else { return nil }
        removedTable = table
    }

    /// Nil unless the statement creates, alters or drops a temporary object.
    init?(_ change: StatementTree, _ sql: SQLService) {
        let catalog: SharedCatalog = sql.host.database.catalog
        guard let name = Self.subject(of: change, in: catalog),
            let session = QualifiedName(temporary: name)?.session
        else { return nil }
        let table: String? = (try? sql.table(name))?.name
        switch change {
        case .create(let creation):
            removedTable = table
            target = (name, creation.ifExists == .keep ? .createIfMissing : .create)
        case .drop:
            removedTable = table
            target = (name, Self.hidesPermanent(name, sql) ? .uncover : .drop)
        case .object(.createView(_, let ifExists)):
            target = (name, ifExists == .keep ? .createIfMissing : .create)
        case .object(.dropView): target = (name, Self.hidesPermanent(name, sql) ? .uncover : .drop)
        case .object(.sequence(let sequence)):
            if case .drop = sequence.action,
                Self.permanentNames(for: name, sql).contains(where: {
                    catalog.objects.object(.sequence, named: $0) != nil
                })
            {
                target = (name, .uncover)
            }
            // CASCADE removes the defaults that use the sequence.
            guard case .drop(isCascading: true) = sequence.action else { break }
            alteredTables = catalog.temporaryNames.filter { $0.session == session }.map(\.stored)
        case .object, .type: break
        case .alter, .index: alteredTables = table.map { [$0] } ?? []
        case .query, .rows, .truncate, .session, .setting, .configuration, .copy, .subscribe,
            .empty:
            return nil
        }
    }

    /// Whether the session's search path has a permanent table or view with the name of a temporary one.
    private static func hidesPermanent(_ stored: String, _ sql: SQLService) -> Bool {
        permanentNames(for: stored, sql).contains { sql.resolver.columns(of: $0) != nil }
    }

    /// The stored names that a temporary object can hide.
    private static func permanentNames(for stored: String, _ sql: SQLService) -> [String] {
        guard let name = QualifiedName(temporary: stored)?.name else { return [] }
        return [name] + sql.resolver.path.schemas.map { "\($0).\(name)" }
    }

    /// The stored name of the object that a statement defines; for an index, of its table.
    private static func subject(of change: StatementTree, in catalog: SharedCatalog) -> String? {
        switch change {
        case .object(.sequence(let sequence)): return sequence.name
        case .index(.drop(let index, let prefixes, _)):
            return prefixes.flatMap { catalog.tables(withIndex: index, prefix: $0) }.first
        default: return change.table
        }
    }
}
