import NIOCore
import TestTier
import Testing

@testable import MarbleNetwork

/// All times are simulated.
struct MultipathCoreTests {
    typealias Link = SimulatedSession.Link

    private static let hundredMegabits = 12_500_000

    private func session(roundTrips: Int...) -> SimulatedSession {
        let session = SimulatedSession(
            roundTrips.map { Link(roundTripMilliseconds: $0, bytesPerSecond: Self.hundredMegabits) }
        )
        session.run(milliseconds: 700)
        return session
    }

    /// The milliseconds until the bytes have arrived at the other end.
    private func send(_ byteCount: Int, from end: Int = 0, in session: SimulatedSession) throws
        -> Int
    {
        let expected = session.ends[1 - end].received.readableBytes + byteCount
        session.ends[end].unwritten = session.random.bytes(byteCount)
        let elapsed = session.run(atMost: 20_000) {
            session.ends[1 - end].received.readableBytes == expected
        }
        return try #require(elapsed)
    }

    @Test(arguments: seeds(24))
    func `bytes arrive once and in order while paths fail, heal and change their delay`(
        seed: UInt64
    ) {
        var random = PathRandom(state: seed)
        func link() -> Link {
            Link(
                roundTripMilliseconds: .random(in: 0...120, using: &random),
                bytesPerSecond: .random(in: 300_000...20_000_000, using: &random))
        }
        let pathCount = Int.random(in: 2...4, using: &random)
        let session = SimulatedSession(
            (0..<pathCount).map { _ in link() },
            capacity: seed.isMultiple(of: 2) ? MultipathFrame.initialCredit : 8 << 20, seed: seed)
        var sent = [ByteBuffer(), ByteBuffer()]
        for _ in 0..<60 {
            let path = Int.random(in: 0..<pathCount, using: &random)
            let end = Int.random(in: 0...1, using: &random)
            switch Int.random(in: 0..<10, using: &random) {
            case 0: session.silence(path)
            case 1: session.wires[path][end].isSilent = true
            case 2: session.silence(path, false)
            case 3: session.reconnect(path)
            case 4:
                session.reconnect((path + 1) % pathCount)
                session.reset(path)
                // Another path must respond, or the reset means that the peer has exited.
                session.run(milliseconds: 130)
            case 5: session.links[path] = link()
            case 6: session.ends[end].core.isReading.toggle()
            default:
                let limit = Bool.random(using: &random) ? 200 : 400_000
                let bytes = random.bytes(.random(in: 1...limit, using: &random))
                sent[end].writeImmutableBuffer(bytes)
                session.ends[end].unwritten.writeImmutableBuffer(bytes)
            }
            session.run(milliseconds: .random(in: 0...50, using: &random))
        }
        // One path is enough, whatever state the others are in.
        session.reconnect(.random(in: 0..<pathCount, using: &random))
        for end in session.ends { end.core.isReading = true }
        let elapsed = session.run(atMost: 30_000) {
            (0...1).allSatisfy { session.ends[1 - $0].received.writerIndex >= sent[$0].writerIndex }
        }
        #expect(elapsed != nil)
        let isIntact = session.ends.map(\.received) == sent.reversed()
        #expect(isIntact)
        #expect(session.ends.map(\.core.outcome) == [nil, nil])
    }

