/// What a kind of statement declares about itself. Nothing has a default, so a new kind must decide each.
package struct StatementTraits: Sendable {
    /// How PostgreSQL's protocol reports the completed statement.
    enum Tag {
        case name, plain(String)
        /// The number of rows follows the words.
        case counted(String)
    }

    package enum Role: Sendable { case reader, writer, admin }

    package enum Effect: Sendable {
        case reads, changesRows
        /// It changes the catalog, and commits the client's transaction before that.
        case defines
        /// It brings a materialized view up to date, which nodes would also do unasked.
        case refreshes
        case changesSetting, beginsOrEnds
        /// It defines, releases or returns to a savepoint.
        case marksTransaction
        /// It concerns at most the state that a connection with PostgreSQL's protocol keeps, such as its cursors.
        case changesConnection

        /// Whether a read-only transaction refuses the statement.
        package var writes: Bool {
            switch self {
            case .changesRows, .defines: true
            case .reads, .refreshes, .changesSetting, .beginsOrEnds, .marksTransaction,
                .changesConnection:
                false
            }
        }
    }

    /// As in the manual.
    package let name: String
    package let tag: CommandTag
    /// The role that a caller needs for the statement's object. `OR REPLACE` requires `admin` instead.
    package let role: Role
    package let effect: Effect

    init(_ name: String, _ tag: Tag, _ role: Role, _ effect: Effect) {
        (self.name, self.role, self.effect) = (name, role, effect)
        self.tag =
            switch tag {
            case .name: CommandTag(words: name, isCounted: false)
            case .plain(let words): CommandTag(words: words, isCounted: false)
            case .counted(let words): CommandTag(words: words, isCounted: true)
            }
    }
}

/// How PostgreSQL's protocol names a completed statement.
package struct CommandTag: Sendable, Equatable {
    package let words: String
    /// Whether the number of rows follows the words.
    package let isCounted: Bool
}
