/// An error or notice as PostgreSQL's clients receive it.
package struct WireError: Error {
    package let state: SQLState
    package let message: String
    /// Where it occurred, such as the line of a `COPY`.
    package var context: String?
    /// The function of PostgreSQL by whose name drivers recognize it.
    package var routine: String?

    package init(_ state: SQLState, _ message: String) {
        (self.state, self.message) = (state, message)
    }
}
