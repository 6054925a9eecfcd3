import MarbleEnvironment

/// A file that can't be changed.
protocol ReadOnlyFile: File {}

extension ReadOnlyFile {
    func write(
        _ buffer: UnsafeRawBufferPointer, at offset: UInt64
    ) throws(FileSystemError) { throw refusal(.write) }

    func preallocate(byteCount: UInt64) throws(FileSystemError) {
        throw refusal(.preallocate)
    }

    func truncate(byteCount: UInt64) throws(FileSystemError) { throw refusal(.truncate) }

    func sync() throws(FileSystemError) { throw refusal(.sync) }

    private func refusal(_ operation: FileSystemError.Operation) -> FileSystemError {
        FileSystemError(.permission, operation, path, reason: "the file is open for reading only")
    }
}
