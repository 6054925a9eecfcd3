import MarbleFlight
import NIOCore

/// One client of a load. Lives on the load's event loop.
protocol LoadClient: AnyObject {
    /// How often it tells its load that a client has ended.
    var clientCount: Int { get }
    func start()
    /// Ends what is still open.
    func cancel()
}

extension LoadClient {
    var clientCount: Int { 1 }
}

/// Clients that run for a while, and what is measured of them. Bound to its event loop.
final class Load: @unchecked Sendable {
    // Sendable because tasks of the event loop hold it; it is only touched there.

    /// How long operations may take after the last one was started.
    private static let drainTime = TimeAmount.seconds(30)

    let meter: LoadMeter
    /// Whether operations count from when they were due rather than from when they were sent.
    let isScheduled: Bool
    let flightClient: FlightClient
    let eventLoop: any EventLoop
    private let finished: EventLoopPromise<Void>
    private var clients: [any LoadClient] = []
    private var openCount = 0
    private var messageCount = 0

    private init(
        _ client: FlightClient, on eventLoop: any EventLoop, options: LoadOptions, isScheduled: Bool
    ) {
        let begin = NIODeadline.now() + options.warmUpTime
        meter = LoadMeter(begin: begin, end: begin + options.measuredTime)
        self.isScheduled = isScheduled
        self.eventLoop = eventLoop
        flightClient = client
        finished = eventLoop.makePromise()
    }

    /// Runs clients until the measured time is over and what they started is done, and prints the report.
    ///
    /// - Parameter makeClients: called on the event loop.
    static func run(
        _ operation: LoadReport.Operation, at address: ServerAddress, tls: FlightClientTLS? = nil,
        options: LoadOptions, clients: Int = 1, inFlight: Int? = nil, ratePerSecond: Double? = nil,
        makeClients: @escaping @Sendable (Load) -> [any LoadClient]
    ) async throws {
        let report: LoadReport = try await FlightClient.withLoadClient(
            to: address, tls: tls, connections: options.connections
        ) { client, eventLoop in
            try await eventLoop.flatSubmit {
                let load = Load(
                    client, on: eventLoop, options: options, isScheduled: ratePerSecond != nil)
                return load.start(makeClients(load)).map {
                    LoadReport(
                        operation, load.meter, options: options, clients: clients,
                        inFlight: inFlight, scheduledPerSecond: ratePerSecond)
                }
            }.get()
        }
        try report.printed(asJSON: options.json)
    }

    private func start(_ clients: [any LoadClient]) -> EventLoopFuture<Void> {
        self.clients = clients
        openCount = clients.reduce(0) { $0 + $1.clientCount }
        for client in clients { client.start() }
        let cutOff = eventLoop.assumeIsolated().scheduleTask(
            deadline: meter.end + Self.drainTime
        ) {
            for client in self.clients { client.cancel() }
        }
        return finished.futureResult.always { _ in cutOff.cancel() }
    }

    /// Numbers the messages of all clients from 0.
    func nextMessageNumber() -> Int {
        defer { messageCount += 1 }
        return messageCount
    }

    /// A client has nothing open any more, and starts nothing.
    func clientEnded() {
        openCount -= 1
        guard openCount == 0 else { return }
        clients.removeAll()
        finished.succeed()
    }
}
