package import MarbleDB
internal import MarbleQuery
internal import MarbleSQLSyntax

/// The text that `SHOW CREATE` returns for a source or sink.
package enum ConnectorStatement {
    /// The statement that would create a connector again, with the current name of its table.
    package static func text(of connector: ConnectorDefinition, in catalog: SharedCatalog) -> String
    {
        let items =
            connector.options.map { "\($0) = \($1.sqlText)" }
            + connector.secrets.map { "\($0) = SECRET \($1.sqlName)" }
        let other = "\(connector.system.uppercased()) (\(items.sorted().joined(separator: ", ")))"
        let own = (connector.table == nil ? nil : catalog.tables(of: connector).first).map {
            let name = catalog.objects.qualifiedName(ofStored: $0)
            return "\(name.schema.sqlName).\(name.name.sqlName)"
        }
        let name = connector.name.sqlName
        return connector.isSource
            ? "CREATE SOURCE \(name) FROM \(other)\(own.map { " INTO \($0)" } ?? "")"
            : "CREATE SINK \(name) FROM \(own ?? "") INTO \(other)"
    }
}
