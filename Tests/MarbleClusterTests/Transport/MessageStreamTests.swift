import Logging
import MarbleFlight
import NIOConcurrencyHelpers
import NIOCore
import TestPorts
import Testing

@testable import MarbleCluster

@Suite("Message streams", .serialized, .timeLimit(.minutes(5)))
struct MessageStreamTests {
    /// Records the calls that reach a transport, and imitates other releases and proxies.
    private struct Gate: FlightServerMiddleware, Sendable {
        var hidesOffer = false
        var refusesStreams = false
        var holdsActions = false
        let actionCount = NIOLockedValueBox(0)
        let streams = NIOLockedValueBox<[FlightStream]>([])

        var actions: Int { actionCount.withLockedValue { $0 } }
        var streamCount: Int { streams.withLockedValue { $0.count } }

        func callBegins(_ call: FlightCall) throws(FlightError) {
            if holdsActions { call.stream.pauseReading() }
            guard call.method == .doExchange else { return actionCount.withLockedValue { $0 += 1 } }
            streams.withLockedValue { $0.append(call.stream) }
            if refusesStreams { throw FlightError(.unimplemented, "no streams") }
        }

        func sendingHeaders(_ headers: inout FlightMetadata) {
            if hidesOffer { headers = FlightMetadata() }
        }

        func withStream(_ body: @escaping @Sendable (FlightStream) -> Void) async throws {
            let stream = try #require(streams.withLockedValue { $0.last })
            try await stream.eventLoop.submit { body(stream) }.get()
        }
    }

    private struct Pair {
        var sender: ArrowFlightTransport
        var receiver: ArrowFlightTransport
        var gate: Gate
        var peer: String { receiver.localEndpoint }

        /// Sends until a message has needed no action.
        func openStream(_ send: (ByteBuffer) async throws -> Void) async throws {
            _ = try await eventually("a stream") {
                let before = gate.actions
                try await send(ByteBuffer())
                #expect(receiver.receive()?.bytes == ByteBuffer())
                return gate.actions == before ? true : nil
            }
        }

        func openStream() async throws {
            try await openStream { try await sender.send($0, to: peer) }
        }

        func openPipeline() async throws -> RaftMessagePipeline {
            let pipeline = try sender.pipeline(to: peer)
            try await openStream {
                try await pipeline.send($0)
                try await pipeline.flush()
            }
            return pipeline
        }

        func received() -> [Int] {
            AnyIterator(receiver.receive).map { $0.bytes.peekInteger() ?? -1 }
        }

        func waitUntilSending() async throws {
            let outbox = try sender.messageStreams.outbox(to: peer, of: sender)
            _ = try await eventually("a message in flight") {
                outbox.hasMessagesInFlight ? true : nil
            }
        }
    }

    private func with(
        _ gate: Gate = Gate(), sizeLimit: Int = 64 << 20, _ body: (Pair) async throws -> Void
    ) async throws {
        var logger = Logger(label: "transport")
        logger.logLevel = .critical
        var server = FlightServerConfiguration()
        server.middleware = [{ _ in gate }]
        server.messageByteCountMax = sizeLimit
        let pair = Pair(
            sender: ArrowFlightTransport(localEndpoint: "sénder:1", logger: logger),
            receiver: ArrowFlightTransport(
                localEndpoint: try freeEndpoint(), serverConfiguration: server, logger: logger),
            gate: gate)
        try await pair.receiver.start()
        await #expect(throws: Never.self) { try await body(pair) }
        await pair.sender.stop(gracefully: .zero)
        await pair.receiver.stop(gracefully: .zero)
    }

    private func message(_ number: Int, padding: Int = 0) -> ByteBuffer {
        var bytes = ByteBuffer(integer: number)
        bytes.writeRepeatingByte(0, count: padding)
        return bytes
    }

    @Test func `concurrent messages share a stream, and each is counted`() async throws {
        try await with { pair in
            try await pair.openStream()
            let actions = pair.gate.actions
            try await withThrowingDiscardingTaskGroup { group in
                for number in 0..<2000 {
                    group.addTask { try await pair.sender.send(message(number), to: pair.peer) }
                }
            }
            #expect(pair.received().sorted() == Array(0..<2000))
            #expect(pair.gate.actions == actions)
            #expect(pair.sender.metrics.counter("messages_sent")?.value == UInt64(actions + 2001))
            #expect(pair.sender.metrics.counter("bytes_sent")?.value == 16_000)
            #expect(pair.receiver.metrics.counter("bytes_received")?.value == 16_000)
            try await pair.sender.send(message(0), to: pair.peer)
            #expect(pair.receiver.receive()?.sender == "sénder:1")
        }
    }

