import NIOCore
import NIOEmbedded
import NIOHPACK
import NIOHTTP2
import Testing

@testable import MarbleFlight

extension FlightLinkOptions {
    init(_ compression: Compression) {
        self.init()
        self.compression = compression
    }
}

/// Two ends without sockets, whose bytes take a fixed time to arrive.
private final class Pair {
    let client: HTTP2Side
    let server: HTTP2Side
    let oneWay: TimeAmount
    /// All that each end has written.
    private(set) var fromClient = ByteBuffer()
    private(set) var fromServer = ByteBuffer()

    init(
        client: FlightLinkOptions?, server: FlightLinkOptions?,
        oneWay: TimeAmount = .milliseconds(1)
    ) throws {
        self.oneWay = oneWay
        self.client = try HTTP2Side.client { $0.link = client }
        self.server = try HTTP2Side.server { $0.link = server }
        settle()
    }

    /// Carries what both ends have written once.
    @discardableResult
    func step() -> Bool {
        for side in [client, server] {
            side.connection.flush()
            side.channel.embeddedEventLoop.advanceTime(by: oneWay)
        }
        let (here, there) = (client.written(), server.written())
        fromClient.writeImmutableBuffer(here)
        fromServer.writeImmutableBuffer(there)
        if here.readableBytes > 0 { server.read(here) }
        if there.readableBytes > 0 { client.read(there) }
        return here.readableBytes + there.readableBytes > 0
    }

    func settle() {
        while step() {}
    }

    func post(_ bytes: ByteBuffer, isEnd: Bool = true) -> HTTP2Record {
        let record = client.open()
        record.stream.sendHeaders(HTTP2Record.request, endStream: false, promise: nil)
        record.stream.sendData(bytes, endStream: isEnd, promise: nil)
        return record
    }

    var linkFrameCount: Int {
        let sent = fromClient.getSlice(
            at: RawPeer.preface.utf8.count,
            length: fromClient.readableBytes - RawPeer.preface.utf8.count)
        return (RawPeer.frames(in: sent ?? ByteBuffer()) + RawPeer.frames(in: fromServer))
            .count { $0.type >= 0xF0 }
    }

    func end() throws {
        try client.end()
        try server.end()
    }
}

/// Accepts one call, and lets its window grow at the cost of a budget.
private final class BudgetedUser: HTTP2StreamUser, HTTP2StreamOpener {
    let windowBudget: BufferBudget?
    private(set) var stream: HTTP2Stream?
    private(set) var byteCount = 0

    init(_ budget: BufferBudget?) { windowBudget = budget }

    func streamOpened(_ stream: HTTP2Stream, _ headers: HPACKHeaders, endStream: Bool) {
        self.stream = stream
        stream.attach(self)
    }

    func headersReceived(_ headers: HPACKHeaders, endStream: Bool) {}
    func dataReceived(_ chunk: ByteBuffer, endStream: Bool) { byteCount += chunk.readableBytes }
    func readCompleted() {}
    func connectionWritabilityChanged(_ isWritable: Bool) {}
    func streamFailed(_ error: any Error) {}
    func streamEnded() {}
}

@Suite struct LinkConnectionTests {
    private static let blockByteCount = 128 << 10

    /// Runs of random and of repetitive bytes, in a random order.
    private func mixed(_ byteCount: Int, _ numbers: inout SeededNumbers, random: Bool? = nil)
        -> ByteBuffer
    {
        var bytes = ByteBuffer()
        while bytes.readableBytes < byteCount {
            let wordCount = Int.random(in: 1...30_000, using: &numbers)
            if random ?? Bool.random(using: &numbers) {
                for _ in 0..<wordCount { bytes.writeInteger(numbers.next()) }
            } else {
                bytes.writeRepeatingByte(UInt8(truncatingIfNeeded: wordCount), count: 8 * wordCount)
            }
        }
        bytes.moveWriterIndex(to: byteCount)
        return bytes
    }

    @Test(arguments: [true, false])
    func `an end without the options sees plain HTTP 2`(isClientOld: Bool) throws {
        let options = FlightLinkOptions(.always)
        let pair = try Pair(
            client: isClientOld ? nil : options, server: isClientOld ? options : nil)
        let body = ByteBuffer(repeating: 3, count: 1 << 20)
        let call = pair.post(body)
        pair.settle()
        let served = try #require(pair.server.opened.first)
        served.stream.sendHeaders([":status": "200"], endStream: false, promise: nil)
        served.stream.sendData(body, endStream: true, promise: nil)
        pair.settle()
        #expect(served.bytes == body && call.bytes == body)
        #expect(pair.linkFrameCount == 0)
        #expect(options.registry.estimates.isEmpty)
        try pair.end()
    }

