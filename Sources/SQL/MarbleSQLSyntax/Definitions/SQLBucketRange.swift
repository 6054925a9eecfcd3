/// The clause `FROM '…' TO '…' [FORCE]` of `REFRESH MATERIALIZED VIEW`.
package struct SQLBucketRange: Sendable, Equatable {
    package let start: String
    /// The range excludes it.
    package let end: String
    package let isForced: Bool

    /// Takes the clause; nil if there is none.
    init?(_ input: DefinitionCursor) throws(SQLError) {
        guard input.isAt("FROM", "TO") else { return nil }
        start = try Self.takeBound(after: "FROM", input)
        end = try Self.takeBound(after: "TO", input)
        isForced = input.skip("FORCE")
    }

    private static func takeBound(after word: String, _ input: DefinitionCursor) throws(SQLError)
        -> String
    {
        guard input.skip(word), !input.isAtEnd, let text = input.tokens.string(input.position)
        else {
            throw .syntax(
                "a range requires two string literals, as in FROM '2026-01-01' TO '2026-02-01'")
        }
        input.position += 1
        return text
    }
}
