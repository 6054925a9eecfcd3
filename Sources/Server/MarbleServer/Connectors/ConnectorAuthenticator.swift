internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLService

/// Gives the caller on a connector's private socket the roles that its definition needs.
struct ConnectorAuthenticator: FlightAuthenticator {
    let connector: ConnectorDefinition
    let catalog: SharedCatalog

    /// The grants follow the renames of a sink's table.
    var revision: UInt64 { UInt64(catalog.version) }

    func authenticate(_ credentials: FlightCredentials) -> FlightIdentity {
        let names =
            connector.positionNames
            + (connector.isSource ? [] : [ChangeHold.grantName(of: connector.name)])
        var grants = names.flatMap { self.grants(.writer, for: $0) }
        if connector.table != nil {
            grants += catalog.tables(of: connector).flatMap {
                self.grants(connector.isSource ? .admin : .reader, for: $0)
            }
        } else {
            // A publication can gain tables in any schema.
            grants.append(
                FlightGrant(path: [connector.options["schema"]].compactMap(\.self), role: .admin))
        }
        grants.append(FlightGrant(path: TableAccess.connectorPath + [connector.id], role: .reader))
        var identity = FlightIdentity(
            name: connector.user, role: connector.isSource ? .admin : .writer)
        identity.grants = grants
        return identity
    }

    /// A name with a dot is in `main`, unless a schema with its first part exists.
    private func grants(_ role: FlightRole, for stored: String) -> [FlightGrant] {
        let parts = stored.split(separator: ".", maxSplits: 1).map(String.init)
        return ([[QualifiedName.defaultSchema, stored]] + (parts.count == 2 ? [parts] : [])).map {
            FlightGrant(path: $0, role: role)
        }
    }
}
