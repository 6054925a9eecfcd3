extension Database {
    /// The temporary tables and views of all sessions.
    package var temporaryNames: [QualifiedName] {
        let catalog: Catalog = catalog.current
        return (Array(catalog.byName.keys) + catalog.objects.all(.view).map(\.name))
            .compactMap(QualifiedName.init(temporary:))
    }

    /// How often the lease of each session has been renewed, by the IDs of the sessions that have anything in the catalog.
    package var temporarySessions: [String: UInt64] {
        var sessions: [String: UInt64] = [:]
        for case let id? in temporaryNames.map(\.session) { sessions[id] = 0 }
        for lease in catalogObjects.all(.session) {
            sessions[lease.name] = UInt64(lease.definition) ?? 0
        }
        return sessions
    }
}
