/// A sum of floating-point numbers without rounding, so a removed term leaves no trace (`docs/formats/view-states.md`).
package struct FloatSum {
    var finite: ExactNumber = ExactNumber()
    private var nanCount: Int64 = 0
    private var positiveInfinityCount: Int64 = 0
    private var negativeInfinityCount: Int64 = 0

    /// No sum of products of two numbers has a digit beyond this place, in either direction.
    private static let placeMax: Int = 80

    init() {}

    /// Nil if the bytes are malformed. No bytes stand for 0.
    package init?(_ bytes: UnsafeRawBufferPointer) {
        guard !bytes.isEmpty else { return }
        let start = bytes[0] == 0 ? 2 : 26
        guard bytes[0] <= 1, bytes.count >= start, (bytes.count - start).isMultiple(of: 4) else {
            return nil
        }
        let scale = Int(Int8(bitPattern: bytes[1]))
        let end = scale + (bytes.count - start) / 4
        guard scale >= -Self.placeMax, end <= Self.placeMax else { return nil }
        finite = ExactNumber(places: scale..<end) {
            Int128(bytes.loadUnaligned(fromByteOffset: start + 4 * ($0 - scale), as: Int32.self))
        }
        guard bytes[0] == 1 else { return }
        nanCount = bytes.loadUnaligned(fromByteOffset: 2, as: Int64.self)
        positiveInfinityCount = bytes.loadUnaligned(fromByteOffset: 10, as: Int64.self)
        negativeInfinityCount = bytes.loadUnaligned(fromByteOffset: 18, as: Int64.self)
    }

    /// The stored sum after a change; nil if one of the three is malformed.
    package init?(
        old: UnsafeRawBufferPointer, new: UnsafeRawBufferPointer, removed: UnsafeRawBufferPointer
    ) {
        guard let new = FloatSum(new), let removed = FloatSum(removed) else { return nil }
        self.init(old)
        add(new)
        add(removed, isNegated: true)
    }

    package var bytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(2 + 4 * finite.digits.count)
        bytes.append(isFinite ? 0 : 1)
        bytes.append(UInt8(truncatingIfNeeded: finite.scale))
        if !isFinite {
            [nanCount, positiveInfinityCount, negativeInfinityCount].withUnsafeBytes { bytes += $0 }
        }
        finite.digits.withUnsafeBytes { bytes += $0 }
        return bytes
    }

    private var isFinite: Bool { nanCount | positiveInfinityCount | negativeInfinityCount == 0 }

    package var rounded: Double {
        guard !isFinite else { return finite.rounded() }
        if nanCount != 0 || positiveInfinityCount != 0 && negativeInfinityCount != 0 { return .nan }
        return positiveInfinityCount != 0 ? .infinity : -.infinity
    }

    /// For a sum of products of pairs: the sum of the products of their deviations from the two means.
    package func centered(by x: FloatSum, _ y: FloatSum, count: Int64) -> Double {
        guard x.isFinite, y.isFinite, count > 0 else { return .nan }
        return (finite * ExactNumber(Int128(count))).adding(x.finite * y.finite, isNegated: true)
            .rounded(dividedBy: Double(count))
    }

    mutating func add(_ other: FloatSum, isNegated: Bool = false) {
        let sign: Int64 = isNegated ? -1 : 1
        finite = finite.adding(other.finite, isNegated: isNegated)
        nanCount &+= sign &* other.nanCount
        positiveInfinityCount &+= sign &* other.positiveInfinityCount
        negativeInfinityCount &+= sign &* other.negativeInfinityCount
    }

    mutating func add(nonFinite term: Double) {
        if term.isNaN {
            nanCount += 1
        } else if term > 0 {
            positiveInfinityCount += 1
        } else {
            negativeInfinityCount += 1
        }
    }
}
