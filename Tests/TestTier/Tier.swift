#if canImport(Darwin)
    import Darwin
#else
    import Glibc
#endif

/// Returns `quick` in `make test`, and `slow` in `make test-all`, which sets `MARBLE_TEST_SLOW`.
public func tiered<Value>(quick: Value, slow: Value) -> Value {
    getenv("MARBLE_TEST_SLOW") == nil ? quick : slow
}

/// The seeds of a randomized test: `count` of them in the slow tier, and the first eighth otherwise.
public func seeds(_ count: UInt64) -> Range<UInt64> {
    0..<tiered(quick: (count + 7) / 8, slow: count)
}
