/// How long writers wait when rows come faster than they are written to files: little at first, and longer the more
/// rows wait in memory, until both are as fast.
struct WritePace {
    /// So many bytes may wait before writers do.
    var startByteCount: Int { endByteCount / 2 }
    /// With so many, writers are held to half of the speed of the disk; to its full speed under the smallest budget.
    var endByteCount: Int {
        min(
            limitByteCount, Self.endByteCountMax,
            max(replayByteCountMax / 2, 2 * Self.rampByteCountMin))
    }
    /// For all memtables, sealed or not.
    var limitByteCount: Int
    /// The size of the memtables that aren't sealed.
    var unsealedByteCount: Int = 0
    /// A snapshot waits for the whole backlog, while as much is applied again. A restart can thus replay twice the backlog.
    var replayByteCountMax: Int = .max
    /// A start after a crash applies again whatever has waited; that should take seconds, however much memory there is.
    private static let endByteCountMax = 1 << 30
    /// Two memtables. Over a shorter range, each seal would cause long pauses, also for the small writes behind the large ones.
    private static let rampByteCountMin: Int = 128 << 20
    /// How fast files were written lately, in bytes a second.
    private var speed = 100e6

    /// Of one pause, so that a node never stops applying its log.
    private static let pauseMax = Duration.seconds(1)

    init(limitByteCount: Int) {
        self.limitByteCount = limitByteCount
    }

    /// So many bytes of rows were written to files in some time.
    mutating func wrote(_ byteCount: Int, in time: Duration) {
        guard byteCount >= 1 << 20, time > .zero else { return }
        speed += (Double(byteCount) / (time / .seconds(1)) - speed) / 4
    }

    /// How many bytes count as waiting: the sealed rows, and the unsealed ones for which the limit has no separate room.
    func waitingByteCount(sealedByteCount: Int) -> Int {
        // Without a flush, waiting would free nothing.
        guard sealedByteCount > 0 else { return 0 }
        return sealedByteCount + max(unsealedByteCount - (limitByteCount - endByteCount), 0)
    }

    /// How long to wait before applying so many bytes, while others wait for their files.
    func pause(beforeApplying byteCount: Int, waitingByteCount: Int) -> Duration {
        guard waitingByteCount > startByteCount else { return .zero }
        let excess = Double(waitingByteCount - startByteCount)
        let pressure = excess / Double(max(endByteCount - startByteCount, Self.rampByteCountMin))
        return min(.seconds(2 * pressure * Double(byteCount) / speed), Self.pauseMax)
    }
}
