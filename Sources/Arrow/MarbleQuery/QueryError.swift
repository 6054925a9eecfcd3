/// Why a text is no condition that can be run over a table.
package struct QueryError: Error, Sendable, Equatable, CustomStringConvertible {
    /// What is wrong, where, and what to do about it.
    package let message: String
    /// The character of the text that it begins at, counted from 1; nil if it is about no single place.
    package let position: Int?

    init(_ flaw: String, at position: Int? = nil) {
        message = position.map { "character \($0): \(flaw)" } ?? flaw
        self.position = position
    }

    package var description: String { message }
}
