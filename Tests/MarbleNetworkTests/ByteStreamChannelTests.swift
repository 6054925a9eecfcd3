import MarbleNetwork
import NIOCore
import NIOEmbedded
import Testing

private final class ScriptedStream: ByteStream {
    let localAddress: SocketAddress? = nil
    let remoteAddress: SocketAddress? = nil
    var delegate: (any ByteStreamDelegate)?
    var room = 0
    var written = ""
    var isReading = true
    var isClosed = false

    func start(_ delegate: any ByteStreamDelegate) { self.delegate = delegate }

    func write(_ bytes: inout ByteBuffer) {
        let byteCount = min(room, bytes.readableBytes)
        written += bytes.readString(length: byteCount) ?? ""
        room -= byteCount
    }

    func flush() {}
    func setReading(_ isReading: Bool) { self.isReading = isReading }
    func close() { isClosed = true }
}

private final class EventLog: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    var events: [String] = []

    func channelActive(context: ChannelHandlerContext) { events.append("active") }
    func channelInactive(context: ChannelHandlerContext) { events.append("inactive") }
    func handlerRemoved(context: ChannelHandlerContext) { events.append("removed") }
    func errorCaught(context: ChannelHandlerContext, error: any Error) { events.append("\(error)") }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        events.append(String(buffer: unwrapInboundIn(data)))
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        events.append(context.channel.isWritable ? "writable" : "unwritable")
    }
}

struct ByteStreamChannelTests {
    private let eventLoop = EmbeddedEventLoop()
    private let stream = ScriptedStream()
    private let log = EventLog()

    private func activeChannel() throws -> ByteStreamChannel {
        let channel = ByteStreamChannel(stream, eventLoop: eventLoop)
        try channel.activate { try $0.pipeline.syncOperations.addHandler(log) }
        return channel
    }

    private func close(_ channel: ByteStreamChannel) throws {
        channel.close(promise: nil)
        eventLoop.run()
        try channel.closeFuture.wait()
    }

    @Test func `flushed writes wait for the stream, and change writability at the watermarks`()
        throws
    {
        let channel = try activeChannel()
        try channel.syncOptions?.setOption(.writeBufferWaterMark, value: .init(low: 3, high: 5))
        stream.room = 2
        let first = channel.writeAndFlush(ByteBuffer(string: "abcdef"))
        channel.write(ByteBuffer(string: "g"), promise: nil)
        #expect(try channel.syncOptions?.getOption(.bufferedWritableBytes) == 5)
        #expect(log.events == ["active", "unwritable"])
        stream.room = 100
        stream.delegate?.streamIsWritable()
        try first.wait()
        #expect(stream.written == "abcdef")
        #expect(log.events == ["active", "unwritable", "writable"])
        try close(channel)
    }

    @Test func `without autoRead, each read resumes the stream for one batch`() throws {
        let channel = try activeChannel()
        try channel.syncOptions?.setOption(.autoRead, value: false)
        #expect(!stream.isReading)
        channel.read()
        #expect(stream.isReading)
        stream.delegate?.streamReadComplete()
        #expect(!stream.isReading)
        try channel.syncOptions?.setOption(.autoRead, value: true)
        stream.delegate?.streamReadComplete()
        #expect(stream.isReading)
        try close(channel)
    }

    @Test func `closing fails the waiting writes and closes the stream`() throws {
        let channel = try activeChannel()
        let write = channel.writeAndFlush(ByteBuffer(string: "a"))
        try close(channel)
        #expect(throws: ChannelError.ioOnClosedChannel) { try write.wait() }
        #expect(stream.isClosed)
        #expect(log.events == ["active", "inactive", "removed"])
    }

    @Test func `a failed stream reports its error after its bytes`() throws {
        let channel = try activeChannel()
        stream.delegate?.streamReceived(ByteBuffer(string: "bytes"))
        stream.delegate?.streamEnded(MultipathError.noResponse)
        eventLoop.run()
        #expect(log.events == ["active", "bytes", "no response", "inactive", "removed"])
        #expect(!channel.isActive)
    }

    @Test func `a failed initializer closes the stream without starting it`() {
        let channel = ByteStreamChannel(stream, eventLoop: eventLoop)
        #expect(throws: ChannelError.eof) { try channel.activate { _ in throw ChannelError.eof } }
        eventLoop.run()
        #expect(stream.isClosed && stream.delegate == nil)
    }
}
