internal import Foundation
internal import MarbleFlight
internal import NIOConcurrencyHelpers

/// Connects the node with its child processes.
///
/// On Linux, Foundation never releases a `Process` that has run, so the callers must close all handles explicitly.
enum ChildPipes {
    /// A process could otherwise inherit the pipes of another one that starts at the same time.
    private static let lock: NIOLock = NIOLock()

    /// Starts a process. Returns both ends of its standard input, and its standard output.
    static func launch(_ process: Process) throws -> (
        writer: FileHandle, reader: FileHandle, output: FileHandle
    ) {
        try lock.withLock {
            let (input, output) = (Pipe(), Pipe())
            let reader = FileHandle(
                fileDescriptor: dup(input.fileHandleForReading.fileDescriptor), closeOnDealloc: true
            )
            process.standardInput = input
            process.standardOutput = output
            try process.run()
            // Else the end of the process wouldn't be seen.
            try? output.fileHandleForWriting.close()
            return (input.fileHandleForWriting, reader, output.fileHandleForReading)
        }
    }

    /// A directory of this user's alone. Its path is short, as those of sockets have to be.
    static func makeDirectory(for purpose: String) throws -> String {
        var template = Array("/tmp/marble-\(purpose)-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw FlightError(
                .unavailable,
                "can't create a directory in /tmp: \(String(cString: strerror(errno)))")
        }
        return String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
