import MarbleArrow

/// The whole numbers from `lower` to `upper`, both included; none if `lower` is greater.
struct NumberRange: Sendable, Equatable {
    var lower: ArrowInt256
    var upper: ArrowInt256

    static let none = NumberRange(lower: ArrowInt256(1), upper: ArrowInt256(0))

    var isEmpty: Bool { upper < lower }

    func contains(_ number: ArrowInt256) -> Bool {
        !(number < lower || upper < number)
    }

    func intersection(_ other: NumberRange) -> NumberRange {
        NumberRange(lower: max(lower, other.lower), upper: min(upper, other.upper))
    }

    /// Those that stand to a value in one of the orders: `[.less]` gives those below it. Less and
    /// greater without equal are no range: for these it traps.
    func numbers(_ orders: ValueOrders, _ place: NumberPlace) -> NumberRange {
        let (below, upTo) = (
            numbers(upTo: place, itself: false), numbers(upTo: place, itself: true)
        )
        switch orders {
        case .less: return below
        case [.less, .equal]: return upTo
        case .greater: return numbers(behind: upTo)
        case [.greater, .equal]: return numbers(behind: below)
        case .equal:
            guard case .at(let number) = place, contains(number) else { return .none }
            return NumberRange(lower: number, upper: number)
        default: preconditionFailure("\(orders.rawValue) is not a range")
        }
    }

    /// Those below a value, and the value if it is one of them and wanted.
    private func numbers(upTo place: NumberPlace, itself: Bool) -> NumberRange {
        let last: ArrowInt256
        switch place {
        case .belowAll: return .none
        case .aboveAll: return self
        case .after(let number): last = number
        case .at(let number): last = itself ? number : number.predecessor
        }
        return last < lower ? .none : NumberRange(lower: lower, upper: min(last, upper))
    }

    /// Those that come behind others, which begin where these do.
    private func numbers(behind others: NumberRange) -> NumberRange {
        if others.isEmpty { return self }
        return others.upper == upper
            ? .none : NumberRange(lower: others.upper.successor, upper: upper)
    }
}
