#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// The disk space that files take, and the size and free space of a disk.
package enum DiskUse {
    /// The size of the disk that a path lies on, and how much of it this user may still take. Bytes.
    package static func disk(
        of path: String
    ) throws(FileSystemError) -> (byteCount: UInt64, freeByteCount: UInt64) {
        var status = statvfs()
        guard statvfs(path, &status) == 0 else { throw .posix(.freeByteCount, path) }
        let blockByteCount = UInt64(status.f_frsize)
        return (
            UInt64(status.f_blocks) * blockByteCount, UInt64(status.f_bavail) * blockByteCount
        )
    }

    /// The bytes that the files right in a directory take on the disk. Files that are removed meanwhile
    /// don't count.
    package static func byteCount(ofFilesIn directory: String) throws(FileSystemError) -> UInt64 {
        try PosixFileSystem().list(directory).reduce(0) { sum, name in
            var status = stat()
            guard stat(FilePaths.join(directory, name), &status) == 0 else { return sum }
            // POSIX counts blocks of 512 bytes here.
            return sum + UInt64(status.st_blocks) * 512
        }
    }
}
