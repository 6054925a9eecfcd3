import MarbleEnvironment
import NIOCore
import Testing

@testable import MarbleFlight

@Suite(.timeLimit(.minutes(2)))
struct ConnectionLimitTests {
    private func limits(files: Int, open: Int, configured: Int = 4096) -> ConnectionLimits {
        var configuration = FlightServerConfiguration()
        configuration.connectionsMax = configured
        configuration.connectionsReserved = 16
        configuration.filesReserved = 64
        return ConnectionLimits(configuration, fileLimit: files, openFileCount: open)
    }

    @Test func `a process with many files has as many connections as are configured`() {
        let limits = limits(files: .max, open: 20)
        #expect(limits.ordinaryMax == 4096)
        #expect(limits.reservedMax == 16)
    }

    @Test func `connections leave files to others`() {
        // 1,024 files, less 24 that are open, 64 for others, 16 reserved and 1 to refuse with.
        #expect(limits(files: 1024, open: 24).ordinaryMax == 919)
    }

    @Test func `few files are shared`() {
        let limits = limits(files: 64, open: 28)
        #expect(limits.reservedMax == 6)
        #expect(limits.ordinaryMax == 36 - 12 - 6 - 1)
    }

    @Test func `one connection is always possible`() {
        #expect(limits(files: 10, open: 12).ordinaryMax == 1)
    }

    @Test func `the process knows its files`() throws {
        #expect(OpenFiles.limit > 0)
        let before = try #require(OpenFiles.count)
        #expect(before > 2)
    }

    @Test func `a client over the limit is told so, and gets in when another has gone`()
        async throws
    {
        try await withServer(TestService(), serverConfiguration: { $0.connectionsMax = 1 }) {
            server, client in
            _ = try await client.listActions()
            let second = FlightClient(
                configuration: .patient(host: "127.0.0.1", port: client.configuration.port))
            let error = await flightError { _ = try await second.listActions() }
            #expect(error?.code == .unavailable)
            #expect(error?.message.contains("1 connections, which is its limit") == true)
            #expect(server.counters.connectionsMax == 1)
            #expect(server.counters.connectionsRefused >= 1)
            _ = try await client.listActions()
            await client.close()
            try await eventually("the second client gets in") {
                (try? await second.listActions()) != nil
            }
            await second.close()
        }
    }

    @Test func `other servers get in on a full server`() async throws {
        try await withServer(PeerService(), serverConfiguration: { $0.connectionsMax = 1 }) {
            server, client in
            _ = try await client.listActions()
            let peer = FlightClient(
                configuration: .patient(host: "127.0.0.1", port: client.configuration.port))
            var options = FlightCallOptions()
            options.metadata.add("peer", "1")
            for _ in 0..<3 { _ = try await peer.listActions(options: options) }
            #expect(server.counters.connectionsRefused == 0)
            let error = await flightError { _ = try await peer.listActions() }
            #expect(error?.code == .unavailable)
            await peer.close()
        }
    }
}

/// Takes calls with the header `peer` for those of other servers.
private struct PeerService: FlightService {
    func requiredRole(for method: FlightMethod, metadata: FlightMetadata) -> FlightRole {
        metadata.first("peer") == nil ? .reader : .peer
    }

    func listActions(context: FlightCallContext) async throws -> [FlightActionType] { [] }
}
