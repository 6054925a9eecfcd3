internal import MarbleArrow
internal import MarbleDB
internal import MarbleSQLService

/// The rows of the system flight `connectors`.
enum ConnectorRows {
    static let schema: ArrowSchema = ArrowSchema([
        ArrowField("name", .utf8, nullable: false),
        ArrowField("role", .utf8, nullable: false),
        ArrowField("kind", .utf8, nullable: false),
        ArrowField("state", .utf8, nullable: false),
        ArrowField("node", .uint64),
        ArrowField("error", .utf8),
        ArrowField("statement", .utf8, nullable: false),
    ])

    static func values(of connector: ConnectorDefinition, in catalog: SharedCatalog)
        -> [ArrowValue?]
    {
        [
            .text(connector.name), .text(connector.noun), .text(connector.system),
            .text(
                connector.isPaused && connector.phase != .dropping
                    ? "paused" : connector.phase.rawValue),
            connector.node.map(ArrowValue.uint), connector.problem.map(ArrowValue.text),
            .text(ConnectorStatement.text(of: connector, in: catalog)),
        ]
    }
}
