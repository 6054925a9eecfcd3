/// Mixes numbers for hash tables, differently in each process, so that nobody can choose values that
/// all fall into one place.
package enum HashMix {
    private static let seed = UInt64(truncatingIfNeeded: Hasher().finalize())

    /// What a table keeps, so that its loops don't ask for it each time.
    package static func makeSeed() -> UInt64 { seed }

    /// Multiply and fold.
    @inlinable
    @inline(__always)
    package static func mix(_ value: UInt64, _ seed: UInt64) -> UInt64 {
        let product = (value ^ seed).multipliedFullWidth(by: 0x9E37_79B9_7F4A_7C15)
        return product.high ^ product.low
    }
}
