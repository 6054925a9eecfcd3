import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// A file of the operating system.
final class PosixFile: File {
    let path: String
    /// -1 once closed.
    private let descriptor: Atomic<Int32>

    init(path: String, descriptor: Int32) {
        self.path = path
        self.descriptor = Atomic(descriptor)
    }

    deinit { close() }

    func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
    ) throws(FileSystemError) -> Int {
        let descriptor = try openDescriptor(.read)
        var done = 0
        while done < buffer.count, let base = buffer.baseAddress {
            let position = try fileOffset(offset, plus: done, .read)
            let count = pread(descriptor, base + done, buffer.count - done, position)
            if count == 0 { break }
            if count > 0 {
                done += count
            } else if errno != EINTR {
                throw .posix(.read, path)
            }
        }
        return done
    }

    func write(_ buffer: UnsafeRawBufferPointer, at offset: UInt64) throws(FileSystemError) {
        let descriptor = try openDescriptor(.write)
        var done = 0
        while done < buffer.count, let base = buffer.baseAddress {
            let position = try fileOffset(offset, plus: done, .write)
            let count = pwrite(descriptor, base + done, buffer.count - done, position)
            if count >= 0 {
                done += count
            } else if errno != EINTR {
                throw .posix(.write, path)
            }
        }
    }

    func preallocate(byteCount: UInt64) throws(FileSystemError) {
        let descriptor = try openDescriptor(.preallocate)
        let length = try fileOffset(byteCount, plus: 0, .preallocate)
        guard length > 0 else { return }
        #if canImport(Darwin)
            let present = try self.byteCount()
            guard present < byteCount else { return }
            var store = fstore_t(
                fst_flags: UInt32(F_ALLOCATEALL), fst_posmode: F_PEOFPOSMODE, fst_offset: 0,
                fst_length: off_t(byteCount - present), fst_bytesalloc: 0)
            guard fcntl(descriptor, F_PREALLOCATE, &store) == 0 else {
                throw .posix(.preallocate, path)
            }
            try truncate(byteCount: byteCount)
        #else
            while true {
                let status = posix_fallocate(descriptor, 0, length)
                if status == 0 { return }
                if status != EINTR { throw .posix(.preallocate, path, errorNumber: status) }
            }
        #endif
    }

    func truncate(byteCount: UInt64) throws(FileSystemError) {
        let descriptor = try openDescriptor(.truncate)
        let length = try fileOffset(byteCount, plus: 0, .truncate)
        while ftruncate(descriptor, length) != 0 {
            if errno != EINTR { throw .posix(.truncate, path) }
        }
    }

    func sync() throws(FileSystemError) {
        let descriptor = try openDescriptor(.sync)
        #if canImport(Darwin)
            // fsync on Darwin leaves the bytes in the drive's cache.
            guard fcntl(descriptor, F_FULLFSYNC) == 0 else { throw .posix(.sync, path) }
        #else
            guard fdatasync(descriptor) == 0 else { throw .posix(.sync, path) }
        #endif
    }

    #if os(Linux)
        func evictFromCache(_ range: Range<UInt64>) {
            // A length of zero would mean the rest of the file.
            guard !range.isEmpty, let descriptor = try? openDescriptor(.sync) else { return }
            _ = posix_fadvise(
                descriptor, off_t(clamping: range.lowerBound),
                off_t(clamping: range.upperBound - range.lowerBound), POSIX_FADV_DONTNEED)
        }
    #endif

    func shrinkIfUnlinked(by byteCount: UInt64) -> Bool {
        var status = stat()
        guard let descriptor = try? openDescriptor(.truncate), fstat(descriptor, &status) == 0,
            status.st_nlink == 0, status.st_size > byteCount
        else { return false }
        return ftruncate(descriptor, status.st_size - off_t(byteCount)) == 0
    }

    func byteCount() throws(FileSystemError) -> UInt64 {
        let descriptor = try openDescriptor(.byteCount)
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw .posix(.byteCount, path) }
        return UInt64(max(status.st_size, 0))
    }

    func map() throws(FileSystemError) -> FileMapping { try map(protection: PROT_READ) }

    func map(protection: Int32) throws(FileSystemError) -> FileMapping {
        let descriptor = try openDescriptor(.map)
        let count = Int(try byteCount())
        guard count > 0 else {
            return FileMapping(UnsafeRawBufferPointer(start: nil, count: 0)) { _ in }
        }
        let mapped = mmap(nil, count, protection, MAP_SHARED, descriptor, 0)
        guard let mapped, mapped != MAP_FAILED else { throw .posix(.map, path) }
        return FileMapping(UnsafeRawBufferPointer(start: mapped, count: count)) { bytes in
            munmap(UnsafeMutableRawPointer(mutating: bytes.baseAddress), bytes.count)
        }
    }

    func close() {
        let open = descriptor.exchange(-1, ordering: .acquiringAndReleasing)
        if open >= 0 { PosixFileSystem.closeDescriptor(open) }
    }

    /// Closing alone would leave the lock with a child process that is between `fork` and `exec`.
    func unlockAndClose() {
        let open: Int32 = descriptor.exchange(-1, ordering: .acquiringAndReleasing)
        guard open >= 0 else { return }
        _ = flock(open, LOCK_UN)
        PosixFileSystem.closeDescriptor(open)
    }

    private func openDescriptor(
        _ operation: FileSystemError.Operation
    ) throws(FileSystemError) -> Int32 {
        let open = descriptor.load(ordering: .relaxed)
        guard open >= 0 else {
            throw FileSystemError(.closed, operation, path, reason: "the file is closed")
        }
        return open
    }

    private func fileOffset(
        _ offset: UInt64, plus count: Int, _ operation: FileSystemError.Operation
    ) throws(FileSystemError) -> off_t {
        let (sum, overflow) = offset.addingReportingOverflow(UInt64(count))
        guard !overflow, let position = off_t(exactly: sum) else {
            throw FileSystemError(.io, operation, path, reason: "offset \(offset) is too large")
        }
        return position
    }
}
