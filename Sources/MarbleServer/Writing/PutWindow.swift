internal import NIOCore

/// Decides how many bytes of a `do_put` stream may be in flight beyond the fixed limit that suffices on a local network.
///
/// The allowance is a multiple of the bytes that the stream commits per round trip. It grows until the link or the disk limits the
/// stream, and stays small on a slow link, where further bytes would only delay other writes.
struct PutWindow {
    /// With the fixed limit and one more batch, a stream stays within what `PutReplay` retains for a change of leader.
    static let allowanceByteCountMax: Int = 32 << 20
    private static let gapByteCountMin: Int = 1 << 20
    private static let gain: Double = 4
    private static let sampleTimeMin: TimeAmount = .milliseconds(100)

    private(set) var allowanceByteCount: Int = 0
    private var sampleStart: NIODeadline
    private var sampleByteCount: Int = 0

    init(now: NIODeadline) { sampleStart = now }

    /// The bytes in flight at which reading pauses, and below which it resumes.
    func watermarks(isBudgetSpent: Bool) -> (low: Int, high: Int) {
        let (fixed, allowance): (Int, Int) =
            isBudgetSpent
            ? (LeaderPut.inFlightByteCountShare, 0)
            : (LeaderPut.inFlightByteCountMax, allowanceByteCount)
        // On a long link, reading resumes early: the next batch takes a while to reach the peers.
        let gap: Int = max(fixed / 2 - allowance, min(Self.gapByteCountMin, fixed / 2))
        return (fixed + allowance - gap, fixed + allowance)
    }

    /// Records committed bytes.
    ///
    /// - Parameter roundTrip: to the other nodes. It is evaluated only once per sample.
    mutating func committed(
        _ byteCount: Int, now: NIODeadline, roundTrip: @autoclosure () -> Duration
    ) {
        sampleByteCount += byteCount
        let elapsed: TimeAmount = now - sampleStart
        guard elapsed >= Self.sampleTimeMin else { return }
        let wanted: Double =
            Self.gain * Double(sampleByteCount) * (roundTrip() / Duration(elapsed))
        // Commits arrive in bursts, so one low sample only halves the allowance.
        allowanceByteCount = max(
            Int(min(wanted, Double(Self.allowanceByteCountMax))), allowanceByteCount / 2)
        (sampleStart, sampleByteCount) = (now, 0)
    }
}
