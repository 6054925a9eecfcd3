internal import MarbleEnvironment

/// The open files of a log: the current segment, the spare that becomes the next one, and closed
/// segments that were read lately.
struct SegmentFiles {
    private let fileSystem: any FileSystem
    private let directory: String
    private let segmentByteCount: Int
    private let filler: SegmentFiller?
    private let reclaimer: SegmentReclaimer?
    private let startAllocation: Preallocation.Starter?
    private var current: (any File)?
    private var spare: (any File)?
    /// Is set until the spare's space is known to be reserved.
    private var spareAllocation: Preallocation?
    /// Why there is no spare.
    private(set) var spareFailure: LogError?
    private var closed: [(number: UInt64, file: any File)] = []
    /// What the directory says of the log's end.
    var end: LogEnd?
    /// The current segment has left the page cache up to this offset.
    private var evictedByteCount: Int = 0

    /// The end of the log stays in the page cache for the readers that follow it, such as an archiver.
    private static let cachedByteCount: Int = 4 << 20
    private static let evictionByteCount: Int = 2 << 20
    /// Closed segments that are kept open for reading.
    private static let closedCountMax = 32

    init(
        fileSystem: any FileSystem, configuration: LogConfiguration, filler: SegmentFiller?,
        reclaimer: SegmentReclaimer?, startAllocation: Preallocation.Starter?
    ) {
        self.fileSystem = fileSystem
        self.filler = filler
        self.startAllocation = startAllocation
        self.reclaimer = reclaimer
        directory = configuration.directory
        segmentByteCount = configuration.segmentByteCount
    }

    func path(_ number: UInt64) -> String {
        FilePaths.join(directory, LogFormat.segmentName(number))
    }

    private var sparePath: String { FilePaths.join(directory, LogFormat.spareName) }

    var hasSpare: Bool { spare != nil }
    var spareByteCount: Int { spare == nil ? 0 : segmentByteCount }

    /// Makes the next segment's file under a name that recovery ignores, with its space reserved.
    mutating func makeSpare(inBackground: Bool = false) throws(LogError) {
        guard spare == nil else { return }
        do throws(FileSystemError) {
            let file = try open(sparePath, .create)
            do throws(FileSystemError) {
                try file.truncate(byteCount: 0)
                if inBackground, let startAllocation,
                    let allocation = Preallocation(
                        of: file, growth: 0..<segmentByteCount, in: directory, of: fileSystem)
                {
                    (spare, spareAllocation) = (file, allocation)
                    return startAllocation(allocation)
                }
                try file.preallocate(byteCount: UInt64(segmentByteCount))
            } catch {
                file.close()
                // Releases the space that was reserved. Should even that fail, the next attempt begins by
                // truncating the file.
                try? fileSystem.remove(sparePath)
                throw error
            }
            spare = file
            spareFailure = nil
            filler?.setSpare(sparePath, byteCount: segmentByteCount)
        } catch {
            if reclaimer?.reclaimAll() == true { return try makeSpare() }
            let failure = Self.failure(error)
            spareFailure = failure
            throw failure
        }
    }

    /// Replaces a spare that has become a segment, or whose space could not be reserved.
    mutating func maintainSpare() {
        if spareAllocation?.hasEnded == true { finishAllocation() }
        // The free space doesn't predict every failure, such as that of a quota.
        if !hasSpare { try? makeSpare(inBackground: spareFailure == nil) }
    }

    private mutating func finishAllocation() {
        guard let allocation = spareAllocation.take() else { return }
        if allocation.finish() {
            filler?.setSpare(sparePath, byteCount: segmentByteCount)
        } else {
            spare.take()?.close()
            try? makeSpare()
        }
    }

    /// Whether there is a spare to follow a segment. Makes it again if only the spare was removed, since it must be renamed.
    mutating func checkSpare(after number: UInt64) -> Bool {
        finishAllocation()
        if hasSpare, (try? fileSystem.exists(sparePath)) == false,
            (try? fileSystem.exists(path(number))) == true
        {
            spare?.close()
            spare = nil
            try? makeSpare()
        }
        return hasSpare
    }

    /// The file that the next write goes to. From now on, the filler writes nothing before `end` in it.
    func writable(through end: Int, isOpeningSegment: Bool) -> any File {
        guard let file = isOpeningSegment ? spare : current else {
            preconditionFailure("a log without a current segment")
        }
        filler?.claim(through: end, isOpeningSegment: isOpeningSegment)
        return file
    }

    /// The current segment is durable up to an offset. The log is rarely read, so its older pages leave the cache: the next writes
    /// then reuse that memory, instead of displacing table files or touching pages that a hypervisor must supply first.
    mutating func synced(through offset: Int) {
        let end: Int =
            (offset - Self.cachedByteCount) / Self.evictionByteCount * Self.evictionByteCount
        guard end > evictedByteCount else { return }
        current?.evictFromCache(UInt64(evictedByteCount)..<UInt64(end))
        evictedByteCount = end
    }

