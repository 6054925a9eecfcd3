internal import MarbleDB
package import MarbleFlight

/// Protects the tables that declared sources and sinks use, from all callers but those connectors.
package struct ConnectorGuard: Sendable {
    private let access: TableAccess

    private var catalog: SharedCatalog { access.database.catalog }

    package init(_ access: TableAccess) { self.access = access }

    package func checkDrop(of tables: Set<String>) throws(FlightError) {
        guard let connector = catalog.connectors(using: tables, besides: access.connectorID).first
        else { return }
        let table = catalog.tables(of: connector).first(where: tables.contains) ?? ""
        throw refusal(
            "\(access.shown(table: table)) can't be dropped", by: connector,
            remedy: ", or use CASCADE")
    }

    /// A sink follows a rename, but a source knows its tables by their names.
    package func checkRename(of table: String) throws(FlightError) {
        guard
            let connector = catalog.connectors(using: [table], besides: access.connectorID).first(
                where: \.isSource)
        else { return }
        throw refusal("\(access.shown(table: table)) can't be renamed", by: connector, remedy: "")
    }

    private func refusal(_ text: String, by connector: ConnectorDefinition, remedy: String)
        -> FlightError
    {
        let cause =
            access.nameUnlessAdministrator == nil
            ? "\(connector.subject) uses it; drop that \(connector.noun) first\(remedy)"
            : "a \(connector.noun) uses it, which only an administrator of the whole cluster can drop"
        return FlightError(.failedPrecondition, "\(text), because \(cause)", reason: .objectInUse)
    }
}
