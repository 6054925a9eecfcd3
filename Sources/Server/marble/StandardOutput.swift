import ArgumentParser
import Foundation
import MarbleServer

/// What commands say to the terminal, or to the program that reads them.
enum StandardOutput {
    /// Writes a line at once; throws as ``write(_:)`` does.
    static func line(_ text: String) throws {
        try write(Data((text + "\n").utf8))
    }

    /// Writes all of the bytes to standard output, at once.
    /// - Throws: `ServerError` that says why they can't be written; `ExitCode.success`, which ends the
    ///   command quietly, when nobody reads them any more, as after `| head`.
    static func write(_ bytes: Data) throws {
        try bytes.withUnsafeBytes { bytes in
            var rest = bytes[...]
            while !rest.isEmpty {
                let part = UnsafeRawBufferPointer(rebasing: rest)
                let count = Foundation.write(STDOUT_FILENO, part.baseAddress, part.count)
                guard count < 0 else {
                    rest = rest.dropFirst(count)
                    continue
                }
                switch errno {
                case EINTR: continue
                case EAGAIN:
                    // Programs that share a terminal or pipe with this one may have told it not to wait.
                    var output = pollfd(fd: STDOUT_FILENO, events: Int16(POLLOUT), revents: 0)
                    _ = poll(&output, 1, -1)
                case EPIPE: throw ExitCode.success
                default:
                    throw ServerError(
                        .process,
                        "standard output can't be written: \(String(cString: strerror(errno)))")
                }
            }
        }
    }

    /// Writes a line to standard error. If that can't be written there is nobody to tell.
    static func error(_ text: String) {
        try? FileHandle.standardError.write(contentsOf: Data((text + "\n").utf8))
    }
}
