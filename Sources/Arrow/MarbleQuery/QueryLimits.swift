/// What a condition may have at most, so that no text from outside takes long to read or to run.
package enum QueryLimits {
    /// How long a condition may be, in bytes of UTF-8.
    package static let textByteCountMax = 65_536
    /// How long the texts and numbers of parameters may be together, in bytes, each counted as often as
    /// the condition names it.
    package static let parameterByteCountMax = 16 << 20
    /// How deep parentheses and `not` may stand inside of each other.
    package static let nestingDepthMax = 100
    /// How many values a list behind `in` may have.
    package static let listItemCountMax = 10_000
    /// How long the pattern behind `like` may be, in characters.
    package static let patternCharacterCountMax = 4096
    /// How many keys are named one by one instead of by their bounds.
    package static let keyPointCountMax = 65_536
}
