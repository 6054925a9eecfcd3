/// Where a value stands among the whole numbers of 256 bits, which columns' values are taken as.
package enum NumberPlace: Sendable, Equatable {
    case belowAll
    /// It is this number, which isn't the least one.
    case at(ArrowInt256)
    /// It lies between this number and the next one.
    case after(ArrowInt256)
    case aboveAll
}

extension ArrowInt256 {
    /// The next smaller number. That of the least one is the greatest.
    package var predecessor: ArrowInt256 {
        ArrowInt256(high: low == 0 ? high &- 1 : high, low: low &- 1)
    }

    /// The next greater number. That of the greatest one is the least.
    package var successor: ArrowInt256 {
        let low = low &+ 1
        return ArrowInt256(high: low == 0 ? high &+ 1 : high, low: low)
    }
}
