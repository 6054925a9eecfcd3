internal import MarbleConnector
package import MarbleDB

extension SharedCatalog {
    /// The stored names of the tables that a connector reads or writes. A sink's hold follows the renames of its table.
    package func tables(of connector: ConnectorDefinition) -> [String] {
        let declared = [connector.table].compactMap(\.self)
        guard connector.isSource else {
            return hold(named: connector.name).map { [$0.table] } ?? declared
        }
        guard let table = connector.table else { return tables(ofSource: connector.name) }
        return [table, connector.options["error_table"] ?? ProgressNames.errorTable(of: table)]
    }

    /// The connectors that use any of some tables, apart from the one with an ID.
    package func connectors(using tables: Set<String>, besides id: String?)
        -> [ConnectorDefinition]
    {
        connectors.filter { $0.id != id && !tables.isDisjoint(with: self.tables(of: $0)) }
    }
}
