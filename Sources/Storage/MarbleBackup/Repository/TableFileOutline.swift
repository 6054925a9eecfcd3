import Foundation
import MarbleEnvironment
import MarbleStore

/// The parts of a table file that a node reads when it starts: the schema, the index and the footer.
///
/// With outlines, a backup in any store is opened as a node opens it, without holding its rows in memory or writing decrypted
/// data to a disk.
final class TableFileOutline: ReadOnlyFile {
    /// Covers the file's magic number and usual schemas. A node takes the schema from the footer.
    private static let headByteCount = 4096

    let path = "the outline of a table file"
    private let head: [UInt8]
    private let tail: [UInt8]
    private let totalByteCount: Int

    /// - Parameter mapping: a complete file that has been verified.
    init(_ mapping: FileMapping) {
        totalByteCount = mapping.bytes.count
        head = Array(mapping.bytes.prefix(Self.headByteCount))
        tail = Array(mapping.bytes.dropFirst(TableDirectory.indexOffset(in: mapping) ?? 0))
    }

    func byteCount() throws(FileSystemError) -> UInt64 { UInt64(totalByteCount) }

    /// The file with zeros in place of its rows. Untouched pages use no memory.
    func map() throws(FileSystemError) -> FileMapping {
        let start = mmap(
            nil, totalByteCount, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANON | MAP_NORESERVE, -1,
            0)
        guard let start, start != MAP_FAILED else {
            throw FileSystemError(.tooLarge, .map, path, reason: String(cString: strerror(errno)))
        }
        let bytes = UnsafeMutableRawBufferPointer(start: start, count: totalByteCount)
        bytes.copyBytes(from: head)
        UnsafeMutableRawBufferPointer(rebasing: bytes.suffix(tail.count)).copyBytes(from: tail)
        return FileMapping(UnsafeRawBufferPointer(bytes)) { bytes in
            munmap(UnsafeMutableRawPointer(mutating: bytes.baseAddress), bytes.count)
        }
    }

    func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
    ) throws(FileSystemError) -> Int {
        throw FileSystemError(.permission, .read, path, reason: "an outline can only be mapped")
    }

    func close() {}
}

/// A read-only directory of outlines.
struct OutlineFileSystem: FileSystem {
    /// By file name.
    let outlines: [String: TableFileOutline]

    func open(_ path: String, _ mode: FileOpenMode) throws(FileSystemError) -> any File {
        guard let outline = outlines[FilePaths.name(of: path)] else {
            throw FileSystemError(.notFound, .open, path, reason: "the backup has no such file")
        }
        return outline
    }

    func list(_ directory: String) throws(FileSystemError) -> [String] { outlines.keys.sorted() }

    func exists(_ path: String) throws(FileSystemError) -> Bool {
        outlines[FilePaths.name(of: path)] != nil
    }

    func freeByteCount(at path: String) throws(FileSystemError) -> UInt64 { 0 }

    func createDirectory(_ path: String) throws(FileSystemError) {
        throw refusal(.createDirectory, path)
    }

    func rename(_ path: String, to target: String) throws(FileSystemError) {
        throw refusal(.rename, path)
    }

    func remove(_ path: String) throws(FileSystemError) { throw refusal(.remove, path) }

    func syncDirectory(_ path: String) throws(FileSystemError) {
        throw refusal(.syncDirectory, path)
    }

    func lock(_ path: String) throws(FileSystemError) -> any FileLock { throw refusal(.lock, path) }

    private func refusal(_ operation: FileSystemError.Operation, _ path: String) -> FileSystemError
    {
        FileSystemError(.permission, operation, path, reason: "outlines are read-only")
    }
}
