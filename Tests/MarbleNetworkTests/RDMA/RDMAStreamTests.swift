import NIOCore
import NIOEmbedded
import TestTier
import Testing

@testable import MarbleNetwork

@Suite struct RDMAStreamTests {
    private struct Numbers: RandomNumberGenerator {
        var state: UInt64

        mutating func next() -> UInt64 {
            state &+= 0x9E37_79B9_7F4A_7C15
            let mixed = (state ^ (state >> 30)) &* 0xBF58_476D_1CE4_E5B9
            return mixed ^ (mixed >> 27)
        }
    }

    private final class Pair {
        let loop: EmbeddedEventLoop
        let ends: [SimulatedRDMAEnd]

        init(_ windows: [RDMAGreeting.Window] = [window, window], sendBufferCount: Int = 4) {
            let loop = EmbeddedEventLoop()
            self.loop = loop
            ends = [0, 1].map {
                SimulatedRDMAEnd(
                    on: loop, window: windows[$0], peerWindow: windows[1 - $0],
                    sendBufferCount: sendBufferCount)
            }
        }

        deinit {
            for end in ends { end.stream.disconnected(nil) }
            loop.run()
        }

        func transmit(from side: Int) { ends[side].queue.transmit(to: ends[1 - side].queue) }

        func notify(_ side: Int) {
            if ends[side].queue.isNotified { ends[side].stream.poll() }
        }

        /// Runs until nothing happens any more.
        func settle() {
            for _ in 0..<100_000 {
                loop.run()
                guard ends.contains(where: { $0.queue.isNotified || $0.queue.hasMessageInFlight })
                else { return }
                for side in [0, 1] {
                    transmit(from: side)
                    notify(side)
                }
            }
            Issue.record("the ends exchange messages forever")
        }
    }

    /// Four messages with 12 bytes of payload each.
    private static let window = RDMAGreeting.Window(messageCount: 4, messageByteCount: 16)

    @Test(arguments: seeds(200))
    func bytesArriveInOrderUnderAnySchedule(seed: UInt64) {
        var numbers = Numbers(state: seed)
        let windows = [0, 1].map { _ in
            RDMAGreeting.Window(
                messageCount: .random(in: 1...9, using: &numbers),
                messageByteCount: .random(in: 16...48, using: &numbers))
        }
        let pair = Pair(windows, sendBufferCount: .random(in: 2...12, using: &numbers))
        var written: [[UInt8]] = [[], []]
        // Each run favours different steps, so that some have slow readers, and others slow networks or notifications.
        let steps = (0..<5).flatMap {
            repeatElement($0, count: .random(in: 1...8, using: &numbers))
        }
        for _ in 0..<400 {
            let side = Int.random(in: 0...1, using: &numbers)
            switch steps.randomElement(using: &numbers) {
            case 0:
                let count = Int.random(in: 1...60, using: &numbers)
                let bytes = (0..<count).map { _ in UInt8(truncatingIfNeeded: numbers.next()) }
                written[side] += bytes
                pair.ends[side].write(bytes)
            case 1: pair.transmit(from: side)
            case 2: pair.notify(side)
            case 3: pair.ends[side].stream.setReading(.random(using: &numbers))
            default: pair.loop.advanceTime(by: .seconds(1))
            }
        }
        for end in pair.ends { end.stream.setReading(true) }
        pair.settle()
        for side in [0, 1] {
            #expect(pair.ends[side].received == written[1 - side])
            #expect(pair.ends[side].endings.isEmpty)
        }
    }

    @Test func aSuspendedReaderStopsTheWriterAfterOneWindowButCanStillWrite() {
        let pair = Pair()
        let (writer, reader) = (pair.ends[0], pair.ends[1])
        reader.stream.setReading(false)
        writer.write(Array(0..<200))
        reader.write(Array(0..<250))
        pair.settle()
        #expect(writer.unwritten.readableBytes == 200 - 4 * 12)
        #expect(reader.received.isEmpty)
        #expect(writer.received == Array(0..<250))

        reader.stream.setReading(true)
        pair.settle()
        #expect(reader.received == Array(0..<200))
    }

    @Test func closingDeliversTheAcceptedBytesFirst() {
        let pair = Pair()
        let (closer, other) = (pair.ends[0], pair.ends[1])
        var bytes = ByteBuffer(bytes: 0..<30)
        closer.stream.write(&bytes)
        closer.stream.close()
        #expect(!closer.queue.isReleased)
        while closer.queue.hasMessageInFlight { pair.transmit(from: 0) }
        pair.notify(0)
        #expect(closer.queue.isReleased)

        // The disconnection overtakes the notification of the data.
        other.stream.disconnected(nil)
        pair.loop.run()
        #expect(other.received == Array(0..<30))
        #expect(other.endings == [nil] && other.queue.isReleased)
        #expect(closer.endings.isEmpty)
    }

    @Test func closingGivesUpOnASilentPeer() {
        let pair = Pair()
        pair.ends[0].write([1])
        pair.ends[0].stream.close()
        pair.loop.advanceTime(by: RDMAStream<SimulatedQueuePair>.lingerMax)
        #expect(pair.ends[0].queue.isReleased)
    }

