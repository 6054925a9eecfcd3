internal import MarbleQuery

/// Applies the search path to the calls of `nextval`, so that a default or view means the same sequence in every session.
package enum SequenceReferences {
    package static let needsLiteral: SQLError = .unsupported(
        "nextval() with this argument", "pass the sequence's name as a string literal")

    /// The text with stored names.
    static func resolved(in tokens: SQLTokens, path: SQLSearchPath) throws(SQLError) -> SQLTokens {
        var replacements: [(range: Range<Int>, text: String)] = []
        for position in tokens.tokens.indices {
            guard tokens.isSymbol(position + 1, "("),
                let word = tokens.name(position)?.uppercased(),
                word == "NEXTVAL" || word == "CURRVAL" || word == "SETVAL",
                tokens.name(position + 2) == nil,
                !tokens.isUnbalanced
            else { continue }
            guard word == "NEXTVAL" else {
                throw .unsupported(
                    "\(word.lowercased())()",
                    "read generated values with RETURNING, and change a sequence with ALTER SEQUENCE … RESTART"
                )
            }
            guard let argument = tokens.string(position + 2), tokens.isSymbol(position + 3, ")"),
                let parts = SequenceCall.parts(of: argument)
            else { throw needsLiteral }
            let stored: String = try path.existing(parts, in: .sequences)
            if stored.sqlKey != SequenceCall.storedName(argument).sqlKey {
                replacements.append(
                    (position + 2..<position + 3, SequenceCall.argument(for: [stored])))
            }
        }
        return tokens.replacing(replacements)
    }
}
