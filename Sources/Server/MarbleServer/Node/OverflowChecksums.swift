internal import Dispatch
internal import MarbleArrow
internal import MarbleEnvironment
internal import Synchronization

/// Detects damage to the buffers in overflow files, whose evicted pages the kernel reads again without any check.
///
/// A buffer gets its checksum when it is sealed. It is verified just after it is freed, and at the end of each snapshot before that.
final class OverflowChecksums: Sendable {
    /// A part of a file.
    final class Buffer: OverflowMemory {
        let base: UnsafeMutableRawPointer
        private let file: FileMapping
        private let offset: Int
        private let checksums: OverflowChecksums
        private let number: Int

        /// Nil if the file is empty.
        init?(in file: FileMapping, at offset: Int, checksums: OverflowChecksums) {
            guard let start = file.bytes.baseAddress else { return nil }
            base = UnsafeMutableRawPointer(mutating: start + offset)
            self.file = file
            self.offset = offset
            self.checksums = checksums
            number = checksums.bufferCount.add(1, ordering: .relaxed).newValue
        }

        /// The verification can read from the disk, which must not stall an event loop or the holder of a lock.
        deinit {
            checksums.queue.async { [checksums, number] in checksums.replace(number, with: nil) }
        }

        func seal(byteCount: Int) {
            checksums.replace(
                number, with: Entry(file: file, range: offset..<offset + byteCount))
        }
    }

    /// It retains the file, whose bytes are never reused, so it can be verified after its buffer has been freed.
    private struct Entry: Sendable {
        let file: FileMapping
        let range: Range<Int>
        let checksum: UInt32

        init(file: FileMapping, range: Range<Int>) {
            self.file = file
            self.range = range
            checksum = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: file.bytes[range]))
        }

        var isIntact: Bool { Entry(file: file, range: range).checksum == checksum }
    }

    private let entries: Mutex<[Int: Entry]> = Mutex([:])
    private let bufferCount: Atomic<Int> = Atomic(0)
    private let queue: DispatchQueue = DispatchQueue(label: "marble-overflow")
    private let handleDamage: @Sendable () -> Void

    init(handleDamage: @escaping @Sendable () -> Void) { self.handleDamage = handleDamage }

    /// Verifies all sealed buffers. It blocks.
    func verify() {
        let all: [Entry] = entries.withLock { Array($0.values) }
        if !all.allSatisfy(\.isIntact) { handleDamage() }
    }

    /// The former entry is verified before its removal, so that a concurrent snapshot cannot miss it.
    private func replace(_ buffer: Int, with entry: Entry?) {
        let former: Entry? = entries.withLock { $0[buffer] }
        if let former, !former.isIntact { handleDamage() }
        entries.withLock { $0[buffer] = entry }
    }
}