    @Test func `small traffic uses the path with the lowest round-trip time`() throws {
        let session = session(roundTrips: 80, 10)
        let before = session.wires[0][0].sentByteCount
        for _ in 0..<20 { #expect(try send(1000, in: session) <= 7) }
        #expect(session.wires[0][0].sentByteCount - before < 1000)
    }

    @Test(arguments: [0, 20, 80, 300])
    func `a silent path delays a request and its response by at most 100 ms and two round trips`(
        roundTrip: Int
    ) throws {
        let session = session(roundTrips: roundTrip, roundTrip)
        session.silence(0)
        let elapsed = try send(100, in: session) + send(100, from: 1, in: session)
        #expect(elapsed - roundTrip <= 100 + 2 * roundTrip)
        session.run(milliseconds: 2000)
        #expect(session.ends.map(\.core.failoverCounts[0]) == [1, 1])
        #expect(session.ends.map(\.core.failoverCounts[1]) == [0, 0])
        #expect(!session.ends[0].core.isUp(0, now: session.now))

        session.silence(0, false)
        session.run(milliseconds: 4000)
        let before = session.wires[1][0].sentByteCount
        _ = try send(10_000, in: session)
        #expect(session.wires[1][0].sentByteCount - before < 100)
    }

    @Test(arguments: [2, 80])
    func `a silent path pauses bulk data for at most 100 ms and two round trips`(roundTrip: Int) {
        let session = session(roundTrips: roundTrip, roundTrip)
        session.inFlightByteCountMax = 4 * Self.hundredMegabits * (roundTrip + 5) / 1000
        session.ends[0].unwritten = session.random.bytes(40 << 20)
        session.run(milliseconds: 1000)
        session.silence(1)
        var (pause, longestPause) = (0, 0)
        for _ in 0..<1000 {
            let before = session.ends[1].received.writerIndex
            session.step()
            pause = session.ends[1].received.writerIndex == before ? pause + 1 : 0
            longestPause = max(longestPause, pause)
        }
        #expect(longestPause <= 100 + 2 * roundTrip)
    }

    @Test func `a warned stream loses no time on a silent path, in either direction`() throws {
        let session = session(roundTrips: 80, 80)
        session.silence(0)
        session.ends[0].core.warn(now: session.now)
        #expect(try send(100, in: session) <= 42)
        #expect(try send(100, from: 1, in: session) <= 42)
    }

    @Test(arguments: [
        (1, 1, 100), (80, 80, 100), (40, 60, 100), (20, 20, 30), (20, 20, 3),
    ])
    func `bulk data uses the capacity of both paths`(
        firstRoundTrip: Int, secondRoundTrip: Int, secondMegabits: Int
    ) throws {
        let session = session(roundTrips: firstRoundTrip, secondRoundTrip)
        session.links[1].bytesPerSecond = secondMegabits * 125_000
        let capacity = Self.hundredMegabits + session.links[1].bytesPerSecond
        session.inFlightByteCountMax = 2 * capacity * (secondRoundTrip + 3) / 1000
        _ = try send(capacity, in: session)
        #expect(try send(capacity, in: session) <= 1150)
    }

    @Test func `a stalled peer is no failover, and the stream continues afterwards`() throws {
        let session = session(roundTrips: 2, 2)
        for path in 0...1 { session.silence(path) }
        session.ends[0].unwritten = session.random.bytes(100)
        session.run(milliseconds: 5000)
        for path in 0...1 { session.silence(path, false) }
        session.run(milliseconds: 10)
        #expect(session.ends[1].received.readableBytes == 100)
        #expect(session.ends[0].core.failoverCounts.allSatisfy { $0 == 0 })
    }

    @Test func `a suspended reader stops the writer at the capacity`() {
        let link = Link(roundTripMilliseconds: 2, bytesPerSecond: Self.hundredMegabits)
        let session = SimulatedSession([link, link], capacity: 1 << 20)
        session.ends[1].core.isReading = false
        session.ends[0].unwritten = session.random.bytes(4 << 20)
        session.run(milliseconds: 1000)
        #expect((1 << 20...(1 << 20) + (256 << 10)).contains(session.ends[0].writtenByteCount))
        session.ends[1].core.isReading = true
        session.run(milliseconds: 1000)
        #expect(session.ends[1].received.readableBytes == 4 << 20)
    }

    @Test func `closing delivers the accepted bytes even if a path is silent`() {
        let session = session(roundTrips: 10, 10)
        session.silence(0)
        session.ends[0].unwritten = session.random.bytes(200_000)
        session.ends[0].closesWhenWritten = true
        session.run(milliseconds: 300)
        #expect(session.ends[1].received.readableBytes == 200_000)
        #expect(session.ends.map(\.core.outcome) == [.closed, .closed])
    }

    @Test func `the stream ends when its last working connection closes`() {
        let session = session(roundTrips: 10, 10, 10)
        session.silence(0)
        session.reset(1)
        session.run(milliseconds: 2000)
        #expect(session.ends[0].core.outcome == nil)
        session.reset(2)
        session.step()
        #expect(session.ends[0].core.outcome == .failed(.connectionsClosed))
    }

    @Test func `the stream ends after all paths have been silent for 30 seconds`() {
        let session = session(roundTrips: 10, 10)
        for path in 0...1 { session.silence(path) }
        session.run(milliseconds: 30_000)
        #expect(session.ends[0].core.outcome == nil)
        session.run(milliseconds: 1000)
        #expect(session.ends[0].core.outcome == .failed(.noResponse))
    }

    private func outcome(after frames: [MultipathFrame]) -> MultipathCore.Outcome? {
        var core = MultipathCore()
        core.attach(0, roundTrip: .zero, now: .uptimeNanoseconds(0))
        var bytes = ByteBuffer()
        for frame in frames { frame.encode(into: &bytes) }
        core.receive(bytes, on: 0, now: .uptimeNanoseconds(0))
        return core.outcome
    }

    @Test func `frames that break the rules end the stream`() {
        func violation(_ reason: String) -> MultipathCore.Outcome {
            .failed(.protocolViolation(reason))
        }
        let byte = ByteBuffer(bytes: [1])
        let afterGap = (1...2033).map { MultipathFrame.segment(sequence: $0, payload: byte) }
        #expect(outcome(after: afterGap.dropLast()) == nil)
        #expect(outcome(after: afterGap) == violation("more data than its credit allows"))
        #expect(
            outcome(after: [.acknowledgement(frameCount: 1, credit: 0)])
                == violation("an acknowledgement of frames that are not in flight"))
        #expect(
            outcome(after: [
                .segment(sequence: 1, payload: byte), .segment(sequence: 0, payload: ByteBuffer()),
            ]) == violation("data after the end of the stream"))
        #expect(
            outcome(after: [.segment(sequence: 0, payload: ByteBuffer(repeating: 0, count: 16385))])
                == violation("a segment of 16385 bytes"))
    }

    @Test func `messages have the documented bytes`() {
        var bytes = ByteBuffer()
        for frame: MultipathFrame in [
            .segment(sequence: 2, payload: ByteBuffer(bytes: [0xAB])),
            .acknowledgement(frameCount: 3, credit: 4), .probe, .warning(isFirstHand: false),
            .warning(isFirstHand: true),
        ] { frame.encode(into: &bytes) }
        #expect(
            bytes.hexDump(format: .compact)
                == "0100010000000000000002ab" + "0200000000000000030000000000000004" + "030405")
        let request = SubflowRequest(
            node: SubflowRequest.hash(ofEndpoint: "a"), token: .init(high: 1, low: 2), instance: 3,
            path: 4, attempt: 5)
        #expect(
            request.encoded.hexDump(format: .compact)
                == "4d4152424c454d5001" + "af63dc4c8601ec8c" + "00000000000000010000000000000002"
                + "0000000000000003" + "04" + "00000005")
        #expect(SubflowRequest(decoding: request.encoded) == request)
    }
}
