package import MarbleQuery

/// The clauses of column definitions that DuckDB lacks or would enforce itself. They are removed from the text that it receives.
package struct SQLDeclarations: Sendable, Equatable {
    /// By the `sqlKey` of their columns.
    package private(set) var identities: [[UInt8]: ColumnIdentity] = [:]
    /// The expressions of generated columns, likewise.
    package private(set) var generations: [[UInt8]: String] = [:]
    /// Those of them whose types DuckDB infers.
    package private(set) var untyped: Set<[UInt8]> = []
    package private(set) var foreignKeys: [ForeignKey] = []

    package var generatesValues: Bool { !identities.isEmpty || !generations.isEmpty }
    package var isEmpty: Bool { !generatesValues && foreignKeys.isEmpty }

    /// Reads the definitions of columns and constraints.
    ///
    /// - Returns: the statement without the declarations; nil if it has none.
    mutating func read(_ items: [Range<Int>], by keys: ForeignKeyReader) throws(SQLError)
        -> SQLTokens?
    {
        let tokens: SQLTokens = keys.tokens
        var cuts: [(range: Range<Int>, text: String)] = []
        for item in items where !item.isEmpty {
            if let key = try keys.constraint(item) {
                foreignKeys.append(key)
                // DuckDB accepts a trailing comma.
                cuts.append(
                    (
                        item.lowerBound..<item.upperBound
                            + (tokens.isSymbol(item.upperBound, ",") ? 1 : 0), " "
                    ))
                continue
            }
            guard let column = tokens.name(item.lowerBound),
                !tokens.isWord(item.lowerBound, "CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK")
            else { continue }
            var position: Int = item.lowerBound + 1
            while position < item.upperBound {
                let start: Int = position
                if let key = try keys.clause(of: column, at: &position) {
                    foreignKeys.append(key)
                    cuts.append((start..<position, " "))
                } else if try readGeneration(of: column, tokens, at: &position) {
                    let expression: String? =
                        start == item.lowerBound + 1 ? generations[column.sqlKey] : nil
                    if expression != nil { untyped.insert(column.sqlKey) }
                    cuts.append((start..<position, expression.map { " AS (\($0)) " } ?? " "))
                } else {
                    position = (tokens.closing(position) ?? position) + 1
                }
            }
        }
        return cuts.isEmpty ? nil : tokens.replacing(cuts)
    }

    private mutating func readGeneration(
        of column: String, _ tokens: SQLTokens, at position: inout Int
    ) throws(SQLError) -> Bool {
        var reader: SequenceOptionReader = SequenceOptionReader(tokens: tokens, position: position)
        let isRepeated: Bool = identities[column.sqlKey] != nil || generations[column.sqlKey] != nil
        if let identity = try reader.identity() {
            identities[column.sqlKey] = identity
        } else {
            guard reader.skip("GENERATED", "ALWAYS", "AS") || reader.skip("AS") else {
                return false
            }
            guard tokens.isSymbol(reader.position, "("), let close = tokens.closing(reader.position)
            else {
                throw .syntax(
                    "expected an expression in parentheses after AS in column \"\(column)\"")
            }
            generations[column.sqlKey] = tokens.text(reader.position + 1..<close)
            reader.position = close + 1
            _ = reader.skip("STORED") || reader.skip("VIRTUAL")
        }
        guard !isRepeated else {
            throw .syntax("column \"\(column)\" has two GENERATED clauses; keep one")
        }
        position = reader.position
        return true
    }
}
