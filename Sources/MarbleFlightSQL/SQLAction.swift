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
        var (rows, byteCount, isCut) = ([ByteBuffer](), 0, false)
        func add(_ batch: ArrowRecordBatch) throws {
            let formatter = ArrowJSONFormatter(
                schema: portal.schema ?? batch.schema, spellsNonFiniteNumbers: true)
            for line in formatter.lines(of: batch).split(separator: "\n") {
                isCut = rowCountMax != nil && byteCount + line.utf8.count >= Self.byteCountMax
                // This ends the statement, too.
                if isCut { throw CancellationError() }
                byteCount += line.utf8.count + 1
                rows.append(ByteBuffer(substring: line))
            }
            guard byteCount <= Self.byteCountMax else {
                throw FlightError(
                    .resourceExhausted,
                    "the result has more than \(byteText(Self.byteCountMax)) as JSON; request fewer rows, or read it with do_get"
                )
            }
        }
        do {
            isCut = try await !portal.fetch(rowCountMax: rowCountMax, add)
        } catch is CancellationError where isCut {}
        let summary = try portal.outcome.flatMap { try tickets.finish(statement, $0) }
        if let summary { if rowCountMax == 0 { isCut = true } else { try add(summary) } }
        let schema = summary?.schema ?? portal.schema ?? ArrowSchema([])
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
                writer.array(rows) { $0.json($1) }
                if rowCountMax != nil { writer.member("is_complete", !isCut) }
                let notices = (portal.outcome?.notices ?? []) + warnings
                if !notices.isEmpty {
                    writer.key("notices")
                    writer.array(notices) { $0.value($1) }
                }
            })
    }
}
