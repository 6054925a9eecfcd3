/// A piece of a condition's text that means something by itself.
struct ConditionToken: Sendable {
    enum Kind: Sendable, Equatable {
        /// A word that can't be a column's name unless it is quoted.
        case keyword(Keyword)
        /// Any other word without quotes.
        case word(String)
        /// A name in double quotes.
        case name(String)
        /// A text in single quotes.
        case text(String)
        /// Digits, with point and exponent, without a sign.
        case number(String)
        /// What `x'…'` stands for.
        case bytes([UInt8])
        /// `?` or `$1`: the parameter's number, from 1.
        case parameter(Int)
        case order(ValueOrders)
        case leftParenthesis, rightParenthesis, comma, point, plus, minus
        case end
    }

    enum Keyword: String, Sendable {
        case and, or, not, `is`, `in`, null, `true`, `false`, between, like, ilike
    }

    let kind: Kind
    /// The bytes of the text that it was read from.
    let range: Range<Int>
}
