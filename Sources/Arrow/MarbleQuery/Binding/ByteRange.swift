/// The texts or binary from `lower`, included, to `upper`, not included.
struct ByteRange: Sendable, Equatable {
    var lower: [UInt8]
    /// Nil if there is no end.
    var upper: [UInt8]?

    static let all = ByteRange(lower: [], upper: nil)

    init(lower: [UInt8], upper: [UInt8]?) {
        self.lower = lower
        self.upper = upper
    }

    /// Those that begin with a text.
    init(prefix: [UInt8]) {
        self.init(lower: prefix, upper: ByteOrder.end(ofThoseWith: prefix))
    }

    /// Those that stand to a value in one of the orders. Less and greater without equal are no range:
    /// for these it traps.
    init(_ orders: ValueOrders, _ value: [UInt8]) {
        // Nothing comes between a value and the same one with a zero byte behind it.
        let next = value + [0]
        switch orders {
        case .less: self.init(lower: [], upper: value)
        case [.less, .equal]: self.init(lower: [], upper: next)
        case .equal: self.init(lower: value, upper: next)
        case [.greater, .equal]: self.init(lower: value, upper: nil)
        case .greater: self.init(lower: next, upper: nil)
        default: preconditionFailure("\(orders.rawValue) is not a range")
        }
    }

    var isEmpty: Bool {
        upper.map { !ByteOrder.isLess(lower, $0) } ?? false
    }

    /// The only value, if there is only one.
    var value: [UInt8]? {
        guard let upper, upper.count == lower.count + 1, upper.last == 0, upper.starts(with: lower)
        else { return nil }
        return lower
    }

    func intersection(_ other: ByteRange) -> ByteRange {
        let ends = [upper, other.upper].compactMap { $0 }
        return ByteRange(
            lower: ByteOrder.isLess(lower, other.lower) ? other.lower : lower,
            upper: ends.min(by: ByteOrder.isLess))
    }
}
