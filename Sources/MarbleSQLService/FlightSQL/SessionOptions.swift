internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQL

/// Flight's session options `catalog` and `schema`, by which drivers read and set the default schema.
struct SessionOptions: Sendable {
    let sql: SQLService
    let context: FlightCallContext

    var current: FlightResult {
        let options: [String: FlightSessionValue] = [
            "catalog": .string(SQLCatalog.name),
            "schema": .string(sql.session?.schemas.first ?? SQLCatalog.defaultSchema),
        ]
        return FlightResult(options)
    }

    func set(_ options: [String: FlightSessionValue]) async throws -> FlightResult {
        var errors: [String: FlightSessionError] = [:]
        for (name, value) in options { errors[name] = try await set(name, to: value) }
        return FlightResult(errors)
    }

    private func set(_ name: String, to value: FlightSessionValue) async throws
        -> FlightSessionError?
    {
        switch (name, value) {
        case ("catalog", .unset): nil
        case ("catalog", .string(let text)) where text.sqlKey == SQLCatalog.name.sqlKey: nil
        case ("schema", .unset), ("schema", .string("")): try await use([])
        case ("schema", .string(let text)): try await use([text])
        case ("catalog", _), ("schema", _): .invalidValue
        default: .invalidName
        }
    }

    private func use(_ schemas: [String]) async throws -> FlightSessionError? {
        try sql.checkSession(context)
        try await sql.host.linearize()
        do {
            try await ObjectChangeRun(sql: sql, transaction: nil, context: context).perform(
                .use(schemas))
            return nil
        } catch let error as FlightError where error.reason == .objectNotFound {
            return .invalidValue
        }
    }
}
