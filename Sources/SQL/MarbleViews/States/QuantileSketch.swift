/// Counts numbers by logarithmic bucket, as DDSketch does. Sketches can be added and subtracted (`docs/formats/view-states.md`).
package struct QuantileSketch {
    /// By bucket. The buckets ascend with their numbers, and none has the count 0.
    private var counts: [Int32: Int64] = [:]

    /// Each power of two has so many buckets of equal width, so a bucket's middle is within 0.4% of its numbers.
    private static let droppedBitCount: UInt64 = 52 - 7
    private static let entryByteCount: Int = 12

    package init() {}

    /// Nil if the bytes are malformed.
    package init?(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count.isMultiple(of: Self.entryByteCount) else { return nil }
        for offset in stride(from: 0, to: bytes.count, by: Self.entryByteCount) {
            let bucket = Int32(
                littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: Int32.self))
            guard bucket.magnitude <= Self.bucket(of: .nan).magnitude else { return nil }
            add(
                Int64(
                    littleEndian: bytes.loadUnaligned(fromByteOffset: offset + 4, as: Int64.self)),
                to: bucket)
        }
    }

    package init?(
        old: UnsafeRawBufferPointer, new: UnsafeRawBufferPointer, removed: UnsafeRawBufferPointer
    ) {
        guard let old = Self(old), let new = Self(new), let removed = Self(removed) else {
            return nil
        }
        self = old
        add(new)
        for (bucket, count) in removed.counts { add(0 &- count, to: bucket) }
    }

    package var bytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(counts.count * Self.entryByteCount)
        for (bucket, count) in counts.sorted(by: { $0.key < $1.key }) {
            withUnsafeBytes(of: bucket.littleEndian) { bytes += $0 }
            withUnsafeBytes(of: count.littleEndian) { bytes += $0 }
        }
        return bytes
    }

    /// Like DuckDB's `approx_quantile`, it skips NaN and infinities.
    package mutating func add(_ number: Double) {
        if number.isFinite { add(1, to: Self.bucket(of: number)) }
    }

    package mutating func add(_ other: QuantileSketch) {
        for (bucket, count) in other.counts { add(count, to: bucket) }
    }

    /// The middle of the bucket that has the result of `quantile_disc`; nil if there are no numbers.
    package func quantile(_ fraction: Double) -> Double? {
        let total = counts.values.reduce(0.0) { $0 + Double($1) }
        var rank = max((total * fraction).rounded(.up), 1)
        for (bucket, count) in counts.sorted(by: { $0.key < $1.key }) {
            rank -= Double(count)
            guard rank <= 0 else { continue }
            guard bucket != 0 else { return 0 }
            let middle = Double(
                bitPattern: UInt64(bucket.magnitude - 1) << Self.droppedBitCount | 1
                    << (Self.droppedBitCount - 1))
            return bucket < 0 ? -middle : middle
        }
        return nil
    }

    private mutating func add(_ count: Int64, to bucket: Int32) {
        let sum = counts[bucket, default: 0] &+ count
        counts[bucket] = sum == 0 ? nil : sum
    }

    /// The bits of a number are its logarithm, with a linear interpolation that needs no rounding.
    private static func bucket(of number: Double) -> Int32 {
        guard number != 0 else { return 0 }
        let magnitude = Int32(number.magnitude.bitPattern >> droppedBitCount) + 1
        return number < 0 ? -magnitude : magnitude
    }
}
