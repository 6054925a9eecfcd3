/// Reads the clauses that apply to a table as a whole: `PARTITIONED BY (…)` and `WITH (…)`.
///
/// DuckDB never receives them, because its versions differ in whether they reject or ignore them.
struct TableClauses {
    let tokens: SQLTokens

    private static let partitionOption = "partition_by"

    /// Reads the clauses of a `CREATE TABLE` that begin at `position`, and advances it past them.
    func take(at position: inout Int, among names: [String] = SQLTableOption.names)
        throws(SQLError) -> (
            key: SQLPartitionKey?, options: [SQLTableOption]
        )
    {
        var keys: [SQLPartitionKey] = []
        var options: [SQLTableOption] = []
        while true {
            if isPartitionClause(position) {
                position += 2
                keys.append(try partitionKey(takeList(at: &position, after: "PARTITIONED BY")))
            } else if tokens.isWord(position, "WITH"), tokens.isSymbol(position + 1, "(") {
                position += 1
                for item in try takeList(at: &position, after: "WITH") {
                    if isPartitionOption(item) {
                        keys.append(try partitionOption(item))
                    } else {
                        try options.add(
                            SQLTableOption(item, in: tokens, hasValue: true, among: names))
                    }
                }
            } else {
                break
            }
        }
        guard keys.count <= 1 else { throw Self.repeatedKey }
        return (keys.first, options)
    }

    /// Refuses a `CREATE TABLE … AS` whose partition key is misplaced, or needs a primary key.
    func checkCreation(_ key: SQLPartitionKey?, query: Range<Int>) throws(SQLError) {
        guard !query.contains(where: { tokens.tokens[$0].depth == 0 && isPartitionClause($0) })
        else { throw .syntax("PARTITIONED BY follows the query; move it before AS") }
        guard case .columns? = key else { return }
        throw SQLError(
            .invalid,
            "CREATE TABLE … AS creates a table without a primary key, which can't be partitioned by columns; use PARTITIONED BY (*), or create the table with a PRIMARY KEY and fill it with INSERT … SELECT"
        )
    }

    /// The partition key that an action of `ALTER TABLE` sets; nil for an action that isn't about the partition key.
    func partitionKey(setAt action: Int) throws(SQLError) -> SQLPartitionKey? {
        guard tokens.isWord(action, "SET", "RESET") else { return nil }
        var position = action + 1
        var options: [Range<Int>] = []
        if !isPartitionClause(position) {
            options = (try? takeList(at: &position, after: "SET")) ?? []
            guard options.contains(where: isPartitionOption) else { return nil }
        }
        let clause = options.isEmpty ? "PARTITIONED BY" : "(\(Self.partitionOption))"
        guard tokens.isWord(action, "SET") else {
            throw .unsupported(
                "ALTER TABLE … RESET \(clause)",
                "a table's partitioning can't be removed. Create an ordinary table, copy the rows into it, and rename it"
            )
        }
        for item in options where !isPartitionOption(item) {
            let other = try SQLTableOption(item, in: tokens, hasValue: true)
            throw .syntax(
                "\(Self.partitionOption) can't be set together with \(other.name); run separate statements"
            )
        }
        var keys = try options.map { (item) throws(SQLError) in try partitionOption(item) }
        if options.isEmpty {
            position += 2
            keys = [try partitionKey(takeList(at: &position, after: clause))]
        }
        guard keys.count == 1 else { throw Self.repeatedKey }
        guard position == tokens.tokens.count else {
            throw .syntax(
                "expected the end of the statement after SET \(clause); run other actions as separate statements"
            )
        }
        return keys.first
    }

    /// The options of an action `SET (…)` or `RESET (…)` of `ALTER TABLE`; nil for another action.
    func options(changedAt action: Int) throws(SQLError) -> [SQLTableOption]? {
        guard tokens.isWord(action, "SET", "RESET"), tokens.isSymbol(action + 1, "(") else {
            return nil
        }
        let isSet: Bool = tokens.isWord(action, "SET")
        var position: Int = action + 1
        var options: [SQLTableOption] = []
        for item in try takeList(at: &position, after: isSet ? "SET" : "RESET") {
            try options.add(SQLTableOption(item, in: tokens, hasValue: isSet))
        }
        guard position == tokens.tokens.count else {
            throw .syntax(
                "expected the end of the statement after the options; run other actions as separate statements"
            )
        }
        return options
    }

    private static var repeatedKey: SQLError {
        .syntax("the partition key is specified more than once; keep one of them")
    }

    private func isPartitionClause(_ position: Int) -> Bool {
        tokens.areWords(position, ["PARTITIONED", "BY"])
    }

    private func isPartitionOption(_ item: Range<Int>) -> Bool {
        tokens.name(item.lowerBound)?.sqlKey == Self.partitionOption.sqlKey
            && (item.count == 1 || tokens.isSymbol(item.lowerBound + 1, "="))
    }

    /// The items of the parenthesized list at `position`, of which none is empty.
    private func takeList(
        at position: inout Int, after clause: String
    ) throws(SQLError) -> [Range<Int>] {
        guard tokens.isSymbol(position, "("), let close = tokens.closing(position),
            tokens.isSymbol(close, ")")
        else { throw .syntax("expected a list in parentheses after \(clause)") }
        let items = tokens.items(position + 1..<close, depth: 1)
        guard !items.contains(where: \.isEmpty) else {
            throw .syntax("the list after \(clause) is empty, or has an empty item")
        }
        position = close + 1
        return items
    }

    private func partitionKey(_ items: [Range<Int>]) throws(SQLError) -> SQLPartitionKey {
        var names: [String] = []
        for item in items {
            if item.count == 1, tokens.isSymbol(item.lowerBound, "*") {
                guard items.count == 1 else { throw Self.starWithColumns }
                return .keyless
            }
            guard item.count == 1, let name = tokens.name(item.lowerBound),
                !isNumber(item.lowerBound)
            else {
                throw .unsupported(
                    "PARTITIONED BY with the expression \(tokens.text(item))",
                    "specify names of primary key columns, or * for a table without a primary key")
            }
            names.append(name)
        }
        return .columns(names)
    }

    private func isNumber(_ position: Int) -> Bool {
        guard case .word(let word) = tokens.tokens[position].kind else { return false }
        return word.utf8.first.map("0123456789".utf8.contains) == true
    }

    private static var starWithColumns: SQLError {
        .syntax(
            "a partition key can't combine * with columns; specify primary key columns, or only * for a table without a primary key"
        )
    }

    /// `partition_by = 'a, b'`.
    private func partitionOption(_ item: Range<Int>) throws(SQLError) -> SQLPartitionKey {
        let value = item.count == 3 ? tokens.string(item.lowerBound + 2) : nil
        let space = UInt8(ascii: " ")
        let names = (value ?? "").utf8
            .split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
            .map { part -> String in
                var name = part.drop { $0 == space }
                while name.last == space { name.removeLast() }
                return String(decoding: name, as: UTF8.self)
            }
        guard !names.contains("") else {
            throw .syntax(
                "\(Self.partitionOption) requires a string literal with comma-separated column names, such as \(Self.partitionOption) = 'a, b', or '*'"
            )
        }
        guard names.contains("*") else { return .columns(names) }
        guard names.count == 1 else { throw Self.starWithColumns }
        return .keyless
    }
}
