#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif

/// Whether Linux encrypts the device that a file system lies on, as it does with LUKS.
package enum DiskEncryption {
    /// Nil where that can't be told: on other systems, and for file systems without one device of their own, such as
    /// Btrfs.
    package static func covers(_ path: String) -> Bool? {
        #if os(Linux)
            var status = stat()
            guard stat(path, &status) == 0 else { return nil }
            let device = UInt64(status.st_dev)
            // As the C library's `major` and `minor` take it apart.
            let major = device >> 8 & 0xfff | device >> 32 & 0xffff_f000
            let minor = device & 0xff | device >> 12 & 0xffff_ff00
            return covers(device: "/sys/dev/block/\(major):\(minor)")
        #else
            return nil
        #endif
    }

    /// - Parameter directory: the device's in sysfs.
    package static func covers(device directory: String) -> Bool? {
        let files = PosixFileSystem()
        func path(_ name: String) -> String { FilePaths.join(directory, name) }
        guard (try? files.exists(directory)) == true else { return nil }
        if let bytes = try? files.readAll(path("dm/uuid"), byteCountMax: 1 << 16) {
            let kind = String(decoding: bytes, as: UTF8.self)
            // These two only find out changes.
            let isCheck = kind.hasPrefix("CRYPT-VERITY-") || kind.hasPrefix("CRYPT-INTEGRITY-")
            if kind.hasPrefix("CRYPT-"), !isCheck { return true }
        }
        // A partition says nothing of what its disk consists of.
        if (try? files.exists(path("partition"))) == true { return covers(device: path("..")) }
        let parts = (try? files.list(path("slaves"))) ?? []
        return !parts.isEmpty && parts.allSatisfy { covers(device: path("slaves/\($0)")) == true }
    }
}
