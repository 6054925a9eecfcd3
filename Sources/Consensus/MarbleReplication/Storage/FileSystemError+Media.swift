internal import MarbleEnvironment

extension FileSystemError {
    /// `EIO` on all supported systems.
    private static let mediaErrorNumber: Int32 = 5

    /// Whether the disk can't return stored bytes. This is how a bad sector shows, and a flipped bit on a file system with
    /// checksums. The code `io` is too wide, because it includes causes such as a lack of memory.
    var isMediaError: Bool { operation == .read && errorNumber == Self.mediaErrorNumber }
}
