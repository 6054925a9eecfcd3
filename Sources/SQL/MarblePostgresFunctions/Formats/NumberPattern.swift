/// The parsed format of a number, such as `FM999,990.00`. Its symbols are those of the locale `C`.
struct NumberPattern {
    enum Item: Equatable {
        case digit, point, comma, currency
        /// These are `MI`, `PL` and `SG`, which have a fixed position.
        case minus, plus, sign
        /// These are `S` and `PR`, which print next to the digits.
        case anchoredSign, brackets
        case byte(UInt8)
    }

    private(set) var items: [Item] = []
    /// The prefix `FM` suppresses padding.
    private(set) var isPadded: Bool = true
    private(set) var wholeCount: Int = 0
    private(set) var fractionCount: Int = 0
    private(set) var hasPoint: Bool = false
    /// This is the first position before the point that shows a leading zero.
    private(set) var firstZero: Int?
    /// This many decimals show even if they are trailing zeros.
    private(set) var fractionCountMin: Int = 0
    /// This is the item that prints a minus, or nil if the minus precedes the digits.
    private(set) var signItem: Item?
    private(set) var isSignTrailing: Bool = false

    private static let keywords: [(text: String, item: Item)] = [
        (".", .point), (",", .comma), ("D", .point), ("G", .comma), ("L", .currency),
        ("MI", .minus), ("PL", .plus), ("PR", .brackets), ("SG", .sign), ("S", .anchoredSign),
    ].flatMap { [($0, $1), ($0.lowercased(), $1)] }
    private static let unsupported: [String] = ["B", "C", "EEEE", "RN", "SP", "TH", "V"]
        .flatMap { [$0, $0.lowercased()] }

    init(_ format: [UInt8]) throws {
        var rest: ArraySlice<UInt8> = format[...]
        while let first = rest.first {
            if rest.take("9") || rest.take("0") {
                try addDigit(isZero: first == 0x30)
            } else if rest.take("FM") || rest.take("fm") {
                isPadded = false
            } else if let text = Self.unsupported.first(where: { rest.take($0) }) {
                throw FunctionError(
                    "the pattern \(text) is not supported for numbers; put literal text in double quotes"
                )
            } else if let item = Self.keywords.first(where: { rest.take($0.text) })?.item {
                try add(item)
            } else {
                items += rest.takeLiteral().map(Item.byte)
            }
        }
        if items.contains(.plus), signItem == .anchoredSign || signItem == .brackets {
            throw FunctionError("the format of a number can have only one sign")
        }
    }

    private mutating func addDigit(isZero: Bool) throws {
        guard signItem != .brackets else { throw FunctionError("digits must be ahead of \"PR\"") }
        items.append(.digit)
        if hasPoint {
            fractionCount += 1
            if isZero { fractionCountMin = fractionCount }
        } else {
            if isZero { firstZero = firstZero ?? wholeCount }
            (wholeCount, isSignTrailing) = (wholeCount + 1, false)
        }
    }

    private mutating func add(_ item: Item) throws {
        items.append(item)
        switch item {
        case .point:
            guard !hasPoint else { throw FunctionError("multiple decimal points") }
            hasPoint = true
        case .minus, .sign, .anchoredSign, .brackets:
            guard signItem == nil else {
                throw FunctionError("the format of a number can have only one sign")
            }
            (signItem, isSignTrailing) = (item, true)
        default: break
        }
    }
}
