import NIOCore
import NIOHTTP2
import NIOPosix
import Testing

@testable import MarbleFlight

#if canImport(Glibc)
    import Glibc

    /// A client's connection on one end of a socket pair; the test reads the other end.
    @Suite(.timeLimit(.minutes(5)))
    struct DirectWriteTests {
        private static let writeCount = 400

        @Test func `direct writes don't overtake bytes that wait in the channel`() async throws {
            var ends: [CInt] = [0, 0]
            try #require(socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue), 0, &ends) == 0)
            let peer = ends[1]
            defer { close(peer) }
            let channel = try await Self.connect(ends[0], peer: peer)
            try await eventually("the settings have arrived") {
                try await Self.use(channel) { $0.socket != nil }
            }
            // A write with a completion shows the connection that its channel is empty.
            try await Self.use(channel) { connection in
                let stream = connection.open()
                stream.sendHeaders(
                    HTTP2Record.request, endStream: false,
                    promise: connection.eventLoop.makePromise())
                stream.flush()
            }
            let (early, writes) = try await Self.use(channel) { try Self.write($0, peer: peer) }
            var received = early
            var expected = ByteBuffer()
            for number in 0..<Self.writeCount {
                expected.writeImmutableBuffer(Self.payload(number))
            }
            var data = ByteBuffer()
            try await eventually("all data has arrived") {
                Self.read(peer, into: &received)
                data.clear()
                for frame in RawPeer.frames(in: received) where frame.type == 0 {
                    data.writeImmutableBuffer(frame.payload)
                }
                return data.readableBytes >= expected.readableBytes
            }
            let isInOrder = data == expected
            #expect(isInOrder)
            try await EventLoopFuture.andAllSucceed(writes, on: channel.eventLoop).get()
            try await channel.close()
        }

        /// Fills the socket, and empties it now and then before the channel can write again.
        private static func write(
            _ connection: HTTP2Connection, peer: CInt
        ) throws -> (ByteBuffer, [EventLoopFuture<Void>]) {
            let stream = try #require(connection.allStreams.first)
            var received = ByteBuffer()
            read(peer, into: &received)
            received.moveReaderIndex(forwardBy: HTTP2Preface.text.utf8.count)
            let channelWriteCount = connection.channelWriteCount
            var writes: [EventLoopFuture<Void>] = []
            for number in 0..<writeCount {
                let written = connection.eventLoop.makePromise(of: Void.self)
                writes.append(written.futureResult)
                stream.sendData(payload(number), endStream: false, promise: written)
                stream.flush()
                if number == 0 { #expect(connection.channelWriteCount == channelWriteCount) }
                if number % 50 == 49 { read(peer, into: &received) }
            }
            #expect(connection.channelWriteCount > channelWriteCount)
            return (received, writes)
        }

        private static func payload(_ number: Int) -> ByteBuffer {
            ByteBuffer(string: String(repeating: "\(number),", count: 500))
        }

        private static func connect(_ socket: CInt, peer: CInt) async throws -> any Channel {
            var settings = ByteBuffer()
            settings.writeFrame([HTTP2SettingValue(.initialWindowSize, 1 << 24)])
            settings.writeWindowUpdate(.rootStream, by: 1 << 24)
            let sent = settings.withUnsafeReadableBytes { send(peer, $0.baseAddress, $0.count, 0) }
            try #require(sent == settings.readableBytes)
            return try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .channelOption(.socketOption(.so_sndbuf), value: 8 << 10)
                .channelOption(.writeBufferWaterMark, value: FlightSocket.writeWatermark)
                .channelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture {
                        _ = try HTTP2Connection.add(
                            to: channel, .client,
                            FlightClientConfiguration(host: "h", port: 1).http2,
                            handler: FlightConnectionHandler())
                    }
                }
                .withConnectedSocket(socket).get()
        }

        private static func use<Value: Sendable>(
            _ channel: any Channel, _ body: @escaping @Sendable (HTTP2Connection) throws -> Value
        ) async throws -> Value {
            try await channel.eventLoop.submit {
                try body(channel.pipeline.syncOperations.handler(type: HTTP2Connection.self))
            }.get()
        }

        private static func read(_ peer: CInt, into bytes: inout ByteBuffer) {
            bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: 1 << 20) {
                max(0, recv(peer, $0.baseAddress, $0.count, CInt(MSG_DONTWAIT)))
            }
        }
    }
#endif
