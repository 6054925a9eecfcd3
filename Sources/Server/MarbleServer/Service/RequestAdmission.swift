internal import MarbleDB
internal import MarbleFlight
internal import MarbleFlightSQL
internal import NIOCore

/// Reserves the memory of a large ticket, command or action before it is parsed. The call holds it until it ends.
struct RequestAdmission {
    private let body: ByteBuffer
    private let context: FlightCallContext
    private let flightSQL: FlightSQLResources

    /// Nil for a small request.
    init?(_ body: ByteBuffer, _ context: FlightCallContext, _ flightSQL: FlightSQLResources) {
        guard body.readableBytes > RequestFootprint.freeByteCount else { return nil }
        (self.body, self.context, self.flightSQL) = (body, context, flightSQL)
    }

    init?(
        _ descriptor: FlightDescriptor, _ context: FlightCallContext,
        _ flightSQL: FlightSQLResources
    ) {
        guard case .command(let body) = descriptor else { return nil }
        self.init(body, context, flightSQL)
    }

    func waitToParse() async throws {
        do {
            try await add(
                FlightSQLCommand.isCommand(body)
                    ? RequestFootprint.copyCount * body.readableBytes
                    : RequestFootprint.byteCount(ofJSON: body))
        } catch let refusal as FlightError {
            throw flightSQL.status(of: refusal, beforeParsing: body, context)
        }
    }

    /// Parses a ticket or command, and also reserves the memory of its condition.
    func request(subject: String) async throws -> FlightRequest {
        try await waitToParse()
        let request = try FlightRequest(json: body, subject: subject)
        switch request {
        case .scan, .changes, .system:
            try await add(RequestFootprint.byteCount(ofConditionIn: body))
        case .sql, .flightSQL, .backup: break
        }
        return request
    }

    private func add(_ byteCount: Int) async throws {
        let reservation: MemoryReservation = context.requestMemory
        try await reservation.wait(toHold: reservation.byteCount + byteCount)
    }
}
