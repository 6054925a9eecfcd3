package import MarbleArrow

/// An option in `WITH (…)`, `SET (…)` or `RESET (…)`, other than the partition key. The database checks its value.
package struct SQLTableOption: Sendable, Equatable {
    /// In lowercase.
    package var name: String
    /// Nil in `RESET`.
    package var value: String?

    private static let columnOptions: Set<String> = [
        "retention_column", "version_column", "watermark_column",
    ]
    package static let names: [String] = [
        "retention", "retention_column", "keep_changes", "keep_changes_bytes", "compression",
        "add_columns", "version_column", "watermark_column", "watermark_delay",
        "watermark_max_ahead", "idle_after",
    ]

    /// Reads an item of the list: `name = 'value'`, or only a name. A number, `true` and `false` need no quotes.
    init(_ item: Range<Int>, in tokens: SQLTokens, hasValue: Bool, among names: [String] = names)
        throws(SQLError)
    {
        let equals: Int = item.first { tokens.isSymbol($0, "=") } ?? item.upperBound
        guard equals > item.lowerBound else { throw .syntax("expected an option name before =") }
        let given: String? = equals == item.lowerBound + 1 ? tokens.name(item.lowerBound) : nil
        guard let name = names.first(where: { $0.sqlKey == given?.sqlKey }) else {
            if ["connector", "kafka_topic"].contains(given?.lowercased()) {
                throw .unsupported(
                    "a table with a connector",
                    "create a plain table, and use CREATE SOURCE or CREATE SINK; see docs/usage/connectors.md"
                )
            }
            throw .unsupported(
                "the table option \(tokens.text(item.lowerBound..<equals))",
                "the options are partition_by, \(names.joined(separator: ", "))")
        }
        self.name = name
        guard hasValue else {
            guard item.count == 1 else { throw .syntax("RESET takes option names without values") }
            return
        }
        if item.count == 3 {
            let word: String = tokens.text(equals + 1..<item.upperBound)
            let isBare: Bool =
                tokens.isWord(equals + 1, "TRUE", "FALSE")
                || word.utf8.allSatisfy("0123456789".utf8.contains)
            value = isBare ? word : tokens.string(equals + 1)
        }
        guard value != nil else {
            throw .syntax("\(name) requires a string literal, as in \(name) = '…'")
        }
    }

    /// The option with a column's name as a schema spells it, because names in SQL ignore case.
    package func resolved(in schema: ArrowSchema) -> SQLTableOption {
        guard Self.columnOptions.contains(name), let value, schema.index(of: value) == nil else {
            return self
        }
        var resolved: SQLTableOption = self
        resolved.value = schema.fields.first { $0.name.sqlKey == value.sqlKey }?.name ?? value
        return resolved
    }
}

extension [SQLTableOption] {
    /// Adds the options to the metadata of a new table's schema.
    package func applied(to schema: ArrowSchema) -> ArrowSchema {
        var metadata: ArrowMetadata = schema.metadata
        for option in self { metadata["marble." + option.name] = option.resolved(in: schema).value }
        return ArrowSchema(schema.fields, metadata: metadata)
    }

    /// Appends an option that the list doesn't have yet.
    mutating func add(_ option: SQLTableOption) throws(SQLError) {
        guard !contains(where: { $0.name == option.name }) else {
            throw .syntax("the option \(option.name) is specified more than once; keep one of them")
        }
        append(option)
    }
}