    @Test(arguments: [true, false])
    func `a peer without streams gets actions in order`(isOlder: Bool) async throws {
        try await with(Gate(hidesOffer: isOlder, refusesStreams: true)) { pair in
            let pipeline = try pair.sender.pipeline(to: pair.peer)
            for number in 0..<100 { try await pipeline.send(message(number)) }
            try await pipeline.flush()
            #expect(pair.received() == Array(0..<100))
            #expect(pair.gate.actions == 100)
            #expect(!isOlder || pair.gate.streamCount == 0)
        }
    }

    @Test func `without a stream, concurrent messages don't wait for each other`() async throws {
        try await with(Gate(holdsActions: true)) { pair in
            let tasks = (0..<3).map { number in
                Task { try await pair.sender.send(message(number), to: pair.peer) }
            }
            _ = try await eventually("three open calls") { pair.gate.actions == 3 ? true : nil }
            for task in tasks {
                task.cancel()
                await #expect(throws: RaftError.self) { try await task.value }
            }
        }
    }

    @Test func `a pipeline is acknowledged at a flush, before its window fills, and at its end`()
        async throws
    {
        try await with { pair in
            pair.receiver.messageStreams.acknowledgmentDelay = .hours(1)
            let pipeline = try await pair.openPipeline()
            for number in 0..<200 { try await pipeline.send(message(number, padding: 100_000)) }
            try await pipeline.flush()
            #expect(pair.received() == Array(0..<200))
            #expect(pair.gate.streamCount == 1)

            try await pipeline.send(message(200))
            _ = try await eventually("the message") { pair.receiver.receive() }
            await pair.receiver.stop(gracefully: .seconds(3600))
            try await pipeline.flush()
        }
    }

    @Test func `a pipeline's messages are counted without a flush`() async throws {
        try await with { pair in
            let pipeline = try await pair.openPipeline()
            try await pipeline.send(message(0))
            _ = try await eventually("the acknowledgment") {
                pair.sender.metrics.counter("bytes_sent")?.value == 8 ? true : nil
            }
            try await pipeline.flush()
            #expect(pair.gate.streamCount == 1)
        }
    }

    @Test func `a task on the transport's loop stays there while it sends`() async throws {
        try await with { pair in
            let loop = pair.sender.eventLoopGroup.next()
            #expect(loop === pair.sender.eventLoopGroup.next())
            let stays = try await Task.detached(executorPreference: EventLoopTaskExecutor(loop)) {
                try await pair.openStream()
                try await pair.sender.send(message(7), to: pair.peer)
                return loop.inEventLoop
            }.value
            #expect(stays)
            #expect(pair.received() == [7])
        }
    }

    @Test func `connecting opens a stream`() async throws {
        try await with { pair in
            try await pair.sender.connect(to: pair.peer)
            _ = try await eventually("a stream") { pair.gate.streamCount == 1 ? true : nil }
        }
    }

    @Test func `a message that is larger than the inbox ends a pipeline`() async throws {
        try await with(sizeLimit: 128 << 20) { pair in
            let pipeline = try pair.sender.pipeline(to: pair.peer)
            try await pipeline.send(message(0, padding: 64 << 20))
            await #expect(throws: RaftError.self) { try await pipeline.flush() }
            #expect(pair.gate.actions == 1)
        }
    }

    @Test func `a message above the limit fails alone, but ends a pipeline`() async throws {
        try await with(sizeLimit: 4096) { pair in
            try await pair.openStream()
            let large = message(1, padding: 4096)
            await withTaskGroup(of: Void.self) { group in
                for bytes in [message(0), large, message(2)] {
                    group.addTask {
                        let isSent = (try? await pair.sender.send(bytes, to: pair.peer)) != nil
                        #expect(isSent == (bytes != large))
                    }
                }
            }
            #expect(pair.received().sorted() == [0, 2])

            let pipeline = try await pair.openPipeline()
            for bytes in [message(0), large, message(2)] { try? await pipeline.send(bytes) }
            let error = await #expect(throws: RaftError.self) { try await pipeline.flush() }
            #expect((error?.cause as? FlightError)?.code == .resourceExhausted)
            await #expect(throws: RaftError.self) { try await pipeline.send(message(3)) }
            #expect(pair.received() == [0])
        }
    }

