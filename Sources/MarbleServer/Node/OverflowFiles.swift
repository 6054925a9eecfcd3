internal import Logging
internal import MarbleArrow
internal import MarbleEnvironment
internal import Synchronization

/// Backs buffers with unnamed files, whose pages the kernel can evict. A file is freed with its last buffer.
final class OverflowFiles: BufferOverflow {
    private struct State {
        /// The file that small buffers share, and how much of it they have used.
        weak var shared: FileMapping?
        var usedByteCount: Int = 0
        var lastWarning: ContinuousClock.Instant?
        var lastError: ContinuousClock.Instant?
    }

    /// Buffers of up to a quarter of this size share a file, because a process can have only about 65,000 mappings.
    private static let sharedByteCount: Int = 4 << 20
    /// So much disk space is left for the log and for flushes.
    private static let freeByteCountMin: UInt64 = 256 << 20
    private static let logInterval: Duration = .seconds(600)

    private let directory: String
    private let logger: Logger
    private let state: Mutex<State> = Mutex(State())

    init(directory: String, logger: Logger) { (self.directory, self.logger) = (directory, logger) }

    func allocate(byteCount: Int) -> (base: UnsafeMutableRawPointer, owner: AnyObject)? {
        let place = state.withLock { state -> (file: FileMapping, offset: Int)? in
            guard byteCount <= Self.sharedByteCount / 4 else {
                return create(byteCount: byteCount, &state).map { ($0, 0) }
            }
            var file = state.shared
            if file == nil || state.usedByteCount + byteCount > Self.sharedByteCount {
                file = create(byteCount: Self.sharedByteCount, &state)
                (state.shared, state.usedByteCount) = (file, 0)
            }
            let offset = state.usedByteCount
            state.usedByteCount += (byteCount + 63) / 64 * 64
            return file.map { ($0, offset) }
        }
        guard let place, let base = place.file.bytes.baseAddress else { return nil }
        return (UnsafeMutableRawPointer(mutating: base + place.offset), place.file)
    }

    private func create(byteCount: Int, _ state: inout State) -> FileMapping? {
        var reason = "the disk is nearly full"
        do throws(FileSystemError) {
            let files = PosixFileSystem()
            if try files.freeByteCount(at: directory) >= UInt64(byteCount) + Self.freeByteCountMin {
                let file = try files.mapUnnamedFile(
                    createdAt: FilePaths.join(directory, "overflow"), byteCount: UInt64(byteCount))
                if Self.isDue(&state.lastWarning) {
                    logger.warning(
                        "rows exceed the memory budget, and overflow to temporary files; change fewer wide rows at a time, or raise memory_budget_bytes"
                    )
                }
                return file
            }
        } catch {
            reason = error.message
        }
        if Self.isDue(&state.lastError) {
            logger.error(
                "rows exceed the memory budget, and stay in memory because no temporary file can be created",
                metadata: ["reason": "\(reason)"])
        }
        return nil
    }

    private static func isDue(_ last: inout ContinuousClock.Instant?) -> Bool {
        if let last, last.duration(to: .now) < logInterval { return false }
        last = .now
        return true
    }
}
