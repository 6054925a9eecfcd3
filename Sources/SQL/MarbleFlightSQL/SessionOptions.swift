internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import MarbleSQLSyntax

/// Flight's session options, by which drivers read and change a session's settings.
struct SessionOptions: Sendable {
    let call: FlightCaller
    let session: SQLSession

    var current: FlightResult {
        let options: [String: FlightSessionValue] = [
            "catalog": .string(SQLCatalog.name),
            "schema": .string(call.session?.schemas.first ?? SQLCatalog.defaultSchema),
            "timezone": .string(call.session?.timeZone ?? SQLTimeZone.utc),
            ViewWaitSetting.name: .bool(call.session?.waitsForViews == true),
        ]
        return FlightResult(options)
    }

    func set(_ options: [String: FlightSessionValue]) async throws -> FlightResult {
        var errors: [String: FlightSessionError] = [:]
        for (name, value) in options {
            let isValid = try await set(name, to: value)
            if isValid != true { errors[name] = isValid == nil ? .invalidName : .invalidValue }
        }
        return FlightResult(errors)
    }

    /// Returns whether the value is valid; nil for an unknown option.
    private func set(_ name: String, to value: FlightSessionValue) async throws -> Bool? {
        switch (name == "TimeZone" ? "timezone" : name, value) {
        case ("catalog", .unset): true
        case ("catalog", .string(let text)): text.sqlKey == SQLCatalog.name.sqlKey
        case ("schema", .unset), ("schema", .string("")): try await session.use([])
        case ("schema", .string(let text)): try await session.use([text])
        case ("timezone", .unset), ("timezone", .string("")):
            try await session.setTimeZone(SQLTimeZone.utc)
        case ("timezone", .string(let text)): try await session.setTimeZone(text)
        case (ViewWaitSetting.name, .unset), (ViewWaitSetting.name, .string("")):
            try await session.setWaitForViews("false")
        case (ViewWaitSetting.name, .bool(let waits)): try await session.setWaitForViews("\(waits)")
        case (ViewWaitSetting.name, .string(let text)): try await session.setWaitForViews(text)
        case ("catalog", _), ("schema", _), ("timezone", _), (ViewWaitSetting.name, _): false
        default: nil
        }
    }
}
