import Foundation
import MarbleArrow
import MarbleFiles

/// A file that appears, or is replaced, only when it is complete; or a pipe, a device, or `-` for standard output.
struct OutputFile {
    private let path: String
    /// nil for standard output.
    private let handle: FileHandle?
    /// The file that appears when it is complete, and where it is written until then; nil for pipes and devices,
    /// which take what comes as it comes.
    private let replacement: (target: String, temporary: String)?

    /// Where the bytes are stored until `finish`; nil if they are passed on at once.
    var temporaryPath: String? { replacement?.temporary }

    init(path: String) throws {
        self.path = path
        if path == "-" || path == "/dev/stdout" {
            replacement = nil
            handle = nil
            return
        }
        let isThere = FileManager.default.fileExists(atPath: path)
        let attributes = Self.attributes(of: path)
        guard !isThere || attributes[.type] as? FileAttributeType == .typeRegular else {
            replacement = nil
            handle = try Self.makeHandle(path, O_WRONLY, path)
            return
        }
        // A symbolic link is kept, and the file that it leads to keeps its permissions.
        let target = isThere ? URL(filePath: path).resolvingSymlinksInPath().path : path
        let name = "\(target).\(ProcessInfo.processInfo.processIdentifier).tmp"
        replacement = (target, name)
        handle = try Self.makeHandle(name, O_WRONLY | O_CREAT | O_TRUNC, path)
        if let mode = attributes[.posixPermissions] {
            try? FileManager.default.setAttributes([.posixPermissions: mode], ofItemAtPath: name)
        }
    }

    /// Whether a path is a pipe or a device.
    static func isStream(_ path: String) -> Bool {
        guard path != "-" else { return true }
        let type = attributes(of: path)[.type] as? FileAttributeType
        return FileManager.default.fileExists(atPath: path) && type != .typeRegular
            && type != .typeDirectory
    }

    /// Those of the file that a link leads to; none if there is no file.
    private static func attributes(of path: String) -> [FileAttributeKey: Any] {
        let target = URL(filePath: path).resolvingSymlinksInPath().path
        return (try? FileManager.default.attributesOfItem(atPath: target)) ?? [:]
    }

    /// - Parameter path: what the user calls it.
    private static func makeHandle(_ name: String, _ flags: Int32, _ path: String) throws
        -> FileHandle
    {
        let descriptor = open(name, flags | O_CLOEXEC, 0o666)
        guard descriptor >= 0 else { throw failure(path) }
        return FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
    }

    func finish() throws {
        guard let replacement else { return }
        // Some file systems report only on closing that they are full.
        let isWhole = (try? handle?.close()) != nil
        guard isWhole, rename(replacement.temporary, replacement.target) == 0 else {
            throw Self.failure(path)
        }
    }

    /// Removes the output, unless it is finished.
    func discard() {
        if let replacement {
            try? FileManager.default.removeItem(atPath: replacement.temporary)
        }
    }

    func write(_ bytes: ArrowBuffer) throws {
        guard let handle else { return try StandardOutput.write(Data(bytes)) }
        do {
            try handle.write(contentsOf: Data(bytes))
        } catch {
            throw Self.failure(path)
        }
    }

    private static func failure(_ path: String) -> FileError {
        FileError("\(path) can't be written: \(String(cString: strerror(errno)))")
    }
}
