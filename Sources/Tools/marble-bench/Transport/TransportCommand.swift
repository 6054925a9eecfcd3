import ArgumentParser
import Foundation
import Histogram
import Logging
import MarbleCluster
import MarbleFlight
import NIOCore
import NIOPosix

struct TransportCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "transport",
        abstract: "Runs one node that exchanges messages with its peers at a fixed rate.",
        discussion: """
            The node prints "listening", and then reads its start time from standard input, in \
            nanoseconds of the monotonic clock. The first second is a warm-up.
            """)

    private struct Report: Encodable {
        var received: UInt64
        var p50Us: Double
        var p99Us: Double
        var cpuSeconds: Double = 0
    }

    @Option(help: "TCP port on 127.0.0.1.")
    var port: UInt16

    @Option(parsing: .upToNextOption, help: "The ports of the peers, which get messages in turn.")
    var peers: [UInt16]

    @Option(help: "Bytes per message.")
    var payload: Int

    @Option(help: "Messages per second, to all peers together.")
    var rate: Int

    @Option(help: "The measured time.")
    var seconds: Int64

    @Flag(help: "Use a pipeline per peer instead of a task per message.")
    var pipeline: Bool = false

    @Flag(help: "Run the transport, the tasks and their timer on one event loop.")
    var eventLoop: Bool = false

    @Flag(help: "Start a task per message, but send nothing, to measure this program's own cost.")
    var tasksOnly: Bool = false

    @Option(help: "Use mutual TLS with this self-signed certificate (PEM).")
    var tlsCert: String?

    @Option(help: "The certificate's key (PEM).")
    var tlsKey: String?

    private static let taskCountMax: Int = 256

    func validate() throws {
        guard (8...16 << 20).contains(payload), (1...3600).contains(seconds) else {
            throw ValidationError("--payload must be 8 bytes to 16 MiB, and --seconds 1 to 3600")
        }
        guard rate > 0, rate < 1000 || rate.isMultiple(of: 1000) else {
            throw ValidationError("--rate must be 1 to 999, or a multiple of 1000")
        }
        guard !pipeline || !tasksOnly else {
            throw ValidationError("--pipeline and --tasks-only can't be combined")
        }
        guard (tlsCert == nil) == (tlsKey == nil) else {
            throw ValidationError("--tls-cert and --tls-key must be specified together")
        }
    }

    func run() async throws {
        let loop = eventLoop ? MultiThreadedEventLoopGroup.singleton.next() : nil
        let executor = loop.map(EventLoopTaskExecutor.init)
        let transport = makeTransport(on: loop)
        try await transport.start()
        printLine("listening")
        guard let start = readLine().flatMap({ UInt64($0) }).map(NIODeadline.uptimeNanoseconds)
        else { throw BenchError("standard input has no start time") }
        let measured = (start + .seconds(1))..<(start + .seconds(1 + seconds))
        async let cpuSeconds = Self.cpuSeconds(during: measured)
        let receiver = Task(executorPreference: executor) {
            await Self.receive(from: transport, during: measured)
        }
        try await Task(executorPreference: executor) {
            try await send(
                with: transport, from: start, to: measured.upperBound + .milliseconds(100), on: loop
            )
        }.value
        // The peers may still be sending, so the node stays until its input ends.
        printLine("sent")
        _ = readLine()
        await transport.stop()
        var report = await receiver.value
        report.cpuSeconds = try await cpuSeconds
        try printJSON(report)
    }

    private func makeTransport(on group: (any EventLoopGroup)?) -> ArrowFlightTransport {
        var server = FlightServerConfiguration()
        var client = FlightClientConfiguration(host: "", port: 0)
        if let tlsCert, let tlsKey {
            let identity = FlightTLSIdentity(
                certificateChain: .file(tlsCert), privateKey: .file(tlsKey))
            let roots = FlightTrustRoots.pem(.file(tlsCert))
            server.tls = FlightServerTLS(identity: identity, clientCertificates: .required(roots))
            client.tls = FlightClientTLS(trustRoots: roots, identity: identity)
        }
        var logger = Logger(label: "transport")
        logger.logLevel = .error
        return ArrowFlightTransport(
            localEndpoint: "127.0.0.1:\(port)", serverConfiguration: server,
            peerConfiguration: client, eventLoopGroup: group, logger: logger)
    }

    /// Sends in ticks of at least 1 ms. A latency counts from the timer's wake-up, or from the due time of a late tick.
    private func send(
        with transport: ArrowFlightTransport, from start: NIODeadline, to end: NIODeadline,
        on loop: (any EventLoop)?
    ) async throws {
        let endpoints = peers.map { "127.0.0.1:\($0)" }
        for endpoint in endpoints { try await transport.connect(to: endpoint) }
        let pipelines = pipeline ? try endpoints.map(transport.pipeline(to:)) : []
        let words = (0..<payload / 8).map { _ in UInt64.random(in: .min ... .max) }
        let filler = words.withUnsafeBytes { Array($0.prefix(payload - 8)) }
        let tick = TimeAmount.nanoseconds(max(1_000_000, 1_000_000_000 / Int64(rate)))
        try await withThrowingTaskGroup(of: Void.self) { group in
            var due = start
            var sentCount = 0
            while NIODeadline.now() < end {
                let wait = due - .now()
                if wait > .zero { try await Self.sleep(until: due, on: loop) }
                var message = ByteBufferAllocator().buffer(capacity: payload)
                message.writeInteger((wait > .zero ? .now() : due).uptimeNanoseconds)
                message.writeBytes(filler)
                for _ in 0..<max(1, rate / 1000) {
                    sentCount += 1
                    let peer = sentCount % endpoints.count
                    if pipeline {
                        try await pipelines[peer].send(message)
                        continue
                    }
                    if sentCount > Self.taskCountMax { try await group.next() }
                    group.addTask { [message, tasksOnly, endpoint = endpoints[peer]] in
                        if !tasksOnly { try await transport.send(message, to: endpoint) }
                    }
                }
                due = due + tick
            }
            try await group.waitForAll()
        }
        for pipeline in pipelines { try await pipeline.flush() }
    }

    private static func sleep(until due: NIODeadline, on loop: (any EventLoop)? = nil) async throws
    {
        guard let loop else {
            return try await Task.sleep(for: Duration(due - .now()), tolerance: .zero)
        }
        await withUnsafeContinuation { (sleeper: UnsafeContinuation<Void, Never>) in
            loop.scheduleTask(deadline: due) { sleeper.resume() }
        }
    }

    private static func cpuSeconds(during measured: Range<NIODeadline>) async throws -> Double {
        try await sleep(until: measured.lowerBound)
        let before = clock()
        try await sleep(until: measured.upperBound)
        return Double(clock() - before) / 1e6
    }

    private static func receive(
        from transport: ArrowFlightTransport, during measured: Range<NIODeadline>
    ) async -> Report {
        var latencies = Histogram<UInt64>(highestTrackableValue: 3_700_000_000_000)
        for await message in transport.messages {
            let now = NIODeadline.now()
            guard measured.contains(now), let sent = message.bytes.peekInteger(as: UInt64.self)
            else { continue }
            latencies.record(now.uptimeNanoseconds - min(sent, now.uptimeNanoseconds))
        }
        return Report(
            received: latencies.totalCount, p50Us: Double(latencies.valueAtPercentile(50)) / 1e3,
            p99Us: Double(latencies.valueAtPercentile(99)) / 1e3)
    }
}
