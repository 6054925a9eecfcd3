import Testing

@testable import MarbleEngine

@Suite struct OutboxLaneTests {
    /// With round 1 outstanding.
    private var lane = OutboxLane<String>()

    init() {
        #expect([lane.append("a", byteCount: 1), lane.append("b", byteCount: 1)] == [true, false])
        #expect(lane.take(round: 1) == ["a", "b"])
    }

    @Test mutating func `a lone writer never waits`() {
        #expect(
            [lane.endRound(1), lane.isIdle, lane.append("c", byteCount: 1)] == [false, true, true])
    }

    @Test mutating func `items gather until the previous round ends`() {
        #expect(
            [lane.append("c", byteCount: 1), lane.append("d", byteCount: 1)] == [false, false])
        #expect([lane.isWaiting, lane.endRound(1), lane.isWaiting] == [true, true, false])
        #expect(lane.take(round: 2) == ["c", "d"])
    }

    @Test mutating func `large items do not wait, and are taken once`() {
        #expect([lane.append("c", byteCount: 256 << 10), lane.endRound(1)] == [true, false])
    }

    @Test mutating func `a round that hangs is overtaken, and holds back nothing afterward`() {
        _ = lane.append("c", byteCount: 1)
        #expect([lane.tick(), lane.tick(), lane.tick()] == [false, true, false])
        #expect(lane.take(round: 2) == ["c"])
        _ = lane.append("d", byteCount: 1)
        #expect([lane.endRound(1), lane.endRound(2)] == [false, true])
    }
}
