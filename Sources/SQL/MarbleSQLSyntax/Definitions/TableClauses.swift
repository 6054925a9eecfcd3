/// Reads the clauses that apply to a table as a whole: `PARTITIONED BY (…)` and `WITH (…)`.
///
/// DuckDB never receives them, because its versions differ in whether they reject or ignore them.
struct TableClauses {
    let input: DefinitionCursor
    private var tokens: SQLTokens { input.tokens }

    private static let partitionOption = "partition_by"
    private static let repeatedKey: SQLError = .syntax(
        "the partition key is specified more than once; keep one of them")
    private static let starWithColumns: SQLError = .syntax(
        "a partition key can't combine * with columns; specify primary key columns, or only * for a table without a primary key"
    )

    /// Takes the clauses of a `CREATE`, whose options may have some names.
    func take(_ names: [String]) throws(SQLError) -> (SQLPartitionKey?, [SQLTableOption]) {
        var keys: [SQLPartitionKey] = []
        var options: [SQLTableOption] = []
        while true {
            while input.skip("PARTITIONED", "BY") { keys.append(try takePartitionKey()) }
            guard tokens.isSymbol(input.position + 1, "("), input.skip("WITH") else { break }
            for item in try takeList(after: "WITH") {
                if isPartitionOption(item) {
                    keys.append(try partitionOption(item))
                } else {
                    try options.add(SQLTableOption(item, in: tokens, hasValue: true, among: names))
                }
            }
        }
        guard keys.count <= 1 else { throw Self.repeatedKey }
        return (keys.first, options)
    }

    /// An action of `ALTER TABLE` that sets or resets the partition key or options; nil for another action.
    func action(_ names: [String] = SQLTableOption.names) throws(SQLError) -> SQLAlteration.Action?
    {
        let isSet = input.skip("SET")
        guard isSet || input.skip("RESET") else { return nil }
        if input.skip("PARTITIONED", "BY") { return try partitioning(by: [], isSet: isSet) }
        guard tokens.isSymbol(input.position, "(") else { return nil }
        let items = try takeList(after: isSet ? "SET" : "RESET")
        if items.contains(where: isPartitionOption) {
            return try partitioning(by: items, isSet: isSet)
        }
        var options: [SQLTableOption] = []
        for item in items {
            try options.add(SQLTableOption(item, in: tokens, hasValue: isSet, among: names))
        }
        try expectEnd(after: "the options")
        return .options(options)
    }

    /// - Parameter options: empty after `PARTITIONED BY`.
    private func partitioning(by options: [Range<Int>], isSet: Bool) throws(SQLError)
        -> SQLAlteration.Action
    {
        let clause = options.isEmpty ? "PARTITIONED BY" : "(\(Self.partitionOption))"
        guard isSet else {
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
        let keys = try options.isEmpty ? [takePartitionKey()] : options.map(partitionOption)
        guard keys.count == 1 else { throw Self.repeatedKey }
        try expectEnd(after: "SET \(clause)")
        return .partition(keys[0])
    }

    private func expectEnd(after clause: String) throws(SQLError) {
        guard !input.isAtEnd else { return }
        throw .syntax(
            "expected the end of the statement after \(clause); run other actions as separate statements"
        )
    }

    private func isPartitionOption(_ item: Range<Int>) -> Bool {
        tokens.name(item.lowerBound)?.sqlKey == Self.partitionOption.sqlKey
            && (item.count == 1 || tokens.isSymbol(item.lowerBound + 1, "="))
    }

    /// The items of a list in parentheses, of which none is empty.
    private func takeList(after clause: String) throws(SQLError) -> [Range<Int>] {
        guard let list = input.takeGroup(), tokens.isSymbol(list.upperBound, ")")
        else { throw .syntax("expected a list in parentheses after \(clause)") }
        let items = tokens.items(list, depth: 1)
        guard !items.contains(where: \.isEmpty) else {
            throw .syntax("the list after \(clause) is empty, or has an empty item")
        }
        return items
    }

    private func takePartitionKey() throws(SQLError) -> SQLPartitionKey {
        let items = try takeList(after: "PARTITIONED BY")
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
        guard case .word(let word) = tokens.kind(position) else { return false }
        return word.utf8.first.map("0123456789".utf8.contains) == true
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
