import MarbleQuery

/// Decides whether a connector's definition can be stored. It depends on the catalog alone, so all replicas agree.
enum ConnectorRules {
    static func check(_ object: CatalogObject, in catalog: Catalog) throws(DatabaseError) {
        guard let own = ConnectorDefinition(jsonText: object.definition), own.id == object.name
        else {
            throw DatabaseError(.invalidArgument, "the definition of a source or sink is malformed")
        }
        let all = catalog.objects.connectors
        guard own.revision == all[own.id].map({ $0.revision + 1 }) ?? 0 else {
            throw .tableAltered(
                "\(own.noun) \"\(own.name)\" was altered or dropped meanwhile; try again")
        }
        guard all[own.id] == nil else { return }
        if let flaw = TableDefinition.flaw(ofName: own.name) {
            throw DatabaseError(
                .invalidArgument,
                "the name of the \(own.noun) is invalid: \(flaw); choose another one")
        }
        guard catalog.objects.connector(named: own.name, isSource: own.isSource) == nil else {
            throw DatabaseError(
                .alreadyExists,
                "\(own.noun) \"\(own.name)\" exists already; drop it first, or choose another name",
                reason: .objectExists)
        }
        guard all.count < ConnectorDefinition.countMax else {
            throw DatabaseError(
                .resourceExhausted,
                "a database has at most \(ConnectorDefinition.countMax) declared sources and sinks; drop some that aren't needed"
            )
        }
    }
}

extension CatalogObjects {
    /// Names are compared without ASCII case.
    package func connector(named name: String, isSource: Bool) -> ConnectorDefinition? {
        connectors.values.first { $0.isSource == isSource && $0.name.caseFolded == name.caseFolded }
    }
}

extension SharedCatalog {
    /// The declared sources and sinks, by name.
    package var connectors: [ConnectorDefinition] {
        withLock { $0.objects.connectors }.values.sorted { ($0.name, $0.id) < ($1.name, $1.id) }
    }

    /// The stored names of the tables that any source writes, whether it is declared or a command.
    package var tablesOfSources: Set<String> { SourceCheckpoints(positions: positions).targets }

    /// The stored names of the tables that a source writes, according to its positions.
    package func tables(ofSource name: String) -> [String] {
        SourceCheckpoints(positions: positions).targets(ofSource: name)
    }
}
