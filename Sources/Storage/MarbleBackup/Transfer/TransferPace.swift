import MarbleReplication

/// The progress of a backup.
package struct TransferProgress: Sendable {
    /// The table files to copy; 0 while the snapshot is being copied.
    package var fileCount = 0
    package var fileCountDone = 0
    /// The size of those files.
    package var byteCount: UInt64 = 0
    package var byteCountDone: UInt64 = 0
}

/// Tracks a transfer's progress and limits its rate.
struct TransferPace {
    /// The failures that are tolerated in addition to one per node.
    private static let extraMissCount = 2

    let byteRate: Int?
    private let show: @Sendable (TransferProgress) -> Void
    private var progress = TransferProgress()
    private var missCount = 0
    /// When the transfer last made progress.
    private(set) var lastTime = ContinuousClock.now
    private let start = ContinuousClock.now
    private var receivedByteCount = 0

    init(byteRate: Int?, show: @escaping @Sendable (TransferProgress) -> Void) {
        self.byteRate = byteRate
        self.show = show
    }

    /// Sets the table files that remain to be copied.
    mutating func expect(_ files: [RaftStateFile]) {
        progress = TransferProgress(
            fileCount: files.count, byteCount: files.reduce(0) { $0 &+ $1.byteCount })
        lastTime = .now
    }

    mutating func finishFile() {
        progress.fileCountDone += 1
        missCount = 0
    }

    /// Records that a node lacked a file or sent a corrupt one. False if that has happened too often since the last complete file.
    mutating func mayMiss(atNodes nodeCount: Int) -> Bool {
        missCount += 1
        return missCount <= nodeCount + Self.extraMissCount
    }

    /// Records received bytes, and waits if they exceed the rate limit.
    mutating func received(_ count: Int) async throws {
        lastTime = .now
        receivedByteCount += count
        progress.byteCountDone += UInt64(count)
        show(progress)
        guard let byteRate else { return }
        let due = start + .seconds(Double(receivedByteCount) / Double(byteRate))
        if due > .now { try await Task.sleep(until: due, clock: .continuous) }
        lastTime = .now
    }
}
