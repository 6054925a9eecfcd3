package import Foundation
import MarbleEnvironment
package import MarbleRaft

/// The archived log of a cluster, stored in segments in its backup location. All calls block.
package struct LogArchive: Sendable {
    let directory: BackupDirectory
    private var store: any FileStore { directory.store }

    /// The backup location, for messages.
    var location: String { store.location }

    static let folderName = "log"
    /// A manifest's time is rounded down to the second, and earlier releases took it before they pinned the snapshot.
    private static let backupDuration = 2.0

    package init(_ directory: BackupDirectory) { self.directory = directory }

    /// The segments, in the order of their first entries.
    func segments() throws -> [LogSegment] {
        try store.files(in: Self.folderName).keys.compactMap(LogSegment.init(name:)).sorted {
            ($0.first, $0.last) < ($1.first, $1.last)
        }
    }

    /// The last archived index; `nil` if the archive is empty.
    func lastIndex() throws -> RaftIndex? { try segments().map(\.last).max() }

    /// The last archived entry; `nil` if there is none, or if its segment is corrupt.
    func anchor() throws -> LogAnchor? {
        guard let segment = try segments().max(by: { $0.last < $1.last }) else { return nil }
        return try intactEntries(of: segment)?.last.map { LogAnchor($0) }
    }

    /// Whether the archive has another entry at a backup's index than the backup was taken at.
    func diverges(from manifest: BackupManifest, segments: [LogSegment]) throws -> Bool {
        let anchor = LogAnchor(manifest)
        return try segments.filter { ($0.first...$0.last).contains(anchor.index) }.contains {
            try intactEntries(of: $0)?.contains(where: anchor.conflicts) ?? false
        }
    }

    /// Writes consecutive entries as a segment.
    package func append(_ entries: [ArchivedEntry]) throws {
        let (name, bytes) = try LogSegment.file(of: entries)
        let path = "\(Self.folderName)/\(name)"
        do throws(FileSystemError) {
            try store.write(bytes, to: path)
        } catch {
            guard error.code == .notFound else { throw error }
            // A backup that has just started removes unfinished files, including this one.
            try store.write(bytes, to: path)
        }
        guard let first = entries.first, let last = entries.last else { return }
        // The entries are safe even if this fails, as when two archivers collide. The next segment updates the range.
        try? record(ArchivedRange(first: first.index, last: last.index))
    }

    private func record(_ segment: ArchivedRange) throws {
        try (recordedRange()?.followed(by: segment) ?? segment).write(to: store)
    }

    /// `nil` if no range is recorded, or if its file is unusable, which only `marble verify` reports.
    private func recordedRange() throws -> ArchivedRange? {
        do {
            return try ArchivedRange.read(from: store)
        } catch is BackupError {
            return nil
        }
    }

    func entries(of segment: LogSegment) throws -> [ArchivedEntry] {
        let path = "\(Self.folderName)/\(segment.name)"
        return try segment.entries(in: store.readAll(path), path: store.location(of: path))
    }

    /// `nil` for a segment that is corrupt or was just removed. Only `marble verify` and a restore that needs it fail for that.
    private func intactEntries(of segment: LogSegment) throws -> [ArchivedEntry]? {
        do {
            return try entries(of: segment)
        } catch is BackupError {
            return nil
        } catch let error as FileSystemError where [.io, .notFound].contains(error.code) {
            return nil
        }
    }

    /// Removes the segments that precede all backups, including backups whose manifest is unreadable.
    func removeUnused() throws {
        let oldest = try directory.completeNames().map(\.index).min()
        let unused = try segments().filter { $0.last <= oldest ?? .max }
        try store.remove(unused.map { "\(Self.folderName)/\($0.name)" })
    }

    // MARK: What can be restored

    /// Entries that cannot be replayed, because earlier ones are missing.
    ///
    /// - Parameter runs: the result of `runs()`.
    package func uselessEntries(besides runs: [Run]) throws -> [ClosedRange<RaftIndex>] {
        let used = Set(runs.flatMap(\.segments).map(\.name))
        var useless: [ClosedRange<RaftIndex>] = []
        for segment in try segments() where !used.contains(segment.name) {
            guard runs.allSatisfy({ !($0.start...$0.end).contains(segment.last) }) else { continue }
            if let last = useless.last, segment.first <= last.upperBound + 1 {
                useless[useless.count - 1] =
                    last.lowerBound...max(last.upperBound, segment.last)
            } else {
                useless.append(segment.first...segment.last)
            }
        }
        return useless
    }

    /// Entries that are missing from the archive although they, or later ones, were archived.
    package struct Gap: Sendable, Equatable {
        package let entries: ClosedRange<RaftIndex>
        /// The backups whose log ends at the gap.
        package let backups: [String]
        /// Whether a later backup exists, from which point-in-time recovery works again.
        package let isClosed: Bool
    }

    /// The gaps that follow a backup, in log order. Backups from before archiving began have none.
    package func gaps() throws -> [Gap] {
        // The range is read first, so that a segment which is written meanwhile doesn't seem lost.
        let recorded = try recordedRange()
        let segments = try segments()
        var ranges: [ClosedRange<RaftIndex>] = segments.map { $0.first...$0.last }
        var beginning: RaftIndex? = segments.first?.first
        if let recorded {
            // Lost segments at the end leave a gap before the entry that is to be archived next.
            let next: RaftIndex = recorded.last + 1
            ranges.append(next...next)
            beginning = min(beginning ?? recorded.first, recorded.first)
        }
        guard let first = beginning else { return [] }
        let runs = try runs(of: segments)
        var end = runs.map(\.start).filter { $0 < first }.max() ?? first
        var gaps: [Gap] = []
        for range in ranges {
            defer { end = max(end, range.upperBound) }
            guard range.lowerBound > end, range.lowerBound - end > 1 else { continue }
            let missing = end + 1...range.lowerBound - 1
            let affected = runs.filter { (end..<missing.upperBound).contains($0.end) }
            if affected.isEmpty { continue }
            gaps.append(
                Gap(
                    entries: missing, backups: affected.map(\.backup.name),
                    isClosed: runs.contains { $0.start >= missing.upperBound }))
        }
        return gaps
    }

    /// The consecutive entries that follow a backup.
    package struct Run: Sendable {
        package let backup: StoredBackup
        /// The backup's log index.
        package let start: RaftIndex
        package let startTime: Date
        /// The last entry up to which the state can be restored, and when that was known to be committed.
        package fileprivate(set) var end: RaftIndex
        package fileprivate(set) var endTime: Date
        fileprivate(set) var segments: [LogSegment] = []
    }

    /// The time between a backup and the start of the archiver, in which the commit times of entries are unknown. `nil` if the
    /// archiver was already running.
    package func timeBeforeFollowing(_ run: Run) throws -> ClosedRange<Date>? {
        guard let segment = run.segments.first else { return nil }
        guard let next = try intactEntries(of: segment)?.first(where: { $0.index > run.start })
        else { return nil }
        let earliest = max(next.earliestTime, run.startTime)
        guard next.time.timeIntervalSince(earliest) > RestorePoint.lackMax else { return nil }
        return earliest...next.time
    }

    /// The run of each readable backup, oldest first.
    package func runs() throws -> [Run] { try runs(of: segments()) }

    private func runs(of segments: [LogSegment]) throws -> [Run] {
        try directory.backups().compactMap { backup in
            guard let manifest = backup.manifest else { return nil }
            let startTime = manifest.time + Self.backupDuration
            var run = Run(
                backup: backup, start: manifest.index, startTime: startTime, end: manifest.index,
                endTime: startTime)
            for segment in segments where segment.last > run.end {
                guard segment.first <= run.end + 1 else { break }
                run.end = segment.last
                run.endTime = max(run.endTime, segment.time)
                run.segments.append(segment)
            }
            return run
        }
    }
}
