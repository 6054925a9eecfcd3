import NIOCore
import Testing

@testable import MarbleNetwork

@Suite struct RDMAFallbackTests {
    private static let silence = RDMAError.unreachable("no response")

    private func time(_ seconds: Int) -> NIODeadline {
        .uptimeNanoseconds(0) + .seconds(Int64(seconds))
    }

    /// Peer "a" has had TCP connection 1 since time 0.
    private func fallenBack(_ error: RDMAError = silence) -> RDMAFallback<String, Int> {
        var fallback = RDMAFallback<String, Int>()
        fallback.failed("a", error, now: time(0))
        fallback.opened(1, to: "a", because: error, now: time(0))
        return fallback
    }

    @Test func reconnectionsDoNotWaitForAnUnreachablePeerAgain() {
        var fallback = fallenBack()
        fallback.closed(1, to: "a", now: time(1))
        #expect(fallback.reasonToSkip("a", now: time(2)) == Self.silence)
        #expect(fallback.reasonToSkip("b", now: time(2)) == nil)
    }

    @Test func aPeerThatRefusedIsTriedAgainOnceItsConnectionsAreClosed() {
        var fallback = fallenBack(.peerNotListening)
        #expect(fallback.reasonToSkip("a", now: time(1)) == .peerNotListening)
        #expect(fallback.fallbacks == ["a": .peerNotListening])
        fallback.closed(1, to: "a", now: time(1))
        #expect(fallback.reasonToSkip("a", now: time(1)) == nil)
        #expect(fallback.fallbacks.isEmpty)
    }

    @Test func probesBackOffToAMinute() {
        var fallback = fallenBack()
        var times: [Int] = []
        for second in 0...200 where fallback.startProbes(now: time(second)) == ["a"] {
            times.append(second)
            #expect(fallback.startProbes(now: time(second)).isEmpty)
            fallback.probeFailed("a", Self.silence, now: time(second))
        }
        #expect(times == [1, 3, 7, 15, 31, 63, 123, 183])
    }

    @Test func aSuccessRetiresTheTCPConnections() {
        var fallback = fallenBack()
        #expect(fallback.succeeded("a", now: time(1)) == [1])
        #expect(fallback.reasonToSkip("a", now: time(1)) == nil)
        #expect(fallback.failures.isEmpty)
        #expect(fallback.startProbes(now: time(10)).isEmpty)
    }

    @Test func aTCPConnectionThatOpensAfterASuccessIsRetiredToo() {
        var fallback = fallenBack()
        _ = fallback.succeeded("a", now: time(1))
        fallback.opened(2, to: "a", because: Self.silence, now: time(1))
        #expect(fallback.startProbes(now: time(3)) == ["a"])
        #expect(fallback.succeeded("a", now: time(3)) == [2])
    }

    @Test func aFailureSoonAfterARecoveryLengthensThePause() {
        var fallback = fallenBack()
        _ = fallback.succeeded("a", now: time(1))
        fallback.failed("a", Self.silence, now: time(10))
        fallback.opened(2, to: "a", because: Self.silence, now: time(10))
        #expect(fallback.startProbes(now: time(11)).isEmpty)
        #expect(fallback.startProbes(now: time(12)) == ["a"])
    }

    @Test func aPeerThatIsNoLongerCalledIsForgottenWithoutProbes() {
        var fallback = fallenBack()
        fallback.closed(1, to: "a", now: time(5))
        #expect(fallback.startProbes(now: time(64)).isEmpty)
        #expect(fallback.failures == ["a": Self.silence])
        #expect(fallback.startProbes(now: time(65)).isEmpty)
        #expect(fallback.failures.isEmpty)
    }
}
