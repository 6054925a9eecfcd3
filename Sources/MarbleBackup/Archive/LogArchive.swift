package import Foundation
import MarbleEnvironment
package import MarbleRaft

/// The entries of a cluster's log that are kept beside its backups, in segments. All calls block.
package struct LogArchive: Sendable {
    let directory: BackupDirectory
    private var store: any FileStore { directory.store }

    /// Where it lies, for messages.
    package var location: String { store.location }

    static let folderName = "log"
    /// A manifest has the second in which the backup's state was asked for. Writes of a moment later may be in it.
    private static let backupDuration = 2.0

    package init(_ directory: BackupDirectory) { self.directory = directory }

    /// The segments, in the order of their first entries.
    func segments() throws -> [LogSegment] {
        try store.files(in: Self.folderName).keys.compactMap(LogSegment.init(name:)).sorted {
            ($0.first, $0.last) < ($1.first, $1.last)
        }
    }

    /// The last entry that is here; nil if there is none.
    package func lastIndex() throws -> RaftIndex? { try segments().map(\.last).max() }

    /// That entry itself; nil if there is none, or its file is damaged.
    package func lastEntry() throws -> ArchivedEntry? {
        guard let segment = try segments().max(by: { $0.last < $1.last }) else { return nil }
        do { return try entries(of: segment).last } catch is BackupError { return nil }
    }

    /// Writes consecutive entries as a segment.
    package func append(_ entries: [ArchivedEntry]) throws {
        let (name, bytes) = try LogSegment.file(of: entries)
        let path = "\(Self.folderName)/\(name)"
        do throws(FileSystemError) {
            try store.write(bytes, to: path)
        } catch {
            guard error.code == .notFound else { throw error }
            // A backup that began just now has taken the unfinished file for one of a writer that was killed.
            try store.write(bytes, to: path)
        }
    }

    func entries(of segment: LogSegment) throws -> [ArchivedEntry] {
        let path = "\(Self.folderName)/\(segment.name)"
        return try segment.entries(in: store.readAll(path), path: store.location(of: path))
    }

    /// Removes the segments that no backup needs: all up to the entry of the oldest one.
    func removeUnused() throws {
        let oldest = try directory.backups().compactMap { try? $0.content.get() }.map(\.index).min()
        let unused = try segments().filter { $0.last <= oldest ?? .max }
        try store.remove(unused.map { "\(Self.folderName)/\($0.name)" })
    }

    // MARK: What can be restored

    /// Entries that no state can be made with, as some before them are missing.
    ///
    /// - Parameter runs: all that there are.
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

    /// Entries that are missing from the archive although later ones were archived.
    package struct Gap: Sendable, Equatable {
        package let entries: ClosedRange<RaftIndex>
        /// The backups whose log ends at the gap.
        package let backups: [String]
        /// Whether a later backup exists, from which point-in-time recovery works again.
        package let isClosed: Bool
    }

    /// The gaps that follow a backup, in log order. Backups from before archiving began have none.
    package func gaps() throws -> [Gap] {
        let segments = try segments()
        guard let first = segments.first?.first else { return [] }
        let runs = try runs(of: segments)
        var end = runs.map(\.start).filter { $0 < first }.max() ?? first
        var gaps: [Gap] = []
        for segment in segments {
            defer { end = max(end, segment.last) }
            guard segment.first > end, segment.first - end > 1 else { continue }
            let missing = end + 1...segment.first - 1
            let affected = runs.filter { (end..<missing.upperBound).contains($0.end) }
            if affected.isEmpty { continue }
            gaps.append(
                Gap(
                    entries: missing, backups: affected.map(\.backup.name),
                    isClosed: runs.contains { $0.start >= missing.upperBound }))
        }
        return gaps
    }

    /// Entries without a gap that follow a backup.
    package struct Run: Sendable {
        package let backup: StoredBackup
        /// The backup's entry.
        package let start: RaftIndex
        package let startTime: Date
        /// The last entry up to which the state can be restored, and when that was known to be committed.
        package fileprivate(set) var end: RaftIndex
        package fileprivate(set) var endTime: Date
        fileprivate(set) var segments: [LogSegment] = []
    }

    /// When nobody followed the log behind a backup, as the archive began later: which of the first entries were there at
    /// such a time isn't known. nil if the log was followed at once, or nothing was written before it was.
    package func timeBeforeFollowing(_ run: Run) throws -> ClosedRange<Date>? {
        guard let segment = run.segments.first else { return nil }
        let entries: [ArchivedEntry]
        do {
            entries = try self.entries(of: segment)
        } catch is BackupError {
            // Damage is for marble verify to tell.
            return nil
        }
        guard let next = entries.first(where: { $0.index > run.start }) else { return nil }
        let earliest = max(next.earliestTime, run.startTime)
        guard next.time.timeIntervalSince(earliest) > RestorePoint.lackMax else { return nil }
        return earliest...next.time
    }

    /// For each backup, the oldest first, what follows it.
    package func runs() throws -> [Run] { try runs(of: segments()) }

    private func runs(of segments: [LogSegment]) throws -> [Run] {
        try directory.backups().compactMap { backup in
            guard let manifest = try? backup.content.get() else { return nil }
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
