internal import Foundation
internal import Logging
internal import MarbleArrow
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleReplication
internal import MarbleSQLProcess
internal import Synchronization

/// Backs buffers with unnamed files, whose pages the kernel can evict. A file is freed with its last buffer.
final class OverflowFiles: BufferOverflow {
    private struct State {
        /// The file that small buffers share, and how much of it they have used.
        weak var shared: FileMapping?
        var usedByteCount: Int = 0
    }

    /// Buffers of up to a quarter of this size share a file, because a process can have only about 65,000 mappings.
    private static let sharedByteCount: Int = 4 << 20
    /// So much disk space is left for the file system itself. The log and the snapshot have preallocated theirs.
    private static let freeByteCountMin: UInt64 = 16 << 20
    /// The node leaves so much of the system's reserve to the threads that can't wait.
    private static let reserveQuarters: Int = 2
    private static let retrySeconds: Double = 0.2
    private static let waitingCount: Atomic<Int> = Atomic(0)
    private static let waitReason: String =
        "rows fit neither in memory nor in a temporary file, so their write waits; add disk space or delete other programs' files, and it resumes"

    /// Why a thread of this process waits for a buffer; nil if none does.
    static var failure: String? { waitingCount.load(ordering: .relaxed) > 0 ? waitReason : nil }

    private let memory: SystemMemory = SystemMemory(
        limitPaths: ProcessMemory.limitPaths(
            controlGroups: ProcessMemory.text("/proc/self/cgroup") ?? "")
    ) { ProcessMemory.text($0) }
    private let directory: String
    private let logger: Logger
    private let state: Mutex<State> = Mutex(State())
    private let warnings: WarningLimiter<Logger.Level> = WarningLimiter()

    init(directory: String, logger: Logger) { (self.directory, self.logger) = (directory, logger) }

    /// If the heap has no room either, a thread that may block waits for one or the other, because the kernel would kill the node.
    func allocate(byteCount: Int, heapGrowth: Int) -> (
        base: UnsafeMutableRawPointer, owner: AnyObject
    )? {
        if let mapped = map(byteCount: byteCount) { return mapped }
        guard NamedThread.isCurrent, !heapHasRoom(for: heapGrowth) else { return nil }
        Self.waitingCount.add(1, ordering: .relaxed)
        defer { Self.waitingCount.subtract(1, ordering: .relaxed) }
        repeat {
            if warnings.admit(.critical, at: .now) {
                logger.critical("\(Self.waitReason)", metadata: ["bytes": "\(byteCount)"])
            }
            Thread.sleep(forTimeInterval: Self.retrySeconds)
            if let mapped = map(byteCount: byteCount) { return mapped }
        } while !heapHasRoom(for: heapGrowth)
        return nil
    }

    /// The memory of the SQL processes counts as free, because they exit as the node takes it.
    private func heapHasRoom(for byteCount: Int) -> Bool {
        guard let spare = memory.spareByteCount(aboveQuarters: Self.reserveQuarters),
            spare < byteCount
        else { return true }
        let threads = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/task"))
        return spare + memory.yieldedByteCount(byChildrenOf: threads ?? []) >= byteCount
    }

    private func map(byteCount: Int) -> (base: UnsafeMutableRawPointer, owner: AnyObject)? {
        let place = state.withLock { state -> (file: FileMapping, offset: Int)? in
            guard byteCount <= Self.sharedByteCount / 4 else {
                return create(byteCount: byteCount).map { ($0, 0) }
            }
            var file = state.shared
            if file == nil || state.usedByteCount + byteCount > Self.sharedByteCount {
                file = create(byteCount: Self.sharedByteCount)
                (state.shared, state.usedByteCount) = (file, 0)
            }
            let offset = state.usedByteCount
            state.usedByteCount += (byteCount + 63) / 64 * 64
            return file.map { ($0, offset) }
        }
        guard let place, let base = place.file.bytes.baseAddress else { return nil }
        return (UnsafeMutableRawPointer(mutating: base + place.offset), place.file)
    }

    private func create(byteCount: Int) -> FileMapping? {
        var reason = "the disk is nearly full"
        do throws(FileSystemError) {
            let files = PosixFileSystem()
            if try files.freeByteCount(at: directory) >= UInt64(byteCount) + Self.freeByteCountMin {
                let file = try files.mapUnnamedFile(
                    createdAt: FilePaths.join(directory, "overflow"), byteCount: UInt64(byteCount))
                if warnings.admit(.warning, at: .now) {
                    logger.warning(
                        "rows exceed the memory budget, and overflow to temporary files; change fewer wide rows at a time, or raise memory_budget_bytes"
                    )
                }
                return file
            }
        } catch {
            reason = error.message
        }
        if warnings.admit(.error, at: .now) {
            logger.error(
                "rows exceed the memory budget, and no temporary file can be created for them; free disk space, or the node may stall",
                metadata: ["reason": "\(reason)"])
        }
        return nil
    }
}
