internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax

/// What one statement reads from the node: tables, sequences and the catalog.
struct StatementInputs {
    let texts: CheckedTexts
    let tables: [NodeTable]
    /// The tables for `SQLSearchSteps.existing`.
    let existing: [(SQLExistingRows, NodeTable)]
    /// The table for `SQLSearchSteps.numberedTable`.
    let numbered: NodeTable?
    /// Whether the statement names tables outside of `DESCRIBE`.
    let readsRows: Bool
    let sequences: StatementSequences?
    /// Nil if the statement doesn't list the catalog.
    let catalog: SQLCatalog?
    /// The statement as it reads that catalog.
    let catalogText: CatalogQueryText?

    /// - Parameter names: of the tables that the statement names.
    init(
        of request: SQLRequest, _ texts: CheckedTexts, naming names: [String], readsRows: Bool,
        in state: SQLState,
        of node: NodeTables
    ) throws {
        let change = request.change
        // Of tables whose names differ only in case, DuckDB sees the first: let that be the named one.
        let named = Set(names.map(\.exact))
        let ordered =
            state.tables.filter { named.contains($0.name.exact) }
            + state.tables.filter { !named.contains($0.name.exact) }
        let changed = change?.tables.map(\.sqlKey) ?? []
        tables = try ordered.map { table in
            var table = table
            if changed.contains(table.name.sqlKey) {
                // Only a scan tells the node that a change depends on its own table.
                (table.isChanged, table.isCountedByScan) = (table.recordsReads, true)
            }
            let source = try node.source(table, of: state, where: table.condition)
            if let selection = request.holderSelection { source.fix(selection) }
            return source
        }
        existing = try (change?.existing ?? []).compactMap { rows in
            try ordered.first { $0.name.lowercased() == rows.table.lowercased() }.map {
                let source = try node.source($0, of: state, where: nil)
                return (rows, rows.isNumbered ? source.numbered : source)
            }
        }
        numbered =
            tables.first { $0.name.lowercased() == change?.numberedTable?.lowercased() }?.numbered
        if change?.repeatsNumberedScan == true { numbered?.fix() }
        (self.texts, self.readsRows) = (texts, readsRows)
        sequences = StatementSequences(request, node: node)
        catalog = state.catalog
        catalogText = try catalog.map { try CatalogQueryText(texts.statement, catalog: $0) }
    }

    /// Every table that DuckDB can scan.
    var scanned: [NodeTable] { tables + existing.map(\.1) + (numbered.map { [$0] } ?? []) }

    var hasEnums: Bool {
        tables.contains { $0.schema.fields.contains { $0.declaresType(where: \.isEnum) } }
    }
}