    @Test func `a full inbox fails a send, and holds back a pipeline`() async throws {
        try await with { pair in
            try await pair.openStream()
            let pipeline = try await pair.openPipeline()
            let actions = pair.gate.actions
            let queuedCount = NIOLockedValueBox(0)
            let producer = Task {
                for number in 0..<100 {
                    try await pipeline.send(message(number, padding: 1 << 20))
                    queuedCount.withLockedValue { $0 += 1 }
                }
                try await pipeline.flush()
            }
            _ = try await eventually("retries") { pair.gate.actions > actions + 2 ? true : nil }
            #expect(queuedCount.withLockedValue { $0 } <= 64 + 8 + 1)
            let error = await #expect(throws: RaftError.self) {
                try await pair.sender.send(message(-2, padding: 1 << 20), to: pair.peer)
            }
            #expect((error?.cause as? FlightError)?.code == .resourceExhausted)
            var numbers: [Int?] = []
            for await each in pair.receiver.messages.prefix(100) {
                numbers.append(each.bytes.peekInteger())
            }
            try await producer.value
            #expect(numbers == Array(0..<100))
            #expect(pair.received() == [])
        }
    }

    @Test func `replacing streams under load loses and repeats nothing`() async throws {
        try await with { pair in
            let outbox = MessageOutbox(
                to: pair.peer, mode: .pipeline, transport: pair.sender,
                streamLifetime: .milliseconds(100))
            var sentCount = 0
            var numbers: [Int] = []
            while pair.gate.streamCount < 4 {
                try await outbox.enqueue(message(sentCount))
                sentCount += 1
                numbers += pair.received()
            }
            try await outbox.flush()
            let isExact = (numbers + pair.received()).elementsEqual(0..<sentCount)
            #expect(isExact)
        }
    }

    @Test func `a broken stream fails its messages without repeating them`() async throws {
        try await with { pair in
            try await pair.openStream()
            try await pair.gate.withStream { $0.pauseReading() }
            let sending = Task { try await pair.sender.send(message(0), to: pair.peer) }
            try await pair.waitUntilSending()
            try await pair.gate.withStream { $0.cancel() }
            let error = await #expect(throws: RaftError.self) { try await sending.value }
            #expect(error?.code == .transport)
            try await pair.sender.send(message(1), to: pair.peer)
            #expect(pair.received() == [1])
        }
    }

    @Test(arguments: ["cancel", "disconnect", "stop"])
    func `a send to a silent peer can be ended`(means: String) async throws {
        try await with { pair in
            try await pair.openStream()
            try await pair.gate.withStream { $0.pauseReading() }
            let sending = Task { try await pair.sender.send(message(0), to: pair.peer) }
            try await pair.waitUntilSending()
            switch means {
            case "cancel": sending.cancel()
            case "disconnect": await pair.sender.disconnect(from: pair.peer)
            default: await pair.sender.stop(gracefully: .zero)
            }
            await #expect(throws: RaftError.self) { try await sending.value }
        }
    }

    @Test func `a graceful stop delivers the queue, and later messages fail`() async throws {
        try await with { pair in
            let pipeline = try pair.sender.pipeline(to: pair.peer)
            for number in 0..<1000 { try await pipeline.send(message(number)) }
            await pair.sender.stop(gracefully: .seconds(3600))
            #expect(pair.received() == Array(0..<1000))
            let error = await #expect(throws: RaftError.self) {
                try await pipeline.send(message(0))
            }
            #expect(error?.code == .stopped)
        }
        try await with { pair in
            try await pair.openStream()
            await pair.receiver.stop(gracefully: .seconds(3600))
            await #expect(throws: RaftError.self) {
                try await pair.sender.send(message(0), to: pair.peer)
            }
        }
    }

    @Test func `a withdrawn message is skipped, and a barrier waits for earlier messages`() {
        var queue = SendQueue<String>()
        var resumed: [String] = []
        let first = queue.append(message(0), waiter: "first", until: .accepted)
        let second = queue.append(message(1), waiter: "second", until: .accepted)
        queue.append(nil, waiter: "barrier", until: .accepted)
        queue.append(message(2), waiter: "third", until: .sent)
        #expect(queue.cancel(second) == "second")
        for _ in 0..<2 {
            queue.rewind()
            let sent = (0..<3).map { _ in queue.send(byteCountMax: 8, resuming: &resumed) }
            #expect(sent == [message(0), message(2), nil])
            #expect(resumed == ["third"])
        }
        queue.complete(1, resuming: &resumed)
        #expect(resumed == ["third", "first", "barrier"])
        #expect(queue.cancel(first) == nil)
        queue.complete(1, resuming: &resumed)
        #expect(queue.isEmpty && queue.inFlightCost == 0 && queue.unsentCost == 0)
    }
}
