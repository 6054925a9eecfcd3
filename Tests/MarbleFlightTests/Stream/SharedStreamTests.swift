import NIOConcurrencyHelpers
import NIOCore
import Testing

@testable import MarbleFlight

/// The streams of readers and writers, used by tasks and not on their event loops.
@Suite(.timeLimit(.minutes(5)))
struct SharedStreamTests {
    @Test func `a task sees how a stream is, and ends it`() async throws {
        try await withServer(TestService()) { server, client in
            let call = client.doExchange()
            let stream = call.writer.stream
            stream.send(FlightData(appMetadata: ByteBuffer(string: "x")))
            stream.send(contentsOf: [FlightData(appMetadata: ByteBuffer(string: "y"))])
            var answers = call.responses.makeAsyncIterator()
            #expect(try await answers.next()?.appMetadata == ByteBuffer(string: "x"))
            #expect(try await answers.next()?.appMetadata == ByteBuffer(string: "y"))
            #expect(stream.remoteAddress?.port == server.boundPort)
            #expect(stream.metadata.first("content-type") == "application/grpc")
            #expect(stream.isWritable)
            #expect(!stream.isClosed)
            try await eventually("all has left") { stream.pendingByteCount == 0 }
            stream.cancel()
            try await eventually("the stream is over") { stream.isClosed }
            let error = await flightError { _ = try await answers.next() }
            #expect(error?.code == .cancelled)
        }
    }

    @Test func `a write succeeds if the call ends well before its writer waits`() async throws {
        let server = ScriptedServer { _, _ in .message([0x1A, 1, 0x78]) }
        let client = FlightClient(
            configuration: .patient(host: "127.0.0.1", port: try await server.start()))
        let call = client.doExchange()
        try await eventually("the server has ended the call") { call.writer.stream.isClosed }
        // The last step of a large write, whose task was suspended after it had handed over the message.
        try await call.writer.bridge.waitUntilWritable()
        #expect(
            await flightError { try await call.write(FlightData()) }?.code == .failedPrecondition)
        await client.close()
        try await server.stop()
    }

    @Test func `an answer is read that came before its request was sent`() async throws {
        // The application's metadata "x".
        let server = ScriptedServer { _, _ in .message([0x1A, 1, 0x78]) }
        let client = FlightClient(
            configuration: .patient(host: "127.0.0.1", port: try await server.start()))
        let call = client.doExchange()
        try await eventually("the server has ended the call") { call.writer.stream.isClosed }
        let bridge = call.writer.bridge
        await bridge.writeOnly(FlightData())
        #expect(try await bridge.next()?.appMetadata == ByteBuffer(string: "x"))
        #expect(try await bridge.next() == nil)
        await client.close()
        try await server.stop()
    }

    @Test func `a service's task sets headers and trailers by its writer's stream`() async throws {
        try await withServer(HeaderService()) { _, client in
            let reader = try await client.doGet(FlightTicket("t"))
            #expect(try await reader.headers().first("x-header") == "1")
            for try await _ in reader {}
            #expect(try await reader.trailers().first("x-trailer") == "2")
        }
    }

    @Test func `gathered messages leave with the next one, or with the end`() async throws {
        let service = GatheringService()
        try await withServer(service) { _, client in
            var bodies: [ByteBuffer] = []
            for try await data in try await client.doGet(FlightTicket("small")) {
                bodies.append(data.dataBody)
            }
            #expect(bodies.map { String(buffer: $0) } == ["a", "b", "c"])
            #expect(service.waitingCounts.withLockedValue { $0 } == [1, 1])
        }
    }

    @Test func `much doesn't wait for the next message`() async throws {
        try await withServer(GatheringService()) { _, client in
            let reader = try await client.doGet(FlightTicket("large"))
            var messages = reader.makeAsyncIterator()
            #expect(try await messages.next()?.dataBody.readableBytes == 20_000)
        }
    }
}

private struct GatheringService: FlightService {
    /// How many messages waited after each that was gathered.
    let waitingCounts = NIOLockedValueBox<[Int]>([])

    func doGet(
        _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws {
        guard ticket == FlightTicket("small") else {
            try await writer.gather(FlightData(dataBody: ByteBuffer(repeating: 1, count: 20_000)))
            return try await Task.sleep(for: .seconds(600))
        }
        try await gather("a", writer)
        try await writer.write(FlightData(dataBody: ByteBuffer(string: "b")))
        try await eventually("they have left") {
            writer.bridge.state.withLockedValue { $0.unwritten.isEmpty && !$0.isDrainScheduled }
        }
        try await gather("c", writer)
    }

    private func gather(_ text: String, _ writer: FlightWriter<FlightData>) async throws {
        try await writer.gather(FlightData(dataBody: ByteBuffer(string: text)))
        let count = writer.bridge.state.withLockedValue {
            $0.isDrainScheduled ? 0 : $0.unwritten.count
        }
        waitingCounts.withLockedValue { $0.append(count) }
    }
}

private struct HeaderService: FlightService {
    func doGet(
        _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws {
        writer.stream.responseMetadata.add("x-header", "1")
        writer.stream.responseTrailers.add("x-trailer", "2")
        try await writer.write(FlightData(appMetadata: ByteBuffer(string: "x")))
    }
}
