internal import MarbleEnvironment
internal import Synchronization

/// Returns the space of deleted segments to the file system in small steps, on a background thread.
///
/// Freeing a whole segment at once can block the disk, and with it every commit, for tens of milliseconds, especially if the file
/// system discards freed blocks. The log therefore deletes only a segment's name, and leaves the open file here.
package final class SegmentReclaimer: Sendable {
    private static let stepByteCount: UInt64 = 2 << 20
    /// Bounds the open files, and the space that is still in use.
    private static let fileCountMax: Int = 8

    private let files = Mutex<[any File]>([])
    private let wake: @Sendable () -> Void

    /// - Parameter wake: must cause a call of `reclaimStep` soon, on another thread.
    package init(wake: @escaping @Sendable () -> Void) { self.wake = wake }

    /// Takes over a file whose name is durably deleted. If too many wait, it is freed at once.
    func add(_ file: any File) {
        let isTaken: Bool = files.withLock { files in
            guard files.count < Self.fileCountMax else { return false }
            files.append(file)
            return true
        }
        if isTaken { wake() } else { file.close() }
    }

    /// Frees a part of the oldest file. Returns whether to call again in a few milliseconds.
    package func reclaimStep() -> Bool {
        guard let file = files.withLock({ $0.first }) else { return false }
        // Releasing the last reference closes the file.
        if !file.shrinkIfUnlinked(by: Self.stepByteCount) {
            files.withLock { $0.removeAll { $0 === file } }
        }
        return true
    }

    /// Frees everything now, apart from a file that is in the middle of a step. Returns whether there was anything.
    func reclaimAll() -> Bool {
        !files.withLock { exchange(&$0, with: []) }.isEmpty
    }
}
