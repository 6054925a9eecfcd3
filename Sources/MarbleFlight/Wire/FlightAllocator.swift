#if canImport(Glibc)
    import Glibc
#endif

/// Tuning of the process's memory allocator for Flight throughput.
public enum FlightAllocator {
    /// glibc gets blocks from this size on from the system each time (`mmap`), however much freed memory it
    /// has. This is the highest threshold that it allows.
    private static let mappedByteCountMin = 32 << 20
    private static let growthByteCount = 16 << 20

    #if canImport(Glibc)
        private typealias SetOption = @convention(c) (CInt, CInt) -> CInt
        // `malloc.h`: M_TRIM_THRESHOLD, M_TOP_PAD, M_MMAP_THRESHOLD.
        private static let optionTrimThreshold: CInt = -1
        private static let optionTopPad: CInt = -2
        private static let optionMapThreshold: CInt = -3
    #endif

    /// Configures the process to retain freed memory instead of returning it to the system
    /// immediately.
    ///
    /// Megabyte-sized messages are allocated and freed thousands of times per second. By default
    /// glibc returns each one to the system, so a receiver spends most of its time on page faults
    /// (measured: three times the system time and half the throughput). Call this method once at
    /// startup. It affects the whole process, so libraries shouldn't call it. It does nothing if
    /// the C library isn't glibc.
    /// - Parameter byteCountMax: The maximum free memory to retain per arena, in bytes.
    public static func keepFreedMemory(byteCountMax: Int = 256 << 20) {
        #if canImport(Glibc)
            // The header with `mallopt` isn't part of the module `Glibc`.
            guard let program = dlopen(nil, RTLD_NOW), let symbol = dlsym(program, "mallopt") else {
                return
            }
            let mallopt = unsafeBitCast(symbol, to: SetOption.self)
            _ = mallopt(Self.optionMapThreshold, Int32(mappedByteCountMin))
            _ = mallopt(Self.optionTrimThreshold, Int32(clamping: byteCountMax))
            _ = mallopt(Self.optionTopPad, Int32(growthByteCount))
        #endif
    }
}
