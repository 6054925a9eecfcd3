package import Foundation
import MarbleEnvironment
package import MarbleRaft

/// A state between backups: a backup, and the entries that follow it up to one.
package struct RestorePoint: Sendable {
    /// What an operator asks for.
    package enum Wish: Sendable {
        case time(Date)
        case index(RaftIndex)
    }

    package let backup: StoredBackup
    /// The last entry whose effect is in the state.
    package let index: RaftIndex
    let segments: [LogSegment]

    /// Finds the newest backup from which the state can be made.
    ///
    /// - Throws: `notFound` with what can be restored instead.
    package init(_ wish: Wish, in archive: LogArchive) throws {
        let runs = try archive.runs()
        let location = archive.directory.store.location
        let run = runs.last { run in
            switch wish {
            case .time(let time): run.startTime <= time
            case .index(let index): run.start <= index
            }
        }
        guard let run else {
            throw BackupError(
                .notFound,
                "\(location) has no backup of then or before; marble backup \(location) --list shows what can be restored"
            )
        }
        let isCovered =
            switch wish {
            case .time(let time): time <= run.endTime
            case .index(let index): index <= run.end
            }
        guard isCovered else {
            throw BackupError(
                .notFound,
                "\(location) has the log behind the backup \(run.backup.name) up to entry \(run.end) only, of \(run.endTime.formatted(.iso8601)); for that state give --at-index \(run.end)"
            )
        }
        backup = run.backup
        switch wish {
        case .index(let index):
            self.index = index
        case .time(let time):
            self.index = try Self.lastIndex(by: time, of: run, in: archive)
        }
        let (start, end) = (run.start, index)
        segments = run.segments.filter { $0.last > start && $0.first <= end }
    }

    /// So much of what was written before a time may be missing in its state (`docs/operations/backup.md`), and some patience.
    static let lackMax: TimeInterval = 2

    /// The last entry that was committed by a time. Throws where that isn't known well enough.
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
                    "nobody followed the log from \(earliest.formatted(.iso8601)) to \(next.time.formatted(.iso8601)), so it isn't known which of the entries \(next.index) to \(end) were there at that time; give --at-index, from \(last) (none of them) to \(end) (all)"
                )
            }
            break
        }
        return last
    }
}
