import NIOCore
import Tracing

/// Runs the async method of a service for one call.
struct ServerCallRunner: Sendable {
    let service: any FlightService
    let bridge: FlightStreamBridge
    let context: FlightCallContext

    func start() {
        let task = Task { await run() }
        bridge.whenClosed { _ in task.cancel() }
    }

    private func run() async {
        do {
            if let serviceContext = context.serviceContext {
                try await ServiceContext.withValue(serviceContext) { try await callMethod() }
            } else {
                try await callMethod()
            }
            bridge.finish()
        } catch {
            bridge.finish(FlightError(answering: error))
        }
    }

    private func callMethod() async throws {
        defer { context.releaseRequestMemory() }
        switch context.method {
        case .handshake:
            try await service.handshake(
                requests: bridge.handshakeRequestReader,
                responses: bridge.handshakeResponseWriter, context: context)
        case .listFlights:
            let criteria = FlightCriteria(try await request().appMetadata)
            try await service.listFlights(criteria, flights: bridge.infoWriter, context: context)
        case .getFlightInfo:
            let descriptor = try await descriptor()
            let info = try await service.getFlightInfo(descriptor, context: context)
            try await bridge.write(FlightData(appMetadata: info.about(descriptor).encoded()))
        case .pollFlightInfo:
            let descriptor = try await descriptor()
            var answer = try await service.pollFlightInfo(descriptor, context: context)
            // Java's client can't read an answer without `info`.
            answer.info = (answer.info ?? FlightInfo()).about(descriptor)
            try await bridge.write(FlightData(appMetadata: answer.encoded()))
        case .getSchema:
            let result = try await service.getSchema(try await descriptor(), context: context)
            try await bridge.write(FlightData(appMetadata: result.schema))
        case .doGet:
            let ticket = try await request().ticket
            try await service.doGet(ticket, writer: bridge.dataWriter, context: context)
        case .doPut:
            try await service.doPut(
                reader: bridge.dataReader, writer: bridge.putResultWriter, context: context)
        case .doExchange:
            try await service.doExchange(
                reader: bridge.dataReader, writer: bridge.dataWriter, context: context)
        case .doAction:
            let action = try await request().action
            try await service.doAction(action, writer: bridge.resultWriter, context: context)
        case .listActions:
            for type in try await service.listActions(context: context) {
                try await bridge.write(FlightData(appMetadata: type.encoded()))
            }
        }
    }

    private func request() async throws(FlightError) -> FlightData {
        guard let data = try await bridge.next() else {
            throw FlightError(.invalidArgument, "the call ended without its request message")
        }
        return data
    }

    private func descriptor() async throws(FlightError) -> FlightDescriptor {
        try FlightDescriptor(decoding: try await request().appMetadata)
    }
}

extension FlightInfo {
    /// The same with the descriptor that was asked for, where the service has left it out.
    fileprivate func about(_ descriptor: FlightDescriptor) -> FlightInfo {
        var info = self
        info.descriptor = info.descriptor ?? descriptor
        return info
    }
}