    @Test(arguments: [false, true])
    func aFailureOfTheFabricIsReportedOnce(isClosed: Bool) {
        let pair = Pair()
        let end = pair.ends[0]
        let error = RDMAError.unreachable("no acknowledgement")
        end.write([1])
        if isClosed { end.stream.close() }
        end.queue.complete(.failed(error))
        end.queue.complete(.flushed)
        pair.notify(0)
        end.stream.disconnected(nil)
        pair.loop.run()
        #expect(end.failures == [error] && end.queue.isReleased)
        #expect(end.endings == (isClosed ? [] : [error]))
    }

    @Test func aFlushHidesNeitherDataNorAFailureOfTheOtherQueue() {
        let pair = Pair()
        let end = pair.ends[0]
        let error = RDMAError.unreachable("no acknowledgement")
        end.queue.complete(.flushed)
        end.queue.arrive([0, 0, 0, 0, 7])
        end.queue.complete(.failed(error))
        pair.notify(0)
        pair.loop.run()
        #expect(end.received == [7])
        #expect(end.failures == [error] && end.endings == [error])
    }

    @Test func anIdleStreamKeepsSendingKeepalives() {
        let pair = Pair()
        for _ in 0..<10 {
            pair.loop.advanceTime(by: RDMAStream<SimulatedQueuePair>.keepaliveInterval)
            #expect(pair.ends.allSatisfy { $0.queue.hasMessageInFlight })
            pair.settle()
        }
        #expect(pair.ends.allSatisfy { $0.received.isEmpty && $0.endings.isEmpty })
    }

    @Test func aRefusedSendEndsTheStream() {
        let pair = Pair()
        let end = pair.ends[0]
        end.queue.postFailure = .deviceLost
        end.write(Array(0..<100))
        pair.loop.run()
        #expect(end.endings == [.deviceLost] && end.queue.isReleased)
    }

    @Test(
        arguments: [
            ([[]], "it sent a message of 0 bytes"),
            ([[0, 0, 0]], "it sent a message of 3 bytes"),
            ([[2, 0, 0, 0, 7]], "it returned 2 credits for 1 messages"),
            ([[255, 255, 255, 255]], "it returned 4294967295 credits for 1 messages"),
            ([[0, 0, 0, 0]], "a credit message returned less than half of the window"),
            ([[1, 0, 0, 0]], "a credit message returned less than half of the window"),
            (Array(repeating: [0, 0, 0, 0, 7], count: 5), "it sent data without credit"),
        ] as [([[UInt8]], String)])
    func anInvalidMessageEndsTheStream(messages: [[UInt8]], violation: String) {
        let pair = Pair()
        let end = pair.ends[0]
        end.write([1])
        for message in messages { end.queue.arrive(message) }
        pair.notify(0)
        pair.loop.run()
        #expect(end.endings == [.protocolViolation(violation)] && end.queue.isReleased)
    }
}

@Suite struct RDMACreditsTests {
    @Test func creditsReturnOnlyForConsumedData() throws {
        var credits = RDMACredits(window: 4, peerWindow: 2)
        try credits.receive(credits: 0, hasPayload: true)
        credits.consumeReceived()
        try credits.receive(credits: 0, hasPayload: true)
        #expect(!credits.isCreditMessageDue)
        #expect(credits.send(hasPayload: true) == 1)
        #expect(credits.send(hasPayload: true) == 0)
        #expect(!credits.canSendData)

        try credits.receive(credits: 1, hasPayload: true)
        #expect(credits.canSendData)
        credits.consumeReceived()
        #expect(credits.isCreditMessageDue)
        #expect(credits.send(hasPayload: false) == 2)
        #expect(!credits.isCreditMessageDue)
    }
}

@Suite struct RDMAGreetingTests {
    private static let window = RDMAGreeting.Window(messageCount: 16, messageByteCount: 16384)
    private static let bytes: [UInt8] = Array("MRDM".utf8) + [1, 0, 16, 0, 0, 0x40, 0, 0]

    @Test func aGreetingHasTheDocumentedBytes() {
        #expect(RDMAGreeting.stream(Self.window).encoded == Self.bytes)
    }

    @Test func paddingIsIgnored() {
        let greetings: [RDMAGreeting] = [
            .stream(Self.window), .probe(Self.window), .notUnderstood, .exhausted,
        ]
        for greeting in greetings { #expect(RDMAGreeting(greeting.encoded + [0, 0]) == greeting) }
    }

    /// The magic, version, kind, too few and too many messages, and too small and too large ones.
    @Test(arguments: [(0, 0), (4, 2), (5, 4), (6, 0), (7, 16), (9, 0), (11, 1)] as [(Int, UInt8)])
    func anInvalidFieldIsRefused(offset: Int, value: UInt8) {
        var bytes = Self.bytes
        bytes[offset] = value
        #expect(RDMAGreeting(bytes) == nil)
    }

    @Test func aTruncatedGreetingIsRefused() {
        #expect(RDMAGreeting(Array(Self.bytes.dropLast())) == nil)
    }
}
