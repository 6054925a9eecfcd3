import NIOConcurrencyHelpers
import Testing

@testable import MarbleFlight

@Suite struct KeptConnectionTests {
    /// Keeps the connection of the action `keep` open, and remembers the connection of every action.
    private final class Keeper: FlightService {
        let connections = NIOLockedValueBox<[FlightServerConnection?]>([])

        func doAction(
            _ action: FlightAction, writer: FlightWriter<FlightResult>, context: FlightCallContext
        ) async throws {
            if action.type == "keep" { context.connection?.setKeptOpen(true) }
            connections.withLockedValue { $0.append(context.connection) }
        }
    }

    @Test func `a connection that is kept open outlasts an idle one until it is released`()
        async throws
    {
        let keeper = Keeper()
        let closed = NIOLockedValueBox<[Int]>([])
        try await withServer(keeper, serverConfiguration: { $0.connectionIdleMax = .seconds(1) }) {
            _, client in
            let other = FlightClient(configuration: client.configuration)
            _ = try await client.doAction(FlightAction(type: "keep"))
            _ = try await other.doAction(FlightAction(type: "other"))
            let connections = keeper.connections.withLockedValue { $0 }
            for (number, connection) in connections.enumerated() {
                connection?.whenClosed { closed.withLockedValue { $0.append(number) } }
            }
            try await eventually("the later connection is closed as idle") {
                closed.withLockedValue { $0.contains(1) }
            }
            #expect(closed.withLockedValue { $0 } == [1])
            connections[0]?.setKeptOpen(false)
            try await eventually("the released connection is closed") {
                closed.withLockedValue { $0 == [1, 0] }
            }
            await other.close()
        }
    }
}
