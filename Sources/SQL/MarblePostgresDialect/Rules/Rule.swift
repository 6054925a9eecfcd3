/// Translates one overload of a function, operator or cast (`docs/internals/postgresql-dialect.md`).
struct Rule: Sendable {
    /// Describes the arguments that a parameter accepts.
    enum Accepted: Sendable, Equatable {
        case type(ValueType)
        /// This accepts anything, and doesn't convert it.
        case any
        /// All arguments for these two are converted to a common type, or to an array of it.
        case element, elements
        /// This accepts anything but an array, and casts it to `text`.
        case printable
        /// These convert a value, or each item of an array, to the text that a client would receive.
        case output, outputs
        /// These convert a value to the text of its JSON. The second one also converts null.
        case json, jsonItem
        /// This converts a value to whether it is null.
        case nullness
    }

    /// Restricts a parameter to some arguments of its type.
    enum Restriction: Sendable, Equatable {
        case literal
        /// The argument is an array or a row.
        case nested
        /// The argument is a literal number with that property.
        case nonzero, natural
        /// The argument is a `numeric` of at most that scale.
        case scaleMax(Int)
        /// The argument is one of these strings in any case, or a number with these digits.
        case oneOf([String])
    }

    struct Parameter: Sendable {
        let name: String
        var accepted: Accepted = .any
        var restriction: Restriction?
        var isVariadic: Bool = false
        var defaultText: String?
    }

    /// Derives the scale of a `numeric` result from integers and the names of parameters.
    struct Scale: Sendable {
        var terms: [String] = []
        /// Otherwise, the largest term counts.
        var isSum: Bool = false
        var isFixed: Bool = true
    }

    enum Shape: Sendable {
        case value
        /// The body is a list with an item for each row.
        case set
        /// The body is a query with these columns. A column without a name gets that of the function.
        case table([(name: String?, type: ValueType)])
    }

    enum Body: Sendable {
        /// DuckDB has the same function, so only the arguments are converted.
        case same
        /// The call is refused with this advice.
        case refused(String)
        case template(Template)
    }

    var parameters: [Parameter] = []
    var result: Accepted = .any
    var scale: Scale?
    var shape: Shape = .value
    /// In `FROM`, the column of a set has this name instead of the function's.
    var columnName: String?
    var isVolatile: Bool = false
    /// Whether the rule also applies in the default dialect, where DuckDB would refuse the call.
    var appliesEverywhere: Bool = false
    var body: Body = .same

    var isTable: Bool { if case .table = shape { true } else { false } }
}
