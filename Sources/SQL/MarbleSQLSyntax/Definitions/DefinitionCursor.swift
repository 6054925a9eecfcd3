/// The position that the readers of one DDL statement share, and the phrases that many statements have.
final class DefinitionCursor {
    var tokens: SQLTokens
    let path: SQLSearchPath
    var position: Int = 0

    init(_ tokens: SQLTokens, path: SQLSearchPath) { (self.tokens, self.path) = (tokens, path) }

    var end: Int { tokens.tokens.count }
    var isAtEnd: Bool { position >= end }
    var rest: SQLText { tokens[position..<end] }
    var isAtQuery: Bool { tokens.beginsQuery(position) || tokens.isSymbol(position, "(") }

    /// Whether the next token is one of some words.
    func isAt(_ words: String...) -> Bool { words.contains { tokens.isWord(position, $0) } }

    func skip(_ words: String...) -> Bool { tokens.skip(words, at: &position) }

    func skip(symbol: Character) -> Bool {
        guard tokens.isSymbol(position, symbol) else { return false }
        position += 1
        return true
    }

    /// The unread text before some last words; nil if the statement ends otherwise.
    func rest(before words: String...) -> SQLText? {
        let start = end - words.count
        return start > position && tokens.areWords(start, words) ? tokens[position..<start] : nil
    }

    func takeName() -> String? {
        guard let name = tokens.name(position) else { return nil }
        position += 1
        return name
    }

    /// The parts of a dotted name.
    func takeParts(_ expected: String) throws(SQLError) -> [String] {
        guard let (parts, next) = tokens.dottedName(at: position) else {
            throw .syntax("expected \(expected)")
        }
        position = next
        return parts
    }

    func takeTableName() throws(SQLError) -> [String] { try tokens.takeTableName(at: &position) }

    /// The stored name of an existing table.
    func takeTable() throws(SQLError) -> String { try path.existing(takeTableName()) }

    /// The tokens between two parentheses; nil if none opens here.
    func takeGroup() -> Range<Int>? {
        guard tokens.isSymbol(position, "("), let close = tokens.closing(position) else {
            return nil
        }
        defer { position = close + 1 }
        return position + 1..<close
    }

    /// A list of names in parentheses; empty if there is no list.
    ///
    /// - Parameter message: describes an item that isn't a name.
    func takeNames(_ message: (String) -> String) throws(SQLError) -> [String] {
        guard let list = takeGroup() else { return [] }
        return try tokens.names(between: list.lowerBound - 1, and: list.upperBound) {
            SQLError.syntax(message($0))
        }
    }

    /// Takes `IF NOT EXISTS`, and combines it with the statement's `OR REPLACE`.
    func takeIfExists() throws(SQLError) -> SQLObjectChange.IfExists {
        let isReplacing = tokens.areWords(1, ["OR", "REPLACE"])
        guard skip("IF", "NOT", "EXISTS") else { return isReplacing ? .replace : .fail }
        guard !isReplacing else { throw .syntax("OR REPLACE can't be combined with IF NOT EXISTS") }
        return .keep
    }

    /// Takes `CASCADE` or `RESTRICT`, and returns whether it was `CASCADE`.
    func takeCascade() -> Bool { !skip("RESTRICT") && skip("CASCADE") }

    /// - Parameter last: the part of the statement that has just been read.
    func expectEnd(
        of subject: String, after last: String? = nil,
        _ remedy: String = "end the statement before that"
    ) throws(SQLError) {
        guard !isAtEnd else { return }
        throw .unsupported("\(subject) with \(rest)\(last.map { " after \($0)" } ?? "")", remedy)
    }

    func expectEndAfterTable(of subject: String) throws(SQLError) {
        try expectEnd(of: subject, after: "the table name", "specify one table per statement")
    }
}
