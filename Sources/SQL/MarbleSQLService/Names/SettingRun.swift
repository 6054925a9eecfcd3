internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Changes a setting of the client's session, which is opened if the value needs one.
struct SettingRun: Sendable {
    let sql: SQLService

    /// Before a change of the schemas, the caller has linearized.
    func perform(_ change: SQLSessionChange) async throws {
        switch change {
        case .use(let names): try use(names)
        case .setTimeZone(let expression):
            try await TimeZoneSetting(sql: sql).set(toValueOf: expression)
        case .setWaitForViews(let waits):
            // The default needs no session, so it works for every client.
            guard let session = try (waits ? sql.withSession() : sql).session else { return }
            sql.resources.nameSessions.setWaitsForViews(waits, of: session)
        }
    }

    private func use(_ names: [String]) throws {
        let objects: CatalogObjects = sql.host.database.catalog.objects
        let schemas: [String] = try names.map { name in
            guard !ObjectChangeRun.isMain(name) else { return QualifiedName.defaultSchema }
            guard sql.host.access.shows(schema: name),
                let schema = objects.object(.schema, named: name)
            else { throw SQLSearchPath.noSchema(name).status }
            return schema.name
        }
        let isDefault: Bool = schemas.allSatisfy(ObjectChangeRun.isMain)
        guard !isDefault || sql.session != nil, let session = try sql.withSession().session else {
            return
        }
        sql.resources.nameSessions.setSchemas(isDefault ? [] : schemas, of: session)
    }
}
