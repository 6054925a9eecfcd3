internal import Logging
internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Runs a node's `StallDetector` on the root's event loop, and publishes what it finds.
struct StallCheck: Sendable {
    /// Weak, as the node may stop before the next sample.
    weak var root: RaftGroup?
    let watch: DiskWatch?

    func run(_ detector: StallDetector) {
        root?.eventLoop.scheduleTask(in: TimeAmount(detector.interval)) { step(detector) }
    }

    private func step(_ previous: StallDetector) {
        guard let root, !root.isStopped, let driver = root.driver else { return }
        var detector: StallDetector = previous
        detector.step(
            driver, isFileWaiting: watch?.isWaiting() ?? false,
            hasWriteFailed: watch?.takeFailedWrite() ?? false, now: RaftGroup.now())
        root.published.withLockedValue {
            ($0.stall, $0.diskWait) = (detector.stall, detector.diskWait)
        }
        if detector.isHung { root.log.failReads(RaftDriver.diskHung) }
        run(detector)
        // The log reports a full disk itself.
        guard detector.stall?.cause != previous.stall?.cause,
            (detector.stall ?? previous.stall)?.cause != .fullDisk
        else { return }
        if let cause = detector.stall?.cause {
            root.logger.warning("this node is stalled", metadata: ["reason": "\(cause.summary)"])
        } else {
            root.logger.notice("this node makes progress again")
        }
    }
}
