#if Security
    import Foundation
    import MarbleAuth
    import MarbleFlight
    import MarbleServer

    /// Appends to an access list.
    enum AccessListFile {
        /// Adds lines to a file, and creates it if necessary.
        /// - Parameter announce: Runs after all checks, just before the lines are written. If it throws, nothing
        ///   is added.
        /// - Throws: a configuration error, also if nodes wouldn't use the file with these lines; and what `announce`
        ///   throws. The file is then what it was.
        static func add(_ lines: String, to file: String, after announce: () throws -> Void) throws
        {
            var status = stat()
            let isNew = lstat(file, &status) != 0
            do {
                let descriptor = open(file, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0o600)
                guard descriptor >= 0 else { throw Self.systemError() }
                defer { close(descriptor) }
                let isRegular =
                    fstat(descriptor, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
                let addition =
                    isRegular
                    ? try AccessListText.addition(of: lines, to: file) : Array((lines + "\n").utf8)
                try announce()
                let count = write(descriptor, addition, addition.count)
                guard count == addition.count else {
                    let error = count < 0 ? Self.systemError() : POSIXError(.ENOSPC)
                    // A part of a line would make the list useless.
                    if count > 0, isRegular { ftruncate(descriptor, status.st_size) }
                    throw error
                }
            } catch {
                if isNew { unlink(file) }
                throw Self.named(error, file)
            }
        }

        private static func systemError() -> POSIXError {
            POSIXError(POSIXErrorCode(rawValue: errno) ?? .EIO)
        }

        private static func named(_ error: any Error, _ file: String) -> any Error {
            switch error {
            case let error as FlightError:
                ServerError(.configuration, error.message, cause: error)
            case let error as POSIXError:
                ServerError(
                    .configuration,
                    "the access list \(file) can't be written: "
                        + String(cString: strerror(error.code.rawValue)),
                    cause: error)
            default: error
            }
        }
    }
#endif
