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
    /// A node that is asked to stop has so much time to transfer its leadership before a waiting thread ends the process.
    private static let stopPatience: Duration = .seconds(3)
    private static let stopDeadline: Mutex<ContinuousClock.Instant?> = Mutex(nil)
    private static let waitingCount: Atomic<Int> = Atomic(0)
    private static let waitReason: String =
        "rows fit neither in memory nor in a temporary file, so their write waits; add disk space or delete other programs' files, and it resumes"

    /// Why a thread of this process waits for a buffer; nil if none does.
    static var failure: String? { waitingCount.load(ordering: .relaxed) > 0 ? waitReason : nil }

    /// Notes that the process is to end. A thread that waits for a buffer cannot fail, so it then ends the process itself.
    static func prepareToStop() {
        stopDeadline.withLock { $0 = $0 ?? ContinuousClock.now + stopPatience }
    }

    private let memory: SystemMemory = SystemMemory(
        limitPaths: ProcessMemory.limitPaths(
            controlGroups: ProcessMemory.text("/proc/self/cgroup") ?? "")
    ) { ProcessMemory.text($0) }
    private let directory: String
    private let logger: Logger
    private let checksums: OverflowChecksums
    private let state: Mutex<State> = Mutex(State())
    private let warnings: WarningLimiter<Logger.Level> = WarningLimiter()

    /// - Parameter restart: replaces the process with a new run of the node, and returns only if it cannot.
    init(directory: String, logger: Logger, restart: @escaping @Sendable () -> Void) {
        (self.directory, self.logger) = (directory, logger)
        checksums = OverflowChecksums {
            logger.critical(
                "the disk has damaged rows in a temporary file, so the node restarts and applies its log again; replace the disk, and check the results and writes of this node's latest large requests"
            )
            if OverflowFiles.stopDeadline.withLock({ $0 == nil }) { restart() }
            _exit(1)
        }
    }

    func verify() { checksums.verify() }

    /// If the heap has no room either, a thread that may block waits for one or the other, because the kernel would kill the node.
    func allocate(byteCount: Int, heapGrowth: Int) -> (any OverflowMemory)? {
        if let mapped = map(byteCount: byteCount) { return mapped }
        guard NamedThread.isCurrent, !heapHasRoom(for: heapGrowth) else { return nil }
        Self.waitingCount.add(1, ordering: .relaxed)
        defer { Self.waitingCount.subtract(1, ordering: .relaxed) }
        repeat {
            if warnings.admit(.critical, at: .now) {
                logger.critical("\(Self.waitReason)", metadata: ["bytes": "\(byteCount)"])
            }
            exitIfStopping()
            Thread.sleep(forTimeInterval: Self.retrySeconds)
            if let mapped = map(byteCount: byteCount) { return mapped }
        } while !heapHasRoom(for: heapGrowth)
        return nil
    }

    /// Acknowledged writes are in the log, so the next start recovers as it does after a crash.
    private func exitIfStopping() {
        guard let deadline = Self.stopDeadline.withLock({ $0 }), deadline <= .now else { return }
        logger.warning(
            "marble has stopped without finishing a write that waits for memory; add disk space before the next start"
        )
        _exit(0)
    }

    /// The memory of the SQL processes counts as free, because they exit as the node takes it.
    private func heapHasRoom(for byteCount: Int) -> Bool {
        guard let spare = memory.spareByteCount(aboveQuarters: Self.reserveQuarters),
            spare < byteCount
        else { return true }
        let threads = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/task"))
        return spare + memory.yieldedByteCount(byChildrenOf: threads ?? []) >= byteCount
    }

    private func map(byteCount: Int) -> OverflowChecksums.Buffer? {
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
        guard let place else { return nil }
        return OverflowChecksums.Buffer(in: place.file, at: place.offset, checksums: checksums)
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