    @Test func `both directions are compressed, and the registry follows the connection`() throws {
        let options = FlightLinkOptions(.always)
        let pair = try Pair(client: options, server: FlightLinkOptions(.always))
        let body = ByteBuffer(repeating: 3, count: 6 << 20)
        let call = pair.post(body)
        pair.settle()
        let served = try #require(pair.server.opened.first)
        served.stream.sendHeaders([":status": "200"], endStream: false, promise: nil)
        served.stream.sendData(body, endStream: true, promise: nil)
        pair.settle()
        #expect(served.bytes == body && served.isInputEnded)
        #expect(call.bytes == body && call.isEnded)
        #expect(pair.fromClient.readableBytes < 100_000 && pair.fromServer.readableBytes < 100_000)
        let estimate = try #require(options.registry.estimate(to: "h:1"))
        #expect(estimate.roundTrip == .milliseconds(2) && estimate.codec != nil)
        try pair.end()
        #expect(options.registry.estimates.isEmpty)
    }

    @Test(arguments: UInt64(0)..<8)
    func `streams arrive intact through pauses and either codec`(seed: UInt64) throws {
        var numbers = SeededNumbers(state: seed)
        let options = FlightLinkOptions(seed % 2 == 0 ? .always : .automatic)
        let pair = try Pair(
            client: options, server: FlightLinkOptions(),
            oneWay: .microseconds(seed < 4 ? 100 : 40_000))
        let bodies = (0..<4).map { _ in
            mixed(
                Int.random(in: 0...(4 << Int.random(in: 8...19, using: &numbers)), using: &numbers),
                &numbers)
        }
        for body in bodies { _ = pair.post(body) }
        while pair.step() {
            for record in pair.server.opened {
                record.stream.setReading(Bool.random(using: &numbers))
            }
        }
        for record in pair.server.opened { record.stream.setReading(true) }
        pair.settle()
        #expect(pair.server.opened.map(\.bytes) == bodies)
        #expect(pair.server.opened.allSatisfy { $0.isInputEnded })
        try pair.end()
    }

