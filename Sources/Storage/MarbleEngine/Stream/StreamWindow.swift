internal import Synchronization

/// Counts the bytes that all write streams of a node have in flight. Past the limit each stream keeps to a small share, so that many
/// streams together don't run into Raft's own limit, which would end them with an error.
final class WriteBudget: Sendable {
    /// Half of what Raft lets wait for its commit (`RaftDriver.Configuration.pendingByteCountMax`).
    static let byteCountMax: Int = 128 << 20

    fileprivate let byteCount = Atomic<Int>(0)

    var isSpent: Bool { byteCount.load(ordering: .relaxed) >= Self.byteCountMax }
}

/// Decides how much of a write stream may be in flight: a fixed size that suffices on a local network, and an allowance.
///
/// The allowance is a multiple of the bytes that the stream commits per round trip. It grows until the link or the disk limits the
/// stream, and stays small on a slow link, where further bytes would only delay other writes.
struct StreamWindow {
    static let fixedByteCount: Int = 16 << 20
    /// The whole window while the budget is spent.
    static let shareByteCount: Int = 256 << 10
    /// With the fixed size and one more batch, a stream stays within what `StreamBuffer` retains for a change of leader.
    static let allowanceByteCountMax: Int = 32 << 20
    private static let countMax: Int = 8192
    private static let gapByteCountMin: Int = 1 << 20
    private static let gain: Double = 4
    private static let sampleTimeMin = Duration.milliseconds(100)

    private let budget: WriteBudget
    private var chargedByteCount: Int = 0
    private(set) var allowanceByteCount: Int = 0
    private var sampleStart: Instant
    private var sampleByteCount: Int = 0
    /// Committed since the clock was last read, which small writes shouldn't each pay for.
    private var untimedByteCount: Int = 0

    init(budget: WriteBudget, now: Instant) { (self.budget, sampleStart) = (budget, now) }

    /// The bytes in flight at which reading pauses, and below which it resumes.
    var watermarks: (low: Int, high: Int) {
        let (fixed, allowance): (Int, Int) =
            budget.isSpent ? (Self.shareByteCount, 0) : (Self.fixedByteCount, allowanceByteCount)
        // On a long link, reading resumes early: the next batch takes a while to reach the peers.
        let gap: Int = max(fixed / 2 - allowance, min(Self.gapByteCountMin, fixed / 2))
        return (fixed + allowance - gap, fixed + allowance)
    }

    /// The bytes in flight below which the next part of a large batch is proposed.
    var partsByteCountMax: Int { budget.isSpent ? 1 : Self.fixedByteCount / 2 + allowanceByteCount }

    /// Sets the stream's part of the budget.
    mutating func charge(_ byteCount: Int) {
        guard byteCount != chargedByteCount else { return }
        precondition(byteCount >= 0, "a stream returns no more than it has charged")
        budget.byteCount.wrappingAdd(byteCount - chargedByteCount, ordering: .relaxed)
        chargedByteCount = byteCount
    }

    /// Charges a load to the budget, and returns whether the stream should read from its client.
    mutating func hasRoom(for load: SinkLoad, waitingByteCount: Int, isReading: Bool) -> Bool {
        charge(load.byteCount)
        let (byteCountMax, countMax): (Int, Int) =
            isReading ? (watermarks.high, Self.countMax) : (watermarks.low, Self.countMax / 2)
        return !load.isBlocked && load.byteCount + waitingByteCount < byteCountMax
            && load.count < countMax
    }

    mutating func committed(_ byteCount: Int, on node: NodeContext) {
        untimedByteCount += byteCount
        guard untimedByteCount >= 64 << 10 else { return }
        committed(
            exchange(&untimedByteCount, with: 0), now: node.runtime.now,
            roundTrip: node.raft.longestRoundTrip)
    }

    /// - Parameter roundTrip: to the other nodes. It is evaluated only once per sample.
    mutating func committed(_ byteCount: Int, now: Instant, roundTrip: @autoclosure () -> Duration)
    {
        sampleByteCount += byteCount
        let elapsed: Duration = now - sampleStart
        guard elapsed >= Self.sampleTimeMin else { return }
        let wanted: Double = Self.gain * Double(sampleByteCount) * (roundTrip() / elapsed)
        // Commits arrive in bursts, so one low sample only halves the allowance.
        allowanceByteCount = max(
            Int(min(wanted, Double(Self.allowanceByteCountMax))), allowanceByteCount / 2)
        (sampleStart, sampleByteCount) = (now, 0)
    }
}
