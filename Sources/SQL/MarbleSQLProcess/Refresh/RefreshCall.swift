internal import MarbleArrow
internal import MarbleFlight

/// The SQL process's end of a refresh's call.
final class RefreshCall {
    private var messages: FlightReader<FlightData>.AsyncIterator
    private let writer: FlightWriter<FlightData>

    init(_ reader: FlightReader<FlightData>, _ writer: FlightWriter<FlightData>) {
        (messages, self.writer) = (reader.makeAsyncIterator(), writer)
    }

    func receive() async throws -> FlightData {
        guard let data = try await messages.next() else {
            throw FlightError(.cancelled, "the node has ended the refresh")
        }
        return data
    }

    /// A small message waits for the next one, so that the node wakes less often.
    func send(_ step: RefreshStep, _ rows: ArrowRecordBatch? = nil) async throws {
        try await writer.gather(FlightData(message: step, rows: rows))
    }

    func reply(to step: RefreshStep, _ rows: ArrowRecordBatch? = nil) async throws -> FlightData {
        try await writer.write(FlightData(message: step, rows: rows))
        return try await receive()
    }
}
