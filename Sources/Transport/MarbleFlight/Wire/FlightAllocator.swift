#if canImport(Glibc)
    import Glibc
#endif

/// Tuning of the process's memory allocator for Flight throughput.
public enum FlightAllocator {
    /// glibc gets blocks from this size on from the system each time (`mmap`), however much freed memory it
    /// has. This is the highest threshold that it allows.
    private static let mappedByteCountMin = 32 << 20
    private static let growthByteCount = 16 << 20

    /// The parameters of `mallopt` in `malloc.h`: M_TRIM_THRESHOLD, M_TOP_PAD, M_MMAP_THRESHOLD.
    private enum Option: CInt {
        case trimThreshold = -1
        case topPad = -2
        case mapThreshold = -3
    }

    /// Whether the C library is glibc. Otherwise the methods of this type do nothing.
    package static var isTunable: Bool { symbol("mallopt") != nil && symbol("malloc_trim") != nil }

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
        set(.mapThreshold, to: mappedByteCountMin)
        set(.trimThreshold, to: byteCountMax)
        set(.topPad, to: growthByteCount)
    }

    /// Replaces the limit of `keepFreedMemory`, and grows an arena by at most a quarter of that limit.
    package static func limitFreedMemory(byteCountMax: Int) {
        set(.trimThreshold, to: byteCountMax)
        set(.topPad, to: min(byteCountMax / 4, growthByteCount))
    }

    /// Returns freed memory to the system, except at the end of a thread's arena. It locks each arena in turn.
    package static func trim() {
        typealias Trim = @convention(c) (Int) -> CInt
        guard let function = symbol("malloc_trim") else { return }
        _ = unsafeBitCast(function, to: Trim.self)(0)
    }

    private static func set(_ option: Option, to byteCount: Int) {
        typealias SetOption = @convention(c) (CInt, CInt) -> CInt
        guard let function = symbol("mallopt") else { return }
        _ = unsafeBitCast(function, to: SetOption.self)(option.rawValue, CInt(clamping: byteCount))
    }

    /// Looks up a function of `malloc.h`, which isn't part of the module `Glibc`.
    private static func symbol(_ name: String) -> UnsafeMutableRawPointer? {
        #if canImport(Glibc)
            dlsym(nil, name)
        #else
            nil
        #endif
    }
}
