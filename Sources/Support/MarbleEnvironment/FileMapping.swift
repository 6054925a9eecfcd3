/// A file's bytes in memory, for reading. They stay as long as this object, also when the file is removed.
package final class FileMapping: @unchecked Sendable {
    // Unchecked: the pointer makes the class non-sendable, but nobody writes to bytes that others can read.
    package let bytes: UnsafeRawBufferPointer
    private let release: @Sendable (UnsafeRawBufferPointer) -> Void

    /// - Parameter release: gives the memory back.
    package init(
        _ bytes: UnsafeRawBufferPointer,
        release: @escaping @Sendable (UnsafeRawBufferPointer) -> Void
    ) {
        self.bytes = bytes
        self.release = release
    }

    deinit { release(bytes) }
}

extension File {
    /// Reads the whole file into memory: what files do that the system can't map.
    package func map() throws(FileSystemError) -> FileMapping {
        let byteCount = Int(try byteCount())
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: byteCount, alignment: 64)
        let mapping = FileMapping(UnsafeRawBufferPointer(memory)) { $0.deallocate() }
        let readCount = try read(into: memory, at: 0)
        guard readCount == byteCount else {
            throw FileSystemError(
                .io, .map, path, reason: "\(readCount) bytes of \(byteCount) could be read")
        }
        return mapping
    }
}