    /// Reserves more space for the file that the next write goes to.
    func lengthen(to byteCount: Int, isOpeningSegment: Bool) throws(LogError) {
        do {
            try (isOpeningSegment ? spare : current)?.preallocate(byteCount: UInt64(byteCount))
        } catch {
            throw LogError(error)
        }
    }

    /// Lets the filler write zeros behind the end of a segment that was recovered.
    func fillAhead(of segment: Segment) {
        filler?.setCurrent(
            path(segment.number), byteCount: segment.fileByteCount, claimed: segment.byteCount)
    }

    /// Gives the spare, whose first batches are durable, its name as a segment.
    mutating func adoptSpare(as number: UInt64) throws(LogError) {
        do {
            try fileSystem.rename(sparePath, to: path(number))
            // Both are closed before anything is opened: this must work even when no further file may be
            // opened.
            spare?.close()
            spare = nil
            current?.evictFromCache(0..<LogFormat.segmentByteCountLimit)
            current?.close()
            (current, evictedByteCount) = (nil, 0)
            try fileSystem.syncDirectory(directory)
            // Opened again, so that errors name the file by the name that it has now.
            current = try open(path(number), .readWrite)
        } catch {
            throw LogError(error)
        }
    }

    /// Changes durably what the directory says of the log's end.
    mutating func note(_ new: LogEnd?) throws(LogError) {
        let (old, path) = (end.map(path(of:)), new.map(path(of:)))
        do throws(FileSystemError) {
            if let old, try fileSystem.exists(old) {
                if let path {
                    if path != old { try fileSystem.rename(old, to: path) }
                } else {
                    try fileSystem.remove(old)
                }
            } else {
                guard let path else { return }
                try open(path, .create).close()
            }
            end = new
            try fileSystem.syncDirectory(directory)
        } catch {
            throw Self.failure(error)
        }
    }

    private func path(of end: LogEnd) -> String { FilePaths.join(directory, end.name) }

    /// Too many open files are treated like a full disk: the log can't go on, and loses nothing by waiting.
    private static func failure(_ error: FileSystemError) -> LogError {
        error.code == .tooManyOpenFiles
            ? LogError(.noSpace, "log: \(error.message)", cause: error) : LogError(error)
    }

    mutating func openCurrent(_ number: UInt64) throws(LogError) -> any File {
        do {
            let file = try open(path(number), .readWrite)
            current = file
            return file
        } catch {
            throw LogError(error)
        }
    }

    mutating func readable(_ number: UInt64, isCurrent: Bool) throws(LogError) -> any File {
        if isCurrent, let current { return current }
        if let open = closed.first(where: { $0.number == number }) { return open.file }
        do {
            let file = try open(path(number), .readOnly)
            if closed.count == Self.closedCountMax { closed.removeFirst().file.close() }
            closed.append((number, file))
            return file
        } catch {
            if error.code == .notFound {
                throw .damaged(path(number), at: 0, "the file is missing")
            }
            throw LogError(error)
        }
    }

    /// Opens a file. If the process has too many files open, closes those that are kept for reading, and
    /// tries again.
    private mutating func open(
        _ path: String, _ mode: FileOpenMode
    ) throws(FileSystemError) -> any File {
        do throws(FileSystemError) {
            return try fileSystem.open(path, mode)
        } catch {
            guard error.code == .tooManyOpenFiles, !closed.isEmpty else { throw error }
            for open in closed { open.file.close() }
            closed = []
            return try fileSystem.open(path, mode)
        }
    }

    /// Removes a segment durably before the next one may be removed, so that no crash leaves a gap.
    mutating func remove(_ number: UInt64) throws(LogError) {
        if let position = closed.firstIndex(where: { $0.number == number }) {
            closed.remove(at: position).file.close()
        }
        // On a full disk, the space is needed now.
        let file: (any File)? =
            reclaimer != nil && hasSpare ? try? fileSystem.open(path(number), .readWrite) : nil
        do throws(FileSystemError) {
            do throws(FileSystemError) { try fileSystem.remove(path(number)) } catch {
                // The disk has lost a segment that nothing needs any more.
                guard error.code == .notFound else { throw error }
            }
            do throws(FileSystemError) { try fileSystem.syncDirectory(directory) } catch {
                // The file may have taken the last descriptor.
                guard error.code == .tooManyOpenFiles, let file else { throw error }
                file.close()
                return try fileSystem.syncDirectory(directory)
            }
        } catch {
            throw LogError(error)
        }
        if let file { reclaimer?.add(file) }
    }

    mutating func closeAll() {
        spareAllocation.take()?.finish()
        filler?.stop()
        _ = reclaimer?.reclaimAll()
        current?.close()
        spare?.close()
        for open in closed { open.file.close() }
        current = nil
        spare = nil
        closed = []
    }
}
