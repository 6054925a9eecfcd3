internal import MarbleRaft
internal import NIOCore

/// Reads what wasn't checked when the log was opened, a little at a time. So damage is found soon after a start, while
/// the other members have what this one has lost.
struct LogCheck: Sendable {
    let groupID: RaftGroupID
    /// Weak, as a node may stop before the next read.
    weak let writer: LogWriter?
    let eventLoop: any EventLoop
    /// The last entry that may not have been checked.
    let through: RaftIndex
    /// Is told of damage.
    weak let client: (any LogWriterClient)?

    /// Until then a node has better things to do.
    static let delay = TimeAmount.seconds(10)
    /// Between two reads: about 100 MiB/s, and most of the log's time is left to writes.
    private static let pause = TimeAmount.milliseconds(10)
    private static let byteCountMax = 1 << 20

    /// Checks the entries from `first` on.
    func run(from first: RaftIndex = 1, after delay: TimeAmount = Self.delay) {
        guard first <= through else { return }
        eventLoop.scheduleTask(in: delay) {
            writer?.submit(.call { store in check(from: first, in: store) })
        }
    }

    /// Looks again and again whether the log's files are still there, until the node stops.
    ///
    /// - Parameter checkOthers: called each time, on the log's thread.
    func watchFiles(_ checkOthers: @escaping @Sendable () -> Void) {
        eventLoop.scheduleTask(in: Self.delay) {
            writer?.submit(
                .call { store in
                    do throws(RaftError) {
                        try (store as? DurableRaftLog)?.checkFiles()
                        checkOthers()
                        watchFiles(checkOthers)
                    } catch {
                        if DurableRaftLog.isDamage(error) { client?.logFailed(error) }
                    }
                })
        }
    }

    private func check(from first: RaftIndex, in store: any RaftLogStore) {
        do throws(RaftError) {
            let log = try store.recovery(group: groupID)
            let (start, end) = (max(first, log.baseIndex + 1), min(through, log.lastIndex))
            guard start <= end else { return }
            let entries = try store.entries(
                group: groupID, from: start, through: end, byteCountMax: Self.byteCountMax)
            run(from: start + RaftIndex(max(entries.count, 1)), after: Self.pause)
        } catch {
            // Whatever else is wrong, those who need the entries find out.
            if DurableRaftLog.isDamage(error) { client?.logFailed(error) }
        }
    }
}
