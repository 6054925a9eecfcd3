internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
package import MarbleJSON
package import MarbleSQLService

/// A statement in a ticket or a command: `{"sql": "…", "params": […], "transaction": "…", "endpoints": n}`.
package struct TicketRequest: Sendable {
    package private(set) var ticket: SQLTicket
    /// The maximum number of endpoints in the flight; for `get_flight_info` only.
    let endpointCountMax: Int?

    package init(_ reader: JSONObjectReader) throws {
        var reader = reader
        let sql = try reader.string("sql")
        let values = reader.value("params")
        let transaction = try reader.string("transaction")
        endpointCountMax = try reader.count("endpoints").map {
            try Self.endpointCount($0, subject: "\"endpoints\"")
        }
        try reader.finish()
        guard let sql else { throw reader.missing("sql") }
        ticket = SQLTicket(sql: sql, transaction: transaction)
        guard let values, values != .null else { return }
        guard case .array(let values) = values else {
            throw FlightError(.invalidArgument, "\"params\" must be an array, not \(values.kind)")
        }
        ticket.parameters = try Self.row(values)
    }

    /// Checks the number of endpoints that a client accepts; `count` is nil if it isn't an integer.
    static func endpointCount(_ count: Int64?, subject: String) throws(FlightError) -> Int {
        let limit = ScanRequest.endpointCountLimit
        guard let count, (1...Int64(limit)).contains(count) else {
            throw FlightError(.invalidArgument, "\(subject) must be an integer from 1 to \(limit)")
        }
        return Int(count)
    }

    private static func row(_ values: [JSONValue]) throws -> ArrowRecordBatch? {
        guard !values.isEmpty else { return nil }
        var columns: [(ArrowType, ArrowValue)] = []
        for (position, value) in values.enumerated() {
            switch value {
            case .null: columns.append((.null, .null))
            case .bool(let flag): columns.append((.bool, .bool(flag)))
            case .integer(let number): columns.append((.int64, .int(number)))
            case .largeInteger(let digits):
                guard let number = UInt64(digits) else {
                    throw FlightError(
                        .invalidArgument,
                        "parameter \(position + 1) in \"params\" has more than 64 bits; pass such a number as a string"
                    )
                }
                columns.append((.uint64, .uint(number)))
            case .number(let number): columns.append((.float64, .double(number)))
            case .string(let text): columns.append((.utf8, .text(text)))
            case .array, .object:
                throw FlightError(
                    .invalidArgument,
                    "parameter \(position + 1) in \"params\" is \(value.kind); a parameter must be null, a boolean, a number or a string"
                )
            }
        }
        let schema = ArrowSchema(columns.enumerated().map { ArrowField("\($0 + 1)", $1.0) })
        return try ArrowRecordBatch(values: [columns.map(\.1)], in: schema)
    }
}
