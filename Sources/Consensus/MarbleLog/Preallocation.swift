package import MarbleEnvironment
internal import Synchronization

/// Reserves a file's space on another thread, because that can take hundreds of milliseconds, as on tmpfs.
///
/// The owner counts the space as reserved meanwhile, so this is used only while the disk is far from full. The owner
/// must call `finish` before it writes, truncates or closes the file.
package final class Preallocation: Sendable {
    /// Has another thread call `finish`.
    package typealias Starter = @Sendable (Preallocation) -> Void

    /// The free space that must remain after the allocation.
    private static let freeByteCountMin: Int = 1 << 30

    private let file: any File
    private let growth: Range<Int>
    /// Whether the allocation has succeeded; nil until it has ended. The lock is held during the allocation.
    private let outcome: Mutex<Bool?> = Mutex(nil)

    /// Returns nil if the disk is too full, so that the caller must reserve the space itself.
    ///
    /// - Parameter growth: from the file's current size to its new size.
    package init?(
        of file: any File, growth: Range<Int>, in directory: String, of fileSystem: any FileSystem
    ) {
        guard let free = try? fileSystem.freeByteCount(at: directory),
            free >= growth.count + Self.freeByteCountMin
        else { return nil }
        self.file = file
        self.growth = growth
    }

    /// Whether `finish` would return at once.
    package var hasEnded: Bool { outcome.withLockIfAvailable { $0 != nil } ?? false }

    /// Allocates the space, or waits for the thread that does. After a failure, the file has its former size.
    ///
    /// - Returns: whether the space is reserved.
    @discardableResult
    package func finish() -> Bool {
        outcome.withLock { outcome in
            if let outcome { return outcome }
            let isReserved = (try? file.preallocate(byteCount: UInt64(growth.upperBound))) != nil
            if !isReserved { try? file.truncate(byteCount: UInt64(growth.lowerBound)) }
            outcome = isReserved
            return isReserved
        }
    }
}
