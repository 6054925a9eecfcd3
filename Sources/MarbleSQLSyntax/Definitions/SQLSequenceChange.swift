package import MarbleQuery

/// A `CREATE`, `ALTER` or `DROP SEQUENCE`.
package struct SQLSequenceChange: Sendable, Equatable {
    package enum Action: Sendable, Equatable {
        case create(SequenceDefinition, isReplacing: Bool)
        /// Nil stands for the start value.
        case restart(Int64?)
        case drop(isCascading: Bool)
    }

    /// The stored name.
    package var name: String
    package var action: Action
    /// `IF NOT EXISTS` or `IF EXISTS`.
    package var isConditional: Bool

    package var creates: Bool { if case .create = action { true } else { false } }
    /// Whether it leaves existing sequences as they are.
    package var onlyCreates: Bool { if case .create(_, false) = action { true } else { false } }

    /// Nil for any other statement.
    init?(_ tokens: SQLTokens, path: SQLSearchPath) throws(SQLError) {
        guard tokens.isWord(0, "CREATE", "ALTER", "DROP") else { return nil }
        let creates: Bool = tokens.isWord(0, "CREATE")
        var reader: SequenceOptionReader = SequenceOptionReader(tokens: tokens, position: 1)
        let isReplacing: Bool = creates && reader.skip("OR", "REPLACE")
        let isTemporary: Bool = creates && tokens.takeTemporary(at: &reader.position)
        guard reader.skip("SEQUENCE") else { return nil }
        isConditional = creates ? reader.skip("IF", "NOT", "EXISTS") : reader.skip("IF", "EXISTS")
        guard !isReplacing || !isConditional else {
            throw .syntax("OR REPLACE can't be combined with IF NOT EXISTS")
        }
        guard let (parts, next) = tokens.dottedName(at: reader.position) else {
            throw .syntax("expected a name after SEQUENCE")
        }
        reader.position = next
        name =
            try creates
            ? path.created(parts, isTemporary: isTemporary) : path.existing(parts, in: .sequences)
        let end: Int = tokens.tokens.count
        if creates {
            action = .create(try reader.options(until: end), isReplacing: isReplacing)
        } else if tokens.isWord(0, "DROP") {
            action = .drop(isCascading: !reader.skip("RESTRICT") && reader.skip("CASCADE"))
        } else if reader.skip("RESTART") {
            action = .restart(try reader.restartValue())
        } else {
            throw .unsupported(
                "ALTER SEQUENCE without RESTART",
                "use CREATE OR REPLACE SEQUENCE with a START above the values in use")
        }
        guard reader.position == end else {
            throw .unsupported(
                "\(tokens.text(reader.position..<end)) at the end of this statement",
                "specify one sequence and one action")
        }
    }
}
