internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLProcess

/// Sets the time zone of a client's session. DuckDB decides which names are valid, and how they are spelled.
struct TimeZoneSetting: Sendable {
    let sql: SQLService

    /// - Parameter expression: nil for UTC.
    func set(toValueOf expression: String?) async throws {
        guard let expression else { return try store(nil) }
        try await set(to: text(of: SQLRequest(sql: "SELECT CAST((\(expression)) AS VARCHAR)")))
    }

    /// Throws `invalidArgument` for an unknown zone.
    func set(to name: String) async throws {
        var request = try SQLRequest(sql: "SELECT current_setting('TimeZone')")
        request.timeZone = name
        let zone: String = try await text(of: request)
        try store(zone == SQLTimeZone.utc ? nil : zone)
    }

    /// UTC needs no session, so it works for every client.
    private func store(_ zone: String?) throws {
        guard zone != nil || sql.session != nil,
            let session = try sql.withSession().session
        else { return }
        sql.resources.nameSessions.setTimeZone(zone, of: session)
    }

    private func text(of request: SQLRequest) async throws -> String {
        let refusal = FlightError(
            .invalidArgument, "a time zone must be one name, such as 'Europe/Berlin'")
        var rows = CollectedRows(byteCountMax: 4096)
        try await sql.process.read(request, from: .definitions) { data in
            guard try rows.append(data) else { throw refusal }
        }
        let found: ArrowRecordBatch = try rows.batch()
        guard found.rowCount == 1, case .text(let text)? = found.columns.first?.value(at: 0) else {
            throw refusal
        }
        return text
    }
}
