/// `SAVEPOINT`, `RELEASE` or `ROLLBACK TO`.
package struct SQLSavepointChange: Sendable, Equatable {
    package enum Action: Sendable { case define, release, rollBack }

    package let action: Action
    /// In lowercase, unless it was quoted.
    package let name: String

    private static let nameByteCountMax: Int = 255

    /// Nil for any other statement.
    init?(_ tokens: SQLTokens) throws(SQLError) {
        var position = 1
        switch tokens.word(0) {
        case "SAVEPOINT": action = .define
        case "RELEASE": action = .release
        case "ROLLBACK":
            if tokens.isWord(position, "TRANSACTION", "WORK") { position += 1 }
            guard tokens.skip(["TO"], at: &position) else { return nil }
            action = .rollBack
        default: return nil
        }
        let last = tokens.tokens.count - 1
        if action != .define, position < last { _ = tokens.skip(["SAVEPOINT"], at: &position) }
        guard position == last, let name = tokens.sessionObjectName(last), !tokens.isUnbalanced,
            name.utf8.count <= Self.nameByteCountMax
        else {
            throw .syntax("a savepoint needs one name of at most \(Self.nameByteCountMax) bytes")
        }
        self.name = name
    }
}

extension SQLTokens {
    /// The name of a savepoint, cursor or prepared statement. As in PostgreSQL, only quotes preserve its case.
    func sessionObjectName(_ position: Int) -> String? {
        guard let word = word(position) else {
            return name(position).flatMap { $0.isEmpty ? nil : $0 }
        }
        return word.first?.isNumber == true ? nil : word.lowercased()
    }
}
