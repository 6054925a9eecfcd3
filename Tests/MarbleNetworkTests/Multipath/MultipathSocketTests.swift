import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import TestPorts
import Testing

@testable import MarbleNetwork

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Records a channel's input, and optionally writes it back.
private final class Recorder: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer

    let received = NIOLockedValueBox(ByteBuffer())
    let failure = NIOLockedValueBox<MultipathError?>(nil)
    private let echoes: Bool

    init(echoes: Bool = false) { self.echoes = echoes }

    var bytes: ByteBuffer { received.withLockedValue { $0 } }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !echoes else { return context.writeAndFlush(data, promise: nil) }
        received.withLockedValue { _ = $0.writeImmutableBuffer(unwrapInboundIn(data)) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        failure.withLockedValue { $0 = error as? MultipathError }
    }
}

/// Discards a socket's input from the first read after the path has gone silent.
private final class Silencer: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let isSilent: @Sendable () -> Bool
    private var hasLostBytes = false

    init(isSilent: @escaping @Sendable () -> Bool) { self.isSilent = isSilent }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        hasLostBytes = hasLostBytes || isSilent()
        if !hasLostBytes { context.fireChannelRead(data) }
    }
}

/// An echo server on two ports, whose sockets are spread over event loops, and the means to dial it.
private final class EchoNode: Sendable {
    static let group = MultiThreadedEventLoopGroup(numberOfThreads: 3)

    let monitor = PathMonitor(logger: Logger(label: "paths") { _ in SwiftLogNoOpLogHandler() })
    let silentPaths = NIOLockedValueBox<Set<Int>>([])
    let sockets = NIOLockedValueBox<[any Channel]>([])
    let streams = NIOLockedValueBox<[any Channel]>([])
    let peer: MultipathPeer
    private let listeners = NIOLockedValueBox<[any Channel]>([])

