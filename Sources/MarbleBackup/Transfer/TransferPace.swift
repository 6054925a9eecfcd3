import MarbleReplication

/// How far a backup is.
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
    /// A crash may have torn the file that was being written, and the one that was coming.
    private static let tornCountMax = 2

    let byteRate: Int?
    private let show: @Sendable (TransferProgress) -> Void
    private var progress = TransferProgress()
    private var missCount = 0
    /// When bytes came last.
    private(set) var lastTime = ContinuousClock.now
    private let start = ContinuousClock.now
    private var receivedByteCount = 0

    init(byteRate: Int?, show: @escaping @Sendable (TransferProgress) -> Void) {
        self.byteRate = byteRate
        self.show = show
    }

    /// The files that are to come.
    mutating func expect(_ files: [RaftStateFile]) {
        progress = TransferProgress(
            fileCount: files.count, byteCount: files.reduce(0) { $0 + $1.byteCount })
    }

    mutating func finishFile() {
        progress.fileCountDone += 1
        missCount = 0
    }

    /// Notes that a node lacked something, or had it damaged. False if that was so too often since a file came last.
    mutating func mayMiss(atNodes nodeCount: Int) -> Bool {
        missCount += 1
        return missCount <= nodeCount + Self.tornCountMax
    }

    /// Notes what has come, and waits where that was too fast.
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
