import NIOCore
import NIOHTTP2

/// Limits for frames that cost this side more than the peer that sends them. Beyond them, the connection is
/// closed.
struct HTTP2PeerLimits {
    private var resets: HTTP2RateLimit
    private var streamErrors: HTTP2RateLimit
    private var controlFrames: HTTP2RateLimit
    private var pings: HTTP2RateLimit
    private var emptyDataFrameCount = 0
    /// Whether headers or data have gone, or data has come, since the last PING.
    private var isWorkDone = false
    /// How many marks the data that has come still justifies: one after it, and one before the next.
    private var markCredit = 0

    init(_ configuration: HTTP2Configuration) {
        resets = HTTP2RateLimit(countMax: configuration.streamResetsMax)
        streamErrors = HTTP2RateLimit(countMax: configuration.streamResetsMax)
        controlFrames = HTTP2RateLimit(countMax: HTTP2Configuration.controlFramesMax)
        pings = HTTP2RateLimit(countMax: configuration.pingsPerMinuteMax, in: .minutes(1))
    }

    mutating func resetCame() throws(HTTP2ConnectionError) {
        guard resets.allows(at: .now()) else {
            throw HTTP2ConnectionError(.enhanceYourCalm, "the peer resets too many streams")
        }
    }

    mutating func streamErrorCame() throws(HTTP2ConnectionError) {
        guard streamErrors.allows(at: .now()) else {
            throw HTTP2ConnectionError(.enhanceYourCalm, "too many streams of the peer fail")
        }
    }

    mutating func controlFrameCame() throws(HTTP2ConnectionError) {
        guard controlFrames.allows(at: .now()) else {
            throw HTTP2ConnectionError(.enhanceYourCalm, "the peer sends too many control frames")
        }
    }

    /// Headers or data were sent.
    mutating func workWasSent() {
        isWorkDone = true
    }

    /// A PING came that wants an answer.
    ///
    /// gRPC's libraries use PINGs to measure the network while they receive data, so a PING doesn't count if
    /// headers or data were sent or received since the one before. Source: gRPC, proposal A8, "Server
    /// Enforcement".
    mutating func pingCame() throws(HTTP2ConnectionError) {
        if isWorkDone {
            isWorkDone = false
            return pings.reset()
        }
        guard pings.allows(at: .now()) else {
            throw HTTP2ConnectionError(.enhanceYourCalm, HTTP2ConnectionError.tooManyPings)
        }
    }

    /// A mark came. Marks without data count as control frames.
    mutating func markCame() throws(HTTP2ConnectionError) {
        guard markCredit > 0 else { return try controlFrameCame() }
        markCredit -= 1
    }

    mutating func dataCame(_ byteCount: Int, isEnd: Bool) throws(HTTP2ConnectionError) {
        guard byteCount == 0, !isEnd else {
            markCredit = 2
            emptyDataFrameCount = 0
            isWorkDone = true
            return
        }
        emptyDataFrameCount += 1
        guard emptyDataFrameCount <= HTTP2Configuration.emptyDataFramesMax else {
            throw HTTP2ConnectionError(.enhanceYourCalm, "the peer sends too many empty frames")
        }
    }
}

extension HTTP2ConnectionError {
    /// What a GOAWAY says to a peer that pings too often (gRPC, proposal A8).
    static let tooManyPings = "too_many_pings"
}