    init() throws {
        let addresses = try (0..<2).map { _ in
            let port = try freeEndpoint().split(separator: ":").last.flatMap { Int($0) }
            return PathAddress(host: "127.0.0.1", port: try #require(port))
        }
        peer = MultipathPeer(endpoint: "node:1", addresses: addresses)
        monitor.setAddresses(addresses, of: peer.endpoint)
    }

    deinit { kill() }

    /// - Parameter name: The endpoint that the node claims; `nil` for a node without multi-path support.
    func listen(
        as name: String? = "node:1", on paths: [Int] = [0, 1], isAuthenticated: Bool = true,
        handshakeTimeout: TimeAmount = .seconds(30)
    ) async throws {
        let server = MultipathAcceptor.Server(
            accept: { [streams] channel in
                streams.withLockedValue { $0.append(channel) }
                try channel.pipeline.syncOperations.addHandler(Recorder(echoes: true))
            }, isAuthenticated: { _ in isAuthenticated })
        let acceptor = name.map {
            MultipathAcceptor(
                endpoint: $0, server: server, alarm: PathAlarm(), handshakeTimeout: handshakeTimeout
            )
        }
        for path in paths {
            let listener = try await ServerBootstrap(group: Self.group)
                .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                .childChannelInitializer { [sockets, silentPaths] channel in
                    sockets.withLockedValue { $0.append(channel) }
                    return channel.eventLoop.makeCompletedFuture {
                        guard let acceptor else { throw ChannelError.operationUnsupported }
                        try channel.pipeline.syncOperations.addHandler(
                            Silencer { silentPaths.withLockedValue { $0.contains(path) } })
                        try acceptor.accept(channel)
                    }
                }.bind(host: "127.0.0.1", port: peer.addresses[path].port).get()
            listeners.withLockedValue { $0.append(listener) }
        }
    }

    /// Closes all sockets, as the kernel does when a process exits.
    func kill() {
        for channel in listeners.withLockedValue({ $0 }) + sockets.withLockedValue({ $0 }) {
            channel.close(promise: nil)
        }
    }

    func dial(
        _ recorder: Recorder = Recorder(), timeout: TimeAmount = .seconds(30)
    ) async throws -> any Channel {
        let eventLoop = Self.group.next()
        let dialer = MultipathDialer(
            to: peer, timeout: timeout, alarm: PathAlarm(), monitor: monitor, eventLoop: eventLoop)
        return try await eventLoop.flatSubmit {
            dialer.connect { try $0.pipeline.syncOperations.addHandler(recorder) }
        }.get()
    }

    /// Opens a bare socket to the first port and writes to it.
    func write(_ bytes: ByteBuffer, _ recorder: Recorder = Recorder()) async throws -> any Channel {
        try await ClientBootstrap(group: Self.group)
            .channelInitializer { $0.pipeline.addHandler(recorder) }
            .connect(host: "127.0.0.1", port: peer.addresses[0].port)
            // On the event loop, so that the write precedes the close after a handshake timeout.
            .flatMap { socket in socket.writeAndFlush(bytes).map { socket } }.get()
    }

    var pathsUp: [Bool] { monitor.statuses.map(\.isUp) }
    var hasOpenSockets: Bool { sockets.withLockedValue { $0.contains { $0.isActive } } }
}

struct MultipathSocketTests {
    private func eventually(
        sourceLocation: SourceLocation = #_sourceLocation, _ condition: () -> Bool
    ) async throws {
        let deadline = ContinuousClock.now + .seconds(60)
        while !condition() {
            try #require(ContinuousClock.now < deadline, sourceLocation: sourceLocation)
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    private func echo(_ byteCount: Int, on channel: any Channel, _ recorder: Recorder) async throws
    {
        var random = PathRandom(state: UInt64(byteCount))
        let bytes = random.bytes(byteCount)
        recorder.received.withLockedValue { $0 = ByteBuffer() }
        try await channel.writeAndFlush(bytes)
        try await eventually { recorder.received.withLockedValue(\.readableBytes) >= byteCount }
        let isIntact = recorder.bytes == bytes
        #expect(isIntact)
    }

    @Test(arguments: [true, false])
    func `a stream uses both paths, and closing it closes all sockets`(isAuthenticated: Bool)
        async throws
    {
        let (node, recorder) = (try EchoNode(), Recorder())
        try await node.listen(isAuthenticated: isAuthenticated)
        let channel = try await node.dial(recorder)
        try await eventually { node.pathsUp == [true, true] }
        try await echo(8 << 20, on: channel, recorder)
        try await channel.close()
        try await eventually { !node.hasOpenSockets && node.pathsUp == [false, false] }
        try await eventually { node.streams.withLockedValue { $0.map(\.isActive) } == [false] }
        #expect(node.monitor.statuses.allSatisfy { $0.sentByteCount > 16 << 10 })
    }

    @Test func `a stream survives a silent path and dials it again`() async throws {
        let (node, recorder) = (try EchoNode(), Recorder())
        try await node.listen()
        let channel = try await node.dial(recorder)
        for path in [0, 1] {
            try await eventually { node.pathsUp == [true, true] }
            node.silentPaths.withLockedValue { $0 = [path] }
            try await echo(1 << 20, on: channel, recorder)
            try await eventually { node.monitor.statuses[path].failure == "no response" }
            try await eventually { node.monitor.statuses[path].failoverCount > 0 }
            node.silentPaths.withLockedValue { $0 = [] }
        }
        #expect(node.streams.withLockedValue(\.count) == 1)
    }

    @Test func `a stream opens while the endpoint refuses connections`()
        async throws
    {
        let (node, recorder) = (try EchoNode(), Recorder())
        try await node.listen(on: [1])
        let channel = try await node.dial(recorder)
        // TLS verifies the certificate against this address.
        #expect(channel.remoteAddress?.port == node.peer.addresses[0].port)
        try await echo(100, on: channel, recorder)
        try await eventually { node.monitor.statuses[0].failure == "connection refused" }
    }

    @Test func `a peer that exits ends the stream, and then refuses connections`() async throws {
        let (node, recorder) = (try EchoNode(), Recorder())
        try await node.listen()
        let channel = try await node.dial(recorder)
        try await eventually { node.pathsUp == [true, true] }
        node.kill()
        try await channel.closeFuture.get()
        #expect(recorder.failure.withLockedValue { $0 } == .connectionsClosed)
        let error = await #expect(throws: NIOConnectionError.self) { _ = try await node.dial() }
        #expect((error?.connectionErrors.first?.error as? IOError)?.errnoCode == ECONNREFUSED)
    }

    @Test func `a refusal on only one path is not reported as a refused connection`() async throws {
        let node = try EchoNode()
        try await node.listen(on: [1])
        node.silentPaths.withLockedValue { $0 = [1] }
        await #expect(throws: ChannelError.connectTimeout(.milliseconds(300))) {
            _ = try await node.dial(timeout: .milliseconds(300))
        }
    }

    @Test func `an endpoint without multi-path support is recognized`() async throws {
        let node = try EchoNode()
        try await node.listen(as: nil, on: [0])
        await #expect(throws: MultipathError.notSupported) { _ = try await node.dial() }
    }

    @Test func `an address of another node is not used`() async throws {
        let node = try EchoNode()
        try await node.listen(on: [0])
        try await node.listen(as: "other:1", on: [1])
        _ = try await node.dial()
        try await eventually {
            node.monitor.statuses[1].failure == "the address belongs to another node"
        }
        // The server accepts the stream after the client has opened it.
        try await eventually { node.streams.withLockedValue { !$0.isEmpty } }
        #expect(node.streams.withLockedValue(\.count) == 1)
    }

    private func request(instance: UInt64 = 0) -> ByteBuffer {
        SubflowRequest(
            node: SubflowRequest.hash(ofEndpoint: "node:1"), token: .init(high: 1, low: 2),
            instance: instance, path: 0, attempt: 1
        ).encoded
    }

    @Test(arguments: [10, SubflowRequest.byteCount])
    func `a subflow that doesn't complete the handshake is closed`(byteCount: Int) async throws {
        let node = try EchoNode()
        try await node.listen(handshakeTimeout: .milliseconds(100))
        let socket = try await node.write(try #require(request().peekSlice(length: byteCount)))
        try await eventually { !socket.isActive }
        #expect(node.streams.withLockedValue { $0.isEmpty })
    }

    @Test func `a subflow of an unknown session is refused`() async throws {
        let (node, recorder) = (try EchoNode(), Recorder())
        try await node.listen()
        try await node.write(request(instance: 7), recorder).closeFuture.get()
        #expect(SubflowReply(decoding: recorder.bytes) == SubflowReply(status: .unknownSession))
    }

    @Test(arguments: [(false, 256 << 10), (true, 64 << 20)])
    func `only an authenticated client is granted large buffers`(
        isAuthenticated: Bool, expected: Int
    ) async throws {
        let (node, recorder) = (try EchoNode(), Recorder())
        try await node.listen(isAuthenticated: isAuthenticated)
        var bytes = request()
        MultipathFrame.probe.encode(into: &bytes)
        let socket = try await node.write(bytes, recorder)
        var credit: UInt64?
        try await eventually {
            var (input, decoder) = (recorder.bytes, MultipathFrameDecoder())
            guard input.readSlice(length: SubflowReply.byteCount) != nil else { return false }
            while let frame = try? decoder.next(from: &input) {
                if case .acknowledgement(1, let granted) = frame { credit = granted }
            }
            return credit != nil
        }
        #expect(credit == UInt64(expected))
        try await socket.close()
    }
}
