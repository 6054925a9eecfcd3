internal import MarbleArrow
internal import MarbleEnvironment
package import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLProcess
internal import MarbleSQLService
package import NIOCore

/// The action `sql`: `{"sql", "params", "transaction", "limit"}` → `{"columns": [{"name", "type"}], "rows": [{column: value}]}`,
/// with a limit also `"is_complete"`, and `"notices"` if the statement has any.
package struct SQLAction: Sendable {
    private let tickets: TicketService

    /// What plain HTTP gives for an action at most.
    private static let byteCountMax = 7 << 20
    /// So many bytes of columns are formatted at a time.
    private static let partByteCount: Int = 256 << 10

    package init(_ tickets: TicketService) { self.tickets = tickets }

    package func perform(_ body: ByteBuffer) async throws -> FlightResult {
        var reader = try JSONObjectReader(text: body, subject: "the body of sql")
        let rowCountMax = try reader.count("limit").map { Int($0) }
        let request = try TicketRequest(reader)
        guard request.endpointCountMax == nil else {
            throw FlightError(.invalidArgument, "\"endpoints\" is only valid for get_flight_info")
        }
        return try await tickets.session.track(request.ticket) {
            try await answer(request.ticket, rowCountMax: rowCountMax)
        }
    }

    private func answer(_ ticket: SQLTicket, rowCountMax: Int?) async throws -> FlightResult {
        let statement = try await tickets.session.prepare(ticket)
        let portal = tickets.session.portal(for: statement, control: tickets)
        var warnings: [String] = []
        portal.warn = { warnings.append($0) }
        var rows = ByteBuffer(string: "[")
        var byteCount = 0
        var isCut = false
        let memory = tickets.session.host.memory.reservation(for: .result)
        defer { memory.release() }
        func stop() -> any Error {
            isCut = rowCountMax != nil
            // This ends the statement, too.
            if isCut { return CancellationError() }
            return FlightError(
                .resourceExhausted,
                "the result has more than \(byteText(Self.byteCountMax)) as JSON; request fewer rows, or read it with do_get"
            )
        }
        func add(_ batch: ArrowRecordBatch) throws {
            let formatter = ArrowJSONFormatter(
                schema: portal.schema ?? batch.schema, spellsNonFiniteNumbers: true,
                byteCountMax: Self.byteCountMax)
            for part in batch.parts(byteCountMax: Self.partByteCount) {
                // The text exists as lines, as rows and as the result.
                let needed = 3 * (byteCount + part.byteCount)
                if needed >= ReadMemory.stepByteCount {
                    if statement.isQuery {
                        try memory.resize(to: needed)
                    } else {
                        memory.force(to: needed)
                    }
                }
                for line in formatter.lines(of: part).split(separator: "\n") {
                    guard byteCount + line.utf8.count < Self.byteCountMax else { throw stop() }
                    if byteCount > 0 { rows.writeString(",") }
                    byteCount += rows.writeSubstring(line) + 1
                }
            }
        }
        do {
            isCut = try await !portal.fetch(rowCountMax: rowCountMax, add)
        } catch is CancellationError where isCut {}
        let summary = try portal.outcome.flatMap { try tickets.finish(statement, $0) }
        if let summary { if rowCountMax == 0 { isCut = true } else { try add(summary) } }
        let schema = summary?.schema ?? portal.schema ?? ArrowSchema([])
        rows.writeString("]")
        return FlightResult(
            body: JSONWriter.object { writer in
                writer.key("columns")
                writer.array(schema.fields) { writer, field in
                    writer.object { writer in
                        writer.member("name", field.name)
                        writer.member("type", "\(field.type)")
                    }
                }
                writer.key("rows")
                writer.json(rows)
                if rowCountMax != nil { writer.member("is_complete", !isCut) }
                let notices = (portal.outcome?.notices ?? []) + warnings
                if !notices.isEmpty {
                    writer.key("notices")
                    writer.array(notices) { $0.value($1) }
                }
            })
    }
}
