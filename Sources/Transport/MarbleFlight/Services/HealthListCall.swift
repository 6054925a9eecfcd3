import MarbleProtobuf
import NIOCore

/// One call of `List` of `grpc.health.v1.Health`: the status of each service that is known.
final class HealthListCall: FlightStreamDelegate {
    private let health: FlightHealth

    init(_ health: FlightHealth) {
        self.health = health
    }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        guard !messages.isEmpty else { return }
        var answer = ProtobufWriter()
        for service in health.services {
            guard let status = health.status(of: service) else { continue }
            var response = ProtobufWriter()
            response.unsigned(1, status.rawValue)
            // An entry of a map is a message of its key and its value.
            var entry = ProtobufWriter()
            entry.element(1, service)
            entry.message(2, response.buffer)
            answer.message(1, entry.buffer)
        }
        stream.send(appMetadata: answer.buffer)
        stream.finish()
    }

    func flightStreamInputEnded(_ stream: FlightStream) {}

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {}
}
