package import Foundation
package import MarbleRaft

/// The target of a point-in-time recovery: a backup, and the log entries to replay on it.
package struct RestorePoint: Sendable {
    package enum Target: Sendable {
        case time(Date)
        case index(RaftIndex)
    }

    package let backup: StoredBackup
    /// The last entry to replay.
    package let index: RaftIndex
    let segments: [LogSegment]

    /// - Parameter base: the backup to start from; `nil` for the newest one before the target.
    /// - Throws: `notFound`, with a state that can be restored instead.
    package init(_ target: Target, from base: StoredBackup? = nil, in archive: LogArchive) throws {
        _ = try base?.content.get()
        let location = archive.location
        let run = try archive.runs().last { run in
            if let base, base.name != run.backup.name { return false }
            switch target {
            case .time(let time): return run.startTime <= time
            case .index(let index): return run.start <= index
            }
        }
        guard let run else {
            let problem =
                base.map { "the backup \($0.name) is later than the target" }
                ?? "\(location) has no backup from before the target"
            throw BackupError(
                .notFound, "\(problem); marble backup \(location) --list shows what can be restored"
            )
        }
        let isCovered =
            switch target {
            case .time(let time): time <= run.endTime
            case .index(let index): index <= run.end
            }
        guard isCovered else {
            throw BackupError(
                .notFound,
                "the archived log after the backup \(run.backup.name) ends before the target, at entry \(run.end) (\(run.endTime.formatted(.iso8601))); restore that state with --at-index \(run.end)"
            )
        }
        backup = run.backup
        switch target {
        case .index(let index):
            self.index = index
        case .time(let time):
            self.index = try Self.lastIndex(by: time, of: run, in: archive)
        }
        let (start, end) = (run.start, index)
        segments = run.segments.filter { $0.last > start && $0.first <= end }
    }

    /// A restore to a time may omit the writes of at most this many seconds before it (`docs/operations/restore.md`).
    static let lackMax: TimeInterval = 2

    /// The last entry that was committed by a time. Throws if that is not known precisely enough.
    private static func lastIndex(
        by time: Date, of run: LogArchive.Run, in archive: LogArchive
    ) throws -> RaftIndex {
        var (last, lastTime) = (run.start, run.startTime)
        for segment in run.segments {
            if segment.time <= time {
                (last, lastTime) = (segment.last, segment.time)
                continue
            }
            let entries = try archive.entries(of: segment)
            if let found = entries.last(where: { $0.time <= time }), found.index > last {
                (last, lastTime) = (found.index, found.time)
            }
            guard let next = entries.first(where: { $0.index > last }) else { continue }
            let earliest = max(next.earliestTime, lastTime)
            guard time.timeIntervalSince(earliest) <= lackMax else {
                let end = entries.last { $0.time == next.time }?.index ?? next.index
                throw BackupError(
                    .notFound,
                    "the log was not being archived from \(earliest.formatted(.iso8601)) to \(next.time.formatted(.iso8601)), so the commit times of the entries \(next.index) to \(end) are unknown; specify --at-index, from \(last) (none of them) to \(end) (all)"
                )
            }
            break
        }
        return last
    }
}
