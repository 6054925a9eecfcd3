#if Security
    public import ArgumentParser
    import Foundation
    import MarbleAuth
    public import MarbleFlight
    import MarbleServer

    extension FlightRole: ExpressibleByArgument {}

    /// The arguments of the commands that make a line for an access list: the name and role in it, and the file
    /// that it is added to.
    struct AccessListLine: ParsableArguments {
        @Argument(help: "The name shown in logs and messages; must not contain spaces.")
        var name: String

        @Option(help: "The role: reader, writer, admin or peer.")
        var role: FlightRole

        @Option(help: ArgumentHelp("The access list to append the entry to.", valueName: "file"))
        var file: String?

        func validate() throws {
            guard !name.isEmpty, name.utf8.count <= 255, !name.contains(where: \.isWhitespace)
            else {
                throw ValidationError("the name must have 1 to 255 bytes, without spaces")
            }
        }

        /// Adds the line to the file, if there is one.
        /// - Parameter announce: Runs after all checks, just before the line is written. If it throws, nothing
        ///   is added.
        /// - Returns: whether it was added.
        /// - Throws: a configuration error, also if nodes wouldn't use the file with that line; and what `announce`
        ///   throws. The file is then what it was.
        func add(_ line: String, after announce: () throws -> Void = {}) throws -> Bool {
            guard let file else { return false }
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
                    ? try AccessListText.addition(of: line, to: file) : Array((line + "\n").utf8)
                try announce()
                let count = write(descriptor, addition, addition.count)
                guard count == addition.count else {
                    let error = count < 0 ? Self.systemError() : POSIXError(.ENOSPC)
                    // A part of a line would make the list useless.
                    if count > 0, isRegular { ftruncate(descriptor, status.st_size) }
                    throw error
                }
                return true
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
