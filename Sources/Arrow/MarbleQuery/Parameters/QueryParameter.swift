/// A value that stands for a `?` or `$1` in a condition: what JSON has for it.
package enum QueryParameter: Sendable, Equatable {
    case null
    case bool(Bool)
    /// A number as it is written in JSON.
    case number(String)
    case text(String)
}
