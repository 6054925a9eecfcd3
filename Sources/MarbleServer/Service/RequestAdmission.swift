internal import MarbleDB
internal import MarbleFlight
internal import MarbleFlightSQL
internal import NIOCore

/// Reserves the memory of a large ticket, command or action before it is parsed. The call holds it until it ends.
struct RequestAdmission {
    private let body: ByteBuffer
    private let reservation: MemoryReservation

    /// Nil for a small request.
    init?(_ body: ByteBuffer, _ context: FlightCallContext) {
        guard body.readableBytes > RequestFootprint.freeByteCount else { return nil }
        (self.body, reservation) = (body, context.requestMemory)
    }

    init?(_ descriptor: FlightDescriptor, _ context: FlightCallContext) {
        guard case .command(let body) = descriptor else { return nil }
        self.init(body, context)
    }

    func waitToParse() async throws {
        try await add(
            FlightSQLCommand.isCommand(body)
                ? RequestFootprint.copyCount * body.readableBytes
                : RequestFootprint.byteCount(ofJSON: body))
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
        try await reservation.wait(toHold: reservation.byteCount + byteCount)
    }
}