    @Test func `bulk data waits for receipts, and a small call passes it`() throws {
        let pair = try Pair(client: FlightLinkOptions(.off), server: FlightLinkOptions())
        _ = pair.post(ByteBuffer(repeating: 1, count: 2 << 20))
        _ = pair.post(ByteBuffer(string: "small"))
        pair.step()
        #expect(
            pair.server.opened.map(\.bytes.readableBytes) == [LinkEstimator.initialByteCount, 5])
        try pair.end()
    }

    @Test func `small messages cause no link frames`() throws {
        let pair = try Pair(client: FlightLinkOptions(), server: FlightLinkOptions())
        let before = pair.linkFrameCount
        let call = pair.post(ByteBuffer(string: "first"), isEnd: false)
        for _ in 0..<100 {
            call.stream.sendData(
                ByteBuffer(repeating: 1, count: 100), endStream: false, promise: nil)
            pair.step()
        }
        #expect(pair.server.opened.first?.bytes.readableBytes == 10_005)
        #expect(pair.linkFrameCount == before)
        try pair.end()
    }

    @Test func `both ends of a new connection start from the node's known round trip`() throws {
        let options = FlightLinkOptions()
        let first = try Pair(client: options, server: FlightLinkOptions())
        let second = try Pair(
            client: options, server: FlightLinkOptions(), oneWay: .milliseconds(90))
        for side in [second.client, second.server] {
            #expect(side.connection.link?.reporter.estimate?.roundTrip == .milliseconds(2))
        }
        try first.end()
        try second.end()
    }

    @Test func `the registry ignores the round trip of a connection that has long been silent`() {
        let registry = FlightLinkRegistry()
        let connections = [FlightLinkRegistry(), FlightLinkRegistry()]
        func record(_ index: Int, milliseconds: Int, at seconds: Int64) -> Duration? {
            let estimate = FlightLinkEstimate(
                roundTrip: .milliseconds(milliseconds), bytesPerSecond: nil,
                inFlightByteCountMax: 1,
                codec: nil)
            registry.record(
                estimate, of: ObjectIdentifier(connections[index]), to: "h:1",
                at: .uptimeNanoseconds(0) + .seconds(seconds))
            return registry.estimate(to: "h:1")?.roundTrip
        }
        #expect(record(0, milliseconds: 1, at: 0) == .milliseconds(1))
        #expect(record(1, milliseconds: 80, at: 1) == .milliseconds(1))
        #expect(record(1, milliseconds: 80, at: 10) == .milliseconds(80))
    }

    // MARK: Invalid frames

    /// A server, and a client that has announced the extension and opened stream 1.
    private func announced(opener: (any HTTP2StreamOpener)? = nil) throws -> (HTTP2Side, HTTP2Wire)
    {
        let server = try HTTP2Side.server(opener: opener) { $0.link = FlightLinkOptions() }
        let wire = try HTTP2Wire(server)
        wire.send(.settings, [0xF1, 0x4D, 0, 0, 0, 1])
        wire.headers(1)
        return (server, wire)
    }

    private func payload(
        _ codec: FlightLinkCodec, byteCount: Int = blockByteCount, declared: Int? = nil
    ) throws -> [UInt8] {
        let block = try #require(
            CompressedBlock(
                compressing: ByteBuffer(repeating: 9, count: byteCount), with: codec,
                byteCountMax: byteCount))
        return [codec.rawValue] + bytes(declared ?? byteCount) + Array(buffer: block.bytes)
    }

    private func bytes(_ integer: Int) -> [UInt8] {
        Array(buffer: ByteBuffer(integer: UInt32(integer)))
    }

    @Test(arguments: [FlightLinkCodec.lz4, .zstd], [0, 1023, blockByteCount + 1, Int(UInt32.max)])
    func `a declared size out of range ends the connection`(codec: FlightLinkCodec, size: Int)
        throws
    {
        let (server, wire) = try announced()
        wire.send(.compressedData, on: 1, try payload(codec, declared: size))
        #expect(server.frames().goAway == .frameSizeError)
        #expect(server.opened[0].bytes.readableBytes == 0)
    }

    @Test(arguments: [FlightLinkCodec.lz4, .zstd], [4095, 4097])
    func `a wrong size ends the stream, also if it was paused`(codec: FlightLinkCodec, size: Int)
        throws
    {
        for isReading in [true, false] {
            let (server, wire) = try announced()
            let record = server.opened[0]
            record.stream.setReading(isReading)
            wire.send(.compressedData, on: 1, try payload(codec, byteCount: 4096, declared: size))
            wire.send(.data, flags: .endStream, on: 1, [1, 2, 3])
            record.stream.setReading(true)
            let frames = server.frames()
            #expect(frames.reset(of: 1) == .protocolError && frames.goAway == nil)
            #expect(record.bytes.readableBytes == 0 && !record.isInputEnded && record.isEnded)
        }
    }

    @Test func `malformed link frames end the connection`() throws {
        let valid = try payload(.lz4)
        let cases: [(HTTP2FrameHeader.Kind, HTTP2StreamID, [UInt8], HTTP2ErrorCode)] = [
            (.compressedData, 0, valid, .protocolError),
            (.compressedData, 3, valid, .protocolError),
            (.compressedData, 1, [7] + valid.dropFirst(), .protocolError),
            (.compressedData, 1, Array(valid.prefix(5)), .frameSizeError),
            (.mark, 1, bytes(0) + bytes(0), .protocolError), (.mark, 0, [], .frameSizeError),
            (.receipt, 1, [], .protocolError), (.receipt, 0, [0], .frameSizeError),
        ]
        for (kind, stream, payload, code) in cases {
            let (server, wire) = try announced()
            wire.send(kind, on: stream, payload)
            #expect(server.frames().goAway == code, "\(kind) on \(stream)")
        }
    }

    @Test func `receipts without marks and floods of marks end the connection`() throws {
        var (server, wire) = try announced()
        for _ in 0..<10 { wire.send(.receipt) }
        #expect(server.frames().goAway == .protocolError)
        (server, wire) = try announced()
        for _ in 0...HTTP2Configuration.controlFramesMax { wire.send(.mark, bytes(0) + bytes(0)) }
        #expect(server.frames().goAway == .enhanceYourCalm)
    }

    @Test func `link frames are unknown frames unless both ends announced the extension`() throws {
        let server = try HTTP2Side.server { $0.link = FlightLinkOptions() }
        let wire = try HTTP2Wire(server)
        wire.headers(1)
        wire.send(.compressedData, on: 1, try payload(.zstd))
        wire.send(.mark, on: 1, [1])
        wire.send(.receipt)
        #expect(server.frames().isEmpty && server.opened[0].bytes.readableBytes == 0)
    }

    @Test(arguments: UInt64(0)..<4)
    func `damaged blocks deliver their declared size or nothing`(seed: UInt64) throws {
        var numbers = SeededNumbers(state: seed)
        var text = ByteBuffer()
        while text.readableBytes < 4000 { text.writeString("row \(numbers.next() % 500);") }
        let codec: FlightLinkCodec = seed % 2 == 0 ? .lz4 : .zstd
        let block = try #require(
            CompressedBlock(compressing: text, with: codec, byteCountMax: 3900))
        for _ in 0..<100 {
            var damaged = Array(buffer: block.bytes)
            damaged[Int.random(in: damaged.indices, using: &numbers)] ^= .random(
                in: 1...255, using: &numbers)
            let (server, wire) = try announced()
            wire.send(.compressedData, on: 1, [codec.rawValue] + bytes(block.byteCount) + damaged)
            let isReset = server.frames().reset(of: 1) != nil
            #expect(server.opened[0].bytes.readableBytes == (isReset ? 0 : block.byteCount))
        }
    }

    // MARK: Windows

    /// Requests the largest window, lets the stream read a byte if it is to, and then sends it blocks
    /// while it is paused.
    private func flood(_ user: BudgetedUser, readsFirst: Bool, blockCount: Int) throws -> HTTP2Side
    {
        let (server, wire) = try announced(opener: user)
        user.stream?.setReading(readsFirst)
        wire.send(.mark, bytes(Int(UInt32.max)) + bytes(Int(UInt32.max)))
        wire.send(.data, on: 1, [0])
        user.stream?.setReading(false)
        let block = try payload(.zstd)
        for _ in 0..<blockCount { wire.send(.compressedData, on: 1, block) }
        return server
    }

    @Test func `the window of a stream that is paused or has no budget does not grow`() throws {
        let budget = BufferBudget(byteCountMax: 1 << 30)
        for (user, readsFirst) in [(BudgetedUser(budget), false), (BudgetedUser(nil), true)] {
            let server = try flood(user, readsFirst: readsFirst, blockCount: 33)
            #expect(server.frames().reset(of: 1) == .flowControlError)
        }
        #expect(budget.usedByteCount == 0)
    }

    @Test func `unread data beyond the configured window counts against the budget`() throws {
        let budget = BufferBudget(byteCountMax: 8 << 20)
        let user = BudgetedUser(budget)
        let server = try flood(user, readsFirst: true, blockCount: 80)
        #expect(server.frames().reset(of: 1) == nil && budget.usedByteCount == 6 << 20)
        user.stream?.setReading(true)
        #expect(user.byteCount == 1 + 10 << 20 && budget.usedByteCount == 0)

        let exceeding = try flood(BudgetedUser(budget), readsFirst: true, blockCount: 97)
        #expect(exceeding.frames().reset(of: 1) == .enhanceYourCalm && budget.usedByteCount == 0)
    }

    @Test func `a window grows no further than its bound`() throws {
        let budget = BufferBudget(byteCountMax: 1 << 30)
        let blockCount = (4 << 20 + LinkWindows.growthMax) / Self.blockByteCount
        let server = try flood(BudgetedUser(budget), readsFirst: true, blockCount: blockCount + 1)
        #expect(server.frames().reset(of: 1) == .flowControlError && budget.usedByteCount == 0)
    }

    @Test func `the streams of a connection share a bounded growth`() {
        var windows = LinkWindows(configuredByteCount: 4 << 20)
        windows.requested(1 << 20)
        #expect(windows.grant(beyond: 0) == 0)
        windows.requested(50 << 20)
        #expect((0..<4).map { _ in windows.grant(beyond: 0) >> 20 } == [48, 48, 32, 0])
        windows.release(32 << 20)
        #expect(windows.grant(beyond: 40 << 20) == 8 << 20)
    }

    @Test func `a long link carries more than the configured window in a round trip`() throws {
        let user = BudgetedUser(BufferBudget(byteCountMax: 1 << 30))
        let client = try HTTP2Side.client { $0.link = FlightLinkOptions(.off) }
        let server = try HTTP2Side.server(opener: user) { $0.link = FlightLinkOptions() }
        let call = client.open()
        call.stream.sendHeaders(HTTP2Record.request, endStream: false, promise: nil)
        let body = ByteBuffer(repeating: 1, count: 1 << 20)
        for _ in 0..<60 { call.stream.sendData(body, endStream: false, promise: nil) }
        var flightByteCountMax = 0
        for _ in 0..<16 {
            client.connection.flush()
            let flight = client.written()
            flightByteCountMax = max(flightByteCountMax, flight.readableBytes)
            server.read(flight)
            client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(80))
            client.read(server.written())
        }
        #expect(user.byteCount == 60 << 20 && flightByteCountMax > 12 << 20)
        try client.end()
        try server.end()
    }
}
