package import MarbleEnvironment
internal import MarbleLog

/// A preallocated file that holds back the disk space which a node needs to free more.
///
/// A dropped table's files are removed only after the next snapshot, and that snapshot must first store all rows that are
/// still in memory. The reserve grows with those rows. It doesn't shrink, so a steady workload causes no further I/O.
///
/// It belongs to the thread that runs the log's jobs.
package struct DiskReserve: Sendable {
    private let fileSystem: any FileSystem
    private let path: String
    private let segmentByteCount: Int
    /// The bytes that a snapshot would have to write now.
    private let unstoredByteCount: @Sendable () -> Int
    /// The file's size; `nil` until it has been opened.
    private var byteCount: Int?
    /// The growth in progress, which `byteCount` already includes.
    private var allocation: Preallocation?
    var startAllocation: Preallocation.Starter = AllocationThread.start
    private var appendedByteCount = 0
    private var isReleased = false
    /// Whether the reserve is smaller than required, so that the node must refuse writes.
    package private(set) var isShort = false

    private static let fileName = "reserve"
    private static let stepByteCount = 16 << 20
    private static let marginByteCount = 8 << 20

    package init(
        fileSystem: any FileSystem, dataDirectory: String, segmentByteCount: Int = 64 << 20,
        unstoredByteCount: @escaping @Sendable () -> Int
    ) {
        self.fileSystem = fileSystem
        path = FilePaths.join(dataDirectory, Self.fileName)
        self.segmentByteCount = segmentByteCount
        self.unstoredByteCount = unstoredByteCount
    }

    /// Grows the file if necessary.
    ///
    /// - Parameter newByteCount: the payload bytes appended to the log since the last call, which may not be applied yet.
    package mutating func update(afterAppending newByteCount: Int) {
        appendedByteCount = min(appendedByteCount + newByteCount, segmentByteCount)
        // A log that lacks its next segment takes that space first. It can't lack it before much was appended.
        let needed =
            unstoredByteCount() + newByteCount + min(2 * appendedByteCount, segmentByteCount)
            + Self.marginByteCount
        let target = (needed + Self.stepByteCount - 1) / Self.stepByteCount * Self.stepByteCount
        if isReleased {
            // With this much space, the snapshot doesn't depend on the reserve.
            let free = (try? fileSystem.freeByteCount(at: FilePaths.parent(of: path))) ?? 0
            isReleased = free < 2 * UInt64(target)
        }
        if allocation?.hasEnded == true, allocation.take()?.finish() == false { byteCount = nil }
        guard allocation == nil else { return }
        isShort =
            isReleased || byteCount ?? 0 < needed && !beginGrowth(to: target) && !grow(to: target)
    }

    /// Gives the space to the file system, or lets the next `update` take it back.
    package mutating func setReleased(_ isReleased: Bool) {
        self.isReleased = isReleased
        guard isReleased else { return }
        allocation.take()?.finish()
        // If this fails, the snapshot fails for lack of space, and reports that.
        try? fileSystem.open(path, .create).truncate(byteCount: 0)
        byteCount = nil
    }

    /// Grows the file in the background, unless a failure is likely or the file hasn't been examined.
    private mutating func beginGrowth(to target: Int) -> Bool {
        guard !isShort, let size = byteCount, let file = try? fileSystem.open(path, .create),
            let begun = Preallocation(
                of: file, growth: size..<target, in: FilePaths.parent(of: path), of: fileSystem)
        else { return false }
        (allocation, byteCount) = (begun, target)
        startAllocation(begun)
        return true
    }

    /// Returns false if the disk is too full. Other errors don't stop writes, because the log reports a failing disk itself.
    private mutating func grow(to target: Int) -> Bool {
        do throws(FileSystemError) {
            let file = try fileSystem.open(path, .create)
            defer { file.close() }
            var size = Int(try file.byteCount())
            defer { byteCount = size }
            // A sparse copy of the data directory has the file without its blocks.
            if byteCount == nil { try file.preallocate(byteCount: UInt64(size)) }
            while size < target {
                do throws(FileSystemError) {
                    try file.preallocate(byteCount: UInt64(size + Self.stepByteCount))
                } catch {
                    try? file.truncate(byteCount: UInt64(size))
                    throw error
                }
                size += Self.stepByteCount
            }
            return true
        } catch {
            return error.code != .noSpace
        }
    }
}
