/// How one value may stand to another for a comparison of the two to be true.
struct ValueOrders: OptionSet, Sendable, Hashable {
    let rawValue: UInt8

    static let less = ValueOrders(rawValue: 1)
    static let equal = ValueOrders(rawValue: 2)
    static let greater = ValueOrders(rawValue: 4)

    /// The same comparison with its sides exchanged.
    var flipped: ValueOrders {
        var flipped = intersection(.equal)
        if contains(.less) { flipped.insert(.greater) }
        if contains(.greater) { flipped.insert(.less) }
        return flipped
    }

    /// Whether they include an order: negative for less, zero for equal, positive for greater.
    @inline(__always)
    func includes(_ order: Int) -> Bool {
        rawValue >> UInt8(truncatingIfNeeded: order.signum() &+ 1) & 1 != 0
    }
}

extension ValueOrders: CustomStringConvertible {
    /// The comparison as SQL writes it.
    var description: String {
        switch self {
        case .equal: "="
        case .less: "<"
        case .greater: ">"
        case [.less, .equal]: "<="
        case [.greater, .equal]: ">="
        default: "<>"
        }
    }
}
