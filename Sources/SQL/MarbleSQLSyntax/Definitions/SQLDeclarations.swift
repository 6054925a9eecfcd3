package import MarbleQuery

/// The clauses of column definitions that DuckDB lacks or would enforce itself. They are removed from the text that it receives.
package struct SQLDeclarations: Sendable, Equatable {
    /// By the `sqlKey` of their columns.
    package private(set) var identities: [[UInt8]: ColumnIdentity] = [:]
    /// The expressions of generated columns, likewise.
    package private(set) var generations: [[UInt8]: SQLText] = [:]
    /// Those of them whose types DuckDB infers.
    package private(set) var untyped: Set<[UInt8]> = []
    package private(set) var foreignKeys: [ForeignKey] = []

    package var generatesValues: Bool { !identities.isEmpty || !generations.isEmpty }
    package var isEmpty: Bool { !generatesValues && foreignKeys.isEmpty }

    init() {}

    /// Reads the definitions of columns and constraints, and removes the declarations from the cursor's tokens.
    init(removingFrom items: [Range<Int>], by keys: ForeignKeyReader) throws(SQLError) {
        let (input, tokens) = (keys.input, keys.input.tokens)
        var cuts: [SQLTokens.Replacement] = []
        for item in items where !item.isEmpty {
            if let key = try keys.constraint(item) {
                foreignKeys.append(key)
                // DuckDB accepts a trailing comma.
                _ = input.skip(symbol: ",")
                cuts.append((item.lowerBound..<input.position, " "))
                continue
            }
            guard !input.isAt("CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK"),
                let column = input.takeName()
            else { continue }
            while input.position < item.upperBound {
                let start = input.position
                if let key = try keys.clause(of: column) {
                    foreignKeys.append(key)
                    cuts.append((start..<input.position, " "))
                } else if try readGeneration(of: column, input) {
                    let expression = start == item.lowerBound + 1 ? generations[column.sqlKey] : nil
                    if expression != nil { untyped.insert(column.sqlKey) }
                    cuts.append((start..<input.position, expression.map { " AS (\($0)) " } ?? " "))
                } else {
                    input.position = (tokens.closing(start) ?? start) + 1
                }
            }
        }
        input.tokens = tokens.replacing(cuts)
    }

    private mutating func readGeneration(of column: String, _ input: DefinitionCursor)
        throws(SQLError) -> Bool
    {
        let isRepeated = identities[column.sqlKey] != nil || generations[column.sqlKey] != nil
        if let identity = try SequenceReader(input: input).identity() {
            identities[column.sqlKey] = identity
        } else {
            guard input.skip("GENERATED", "ALWAYS", "AS") || input.skip("AS") else { return false }
            guard let expression = input.takeGroup() else {
                throw .syntax(
                    "expected an expression in parentheses after AS in column \"\(column)\"")
            }
            generations[column.sqlKey] = input.tokens[expression]
            _ = input.skip("STORED") || input.skip("VIRTUAL")
        }
        if isRepeated { throw .syntax("column \"\(column)\" has two GENERATED clauses; keep one") }
        return true
    }
}
