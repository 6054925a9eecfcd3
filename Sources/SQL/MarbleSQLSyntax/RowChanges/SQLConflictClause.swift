/// The `ON CONFLICT` of an `INSERT`.
package struct SQLConflictClause: Sendable, Equatable {
    /// The columns of the constraint that it applies to; nil for any constraint.
    package var target: [String]?
    /// The text from `DO` on.
    package var action: SQLText
    /// The columns that `DO UPDATE` sets, unless it sets one to its `excluded` value, which `copiedColumns` has.
    package var computedColumns: [String] = []
    package var copiedColumns: [String] = []
    /// Whether `DO UPDATE` has a `WHERE`.
    package var hasCondition: Bool = false

    /// Reads the target, and leaves the assignments to the caller.
    ///
    /// - Parameter range: begins with `ON CONFLICT`.
    init(_ tokens: SQLTokens, _ range: Range<Int>) throws(SQLError) {
        var position: Int = range.lowerBound + 2
        if tokens.isSymbol(position, "("), let close = tokens.closing(position) {
            target = try tokens.names(between: position, and: close) {
                SQLError.syntax("expected a column name in ON CONFLICT, but found \($0)")
            }
            position = close + 1
        }
        guard !tokens.areWords(position, ["ON", "CONSTRAINT"]) else {
            throw .unsupported(
                "ON CONFLICT ON CONSTRAINT", "list the constraint's columns in parentheses")
        }
        guard !tokens.isWord(position, "WHERE") else {
            throw .unsupported(
                "a conflict target with WHERE", "put the condition after DO UPDATE SET")
        }
        let isIgnoring: Bool =
            tokens.areWords(position, ["DO", "NOTHING"]) && position + 2 == range.upperBound
        guard isIgnoring || tokens.areWords(position, ["DO", "UPDATE", "SET"]) else {
            throw .syntax("expected DO NOTHING or DO UPDATE SET in ON CONFLICT")
        }
        action = tokens[position..<range.upperBound]
    }
}

extension SQLEdit {
    /// What an `INSERT` does that updates the rows it conflicts with: the first clause updates some columns, the second inserts.
    package init(resolvingConflictsOf insert: SQLInsert, updating columns: [String]) {
        let values = Values.listed(columns: columns, expressions: columns.map { _ in nil })
        self.init(
            table: insert.table, alias: insert.alias,
            [.update(values), .insert(.listed(columns: [], expressions: []))])
    }
}
