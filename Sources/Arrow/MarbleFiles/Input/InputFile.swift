internal import Foundation
internal import MarbleArrow

/// A file that an import reads several times. A pipe is copied to an unnamed temporary file first.
final class InputFile: Sendable {
    /// Changes when the file is replaced or modified.
    private struct Version: Equatable {
        var numbers: [String]
        var modified: Date?

        /// Nil unless the path leads to a regular file with content.
        init?(_ path: String) {
            let target = URL(filePath: path).resolvingSymlinksInPath().path
            guard path != "-",
                let attributes = try? FileManager.default.attributesOfItem(atPath: target),
                attributes[.type] as? FileAttributeType == .typeRegular,
                (attributes[.size] as? Int) != 0
            else { return nil }
            numbers = [.systemNumber, .systemFileNumber, .size].map { (key: FileAttributeKey) in
                "\(attributes[key] ?? 0)"
            }
            modified = attributes[.modificationDate] as? Date
        }
    }

    /// The path as the user specified it, for messages.
    let name: String
    /// Nil if the file is read from `copy` or `memory`.
    private let version: Version?
    private let copy: OpenFile?
    /// The content of a request's body, which is only read as a stream.
    let memory: ArrowBuffer?

    /// - Parameter path: `-` for standard input.
    init(_ path: String) throws {
        let name = path == "-" ? "standard input" : path
        let file = try OpenFile(path, name: name)
        let version = Version(path)
        self.name = name
        self.version = version
        memory = nil
        copy =
            try version == nil ? OpenFile(copying: FileBytes(file, offset: nil), name: name) : nil
    }

    convenience init(copying bytes: any ByteStream, name: String) throws {
        try self.init(copy: OpenFile(copying: bytes, name: name))
    }

    private init(copy: OpenFile) {
        name = copy.name
        self.copy = copy
        (version, memory) = (nil, nil)
    }

    init(_ memory: ArrowBuffer, name: String) {
        (self.memory, self.name) = (memory, name)
        (version, copy) = (nil, nil)
    }

    /// A temporary copy in which the bytes at some offsets are replaced.
    func patched(_ patches: [(offset: Int, byte: UInt8)]) throws -> InputFile {
        let copy = try OpenFile(copying: bytes(nil), name: name)
        for (offset, byte) in patches {
            guard pwrite(copy.descriptor, [byte], 1, off_t(offset)) == 1 else {
                throw FileError.system("the temporary copy of \(name) can't be written")
            }
        }
        return InputFile(copy: copy)
    }

    /// The bytes of a range, or fewer if the file ends before it does.
    func bytes(in range: Range<Int>) throws -> [UInt8] {
        try FileBytes(open(), offset: range.lowerBound).prefix(range.count)
    }

    func byteCount() throws -> Int {
        let file = try open()
        return withExtendedLifetime(file) { Int(lseek(file.descriptor, 0, SEEK_END)) }
    }

    /// Whether both are the same file on the disk, under any name.
    func isSame(as other: InputFile) -> Bool { version != nil && version == other.version }

    /// Throws if the file has changed since it was first opened.
    func open() throws -> OpenFile {
        precondition(memory == nil, "a body has no file")
        let file = try copy ?? OpenFile(name, name: name)
        guard copy != nil || Version(name) == version else {
            throw FileError("\(name) changed during the import; import it when it is complete")
        }
        return file
    }

    func bytes(_ compression: FileCompression?) throws -> any ByteStream {
        let bytes: any ByteStream =
            if let memory { MemoryBytes(memory) } else { FileBytes(try open(), offset: 0) }
        guard let compression else { return bytes }
        return ConvertedBytes(bytes, try compression.decompressor(name: name))
    }
}

/// An open file descriptor.
final class OpenFile: Sendable {
    let descriptor: Int32
    let name: String

    /// A path to this file for as long as it is open. Unlike the user's path, it contains nothing that a library could
    /// interpret as a pattern, a partition or a URL.
    var literalPath: String { "/dev/fd/\(descriptor)" }

    init(descriptor: Int32, name: String) {
        self.descriptor = descriptor
        self.name = name
    }

    convenience init(_ path: String, name: String) throws {
        let descriptor = path == "-" ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError.system("\(name) can't be read") }
        self.init(descriptor: descriptor, name: name)
    }

    /// An empty file in `TMPDIR` that disappears when it is closed.
    static func temporary(for name: String) throws -> OpenFile {
        let directory = ProcessInfo.processInfo.environment["TMPDIR"] ?? "/tmp"
        let name = "the temporary copy of \(name) in \(directory) (set TMPDIR to move it)"
        var path = Array("\(directory)/marble-XXXXXX".utf8CString)
        let descriptor = mkstemp(&path)
        guard descriptor >= 0 else { throw FileError.system("\(name) can't be created") }
        unlink(path)
        return OpenFile(descriptor: descriptor, name: name)
    }

    convenience init(copying bytes: any ByteStream, name: String) throws {
        let file = try Self.temporary(for: name)
        try bytes.forEachBlock { try file.write($0) }
        self.init(descriptor: dup(file.descriptor), name: name)
    }

    deinit { close(descriptor) }

    func write(_ bytes: Bytes) throws {
        var position = 0
        while let base = bytes.baseAddress, position < bytes.count {
            let count = Foundation.write(descriptor, base + position, bytes.count - position)
            guard count >= 0 || errno == EINTR else {
                throw FileError.system("\(name) can't be written")
            }
            position += max(count, 0)
        }
    }
}

/// The bytes of a buffer.
private final class MemoryBytes: ByteStream {
    private let memory: ArrowBuffer
    private var offset: Int = 0

    init(_ memory: ArrowBuffer) { self.memory = memory }

    func read(into buffer: UnsafeMutableRawBufferPointer) -> Int {
        let count = min(buffer.count, memory.count - offset)
        memory.withUnsafeBytes { buffer.copyMemory(from: $0.part(offset..<offset + count)) }
        offset += count
        return count
    }
}

/// The bytes of a file as they are stored.
final class FileBytes: ByteStream {
    private let file: OpenFile
    /// Nil for a pipe.
    private var offset: Int?

    init(_ file: OpenFile, offset: Int?) {
        self.file = file
        self.offset = offset
    }

    func read(into buffer: UnsafeMutableRawBufferPointer) throws -> Int {
        while true {
            let count =
                if let offset {
                    pread(file.descriptor, buffer.baseAddress, buffer.count, off_t(offset))
                } else {
                    Foundation.read(file.descriptor, buffer.baseAddress, buffer.count)
                }
            if count >= 0 {
                offset? += count
                return count
            }
            guard errno == EINTR else { throw FileError.system("\(file.name) can't be read") }
        }
    }
}
