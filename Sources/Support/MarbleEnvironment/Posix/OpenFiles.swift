#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// The files that this process has open, sockets included, and how many it may have
/// (`RLIMIT_NOFILE`).
package enum OpenFiles {
    /// How many files may be open at a time. The system may say that there is no limit: `Int.max`.
    package static var limit: Int {
        guard let limits else { return .max }
        return Int(clamping: limits.rlim_cur)
    }

    /// How many files are open; nil where the system doesn't tell.
    package static var count: Int? {
        // One of them is the directory that is read.
        (try? PosixFileSystem().list("/dev/fd")).map { $0.count - 1 }
    }

    /// Raises the soft limit to the hard one, which needs no privileges. If that fails, the limit stays as
    /// it is.
    /// - Returns: the limit from now on.
    @discardableResult
    package static func raiseLimit() -> Int {
        guard var limits, limits.rlim_cur < limits.rlim_max else { return limit }
        limits.rlim_cur = limits.rlim_max
        #if canImport(Darwin)
            // Darwin refuses more, whatever the hard limit says.
            limits.rlim_cur = min(limits.rlim_cur, rlim_t(OPEN_MAX))
        #endif
        _ = setrlimit(resource, &limits)
        return limit
    }

    private static var limits: rlimit? {
        var limits = rlimit()
        return getrlimit(resource, &limits) == 0 ? limits : nil
    }

    #if canImport(Glibc)
        private static var resource: __rlimit_resource_t {
            __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        }
    #else
        private static var resource: Int32 { Int32(RLIMIT_NOFILE) }
    #endif
}
