internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax

/// Prints the `CREATE` statements of the catalog's objects, in DuckDB's format.
struct CatalogStatements: Sendable {
    /// The words that must be quoted as names.
    private let keywords: Set<String>

    init(for database: SQLDatabase) throws(FlightError) {
        let query = "SELECT lower(keyword_name) FROM duckdb_keywords()"
        keywords = Set(try database.dialect.names(query, in: database))
    }

    /// A name as DuckDB prints it: in quotes only if it needs them.
    func identifier(_ name: String) -> String {
        let isPlain = name.utf8.enumerated().allSatisfy { position, byte in
            switch Unicode.Scalar(byte) {
            case "a"..."z", "A"..."Z", "_": true
            case "0"..."9": position > 0
            default: false
            }
        }
        return isPlain && !name.isEmpty && !keywords.contains(name.lowercased())
            ? name : name.sqlName
    }

    func table(_ table: SQLCatalog.Table, _ columns: [CatalogColumn]) -> String {
        if let query = table.query {
            return
                "CREATE MATERIALIZED VIEW \(qualified(table.name)) (\(list(columns.map(\.name))))\(table.clauses) AS \(query);"
        }
        return
            "CREATE \(table.name.isTemporary ? "TEMP " : "")TABLE \(qualified(table.name))(\(elements(table, columns)))\(table.clauses);"
    }

    /// The column definitions and constraints of a table.
    func elements(_ table: SQLCatalog.Table, _ columns: [CatalogColumn]) -> String {
        let keys: [[UInt8]] = table.primaryKey.map(\.sqlKey)
        let unique = Set<[[UInt8]]>(table.unique.map { $0.columns.map(\.sqlKey) })
        var elements: [String] = columns.map { column in
            let key: [UInt8] = column.name.sqlKey
            var text: String = "\(identifier(column.name)) \(column.type.name)"
            if let value = column.defaultValue { text += " DEFAULT(\(value))" }
            if let expression = column.generation {
                text += " GENERATED ALWAYS AS(\(expression)) STORED"
            }
            if let identity = column.identity {
                text += " GENERATED \(identity.mode) AS IDENTITY (\(options(identity.sequence)))"
            }
            if !column.isNullable, !keys.contains(key) { text += " NOT NULL" }
            if keys == [key] { text += " PRIMARY KEY" }
            if unique.contains([key]) { text += " UNIQUE" }
            return text
        }
        if keys.count > 1 { elements.append(constraint("PRIMARY KEY", table.primaryKey)) }
        elements += table.checks.map { "CHECK(\($0.expression))" }
        elements += table.unique.filter { $0.columns.count > 1 }
            .map { constraint("UNIQUE", $0.columns) }
        elements += table.foreignKeys.map {
            "CONSTRAINT \(identifier($0.name)) \(foreignKey($0))"
        }
        return elements.joined(separator: ", ")
    }

    func foreignKey(_ key: SQLCatalog.ForeignKey) -> String {
        "FOREIGN KEY (\(list(key.columns))) REFERENCES \(qualified(key.referenced))(\(list(key.referencedColumns))) NOT ENFORCED"
    }

    func sequence(_ name: SQLCatalog.Name, _ definition: SequenceDefinition) -> String {
        "CREATE \(name.isTemporary ? "TEMP " : "")SEQUENCE \(qualified(name)) \(options(definition));"
    }

    private func options(_ sequence: SequenceDefinition) -> String {
        "INCREMENT BY \(sequence.increment) MINVALUE \(sequence.lowest) MAXVALUE \(sequence.highest) START \(sequence.initial) \(sequence.cycles ? "" : "NO ")CYCLE"
            + (sequence.cache.map { " CACHE \($0)" } ?? "")
    }

    func constraint(_ kind: String, _ columns: [String]) -> String { "\(kind)(\(list(columns)))" }

    func view(_ view: SQLCatalog.View) -> String {
        let aliases: String = view.aliases.isEmpty ? "" : " (\(list(view.aliases)))"
        return
            "CREATE \(view.name.isTemporary ? "TEMP " : "")VIEW \(qualified(view.name))\(aliases) AS \(view.query);"
    }

    func index(_ index: SQLCatalog.Index, of table: SQLCatalog.Name) -> String {
        "CREATE \(index.isUnique ? "UNIQUE " : "")INDEX \(identifier(index.name)) ON \(qualified(table))(\(list(index.columns)));"
    }

    private func list(_ names: [String]) -> String {
        names.map(identifier).joined(separator: ", ")
    }

    private func qualified(_ name: SQLCatalog.Name) -> String {
        ((name.isInDefaultSchema ? [] : [name.schema]) + [name.name]).map(identifier)
            .joined(separator: ".")
    }
}

extension SQLCatalog.Table {
    /// Creates an empty temporary table with this definition. `DESCRIBE` reports keys and defaults only for columns that it can
    /// trace to a table of DuckDB's.
    func createEmpty(
        as name: String, on connection: SQLConnection, in database: SQLDatabase
    ) throws(FlightError) {
        var columns = try database.dialect.columns(of: [self], in: database)[0]
        var table: SQLCatalog.Table = self
        (table.checks, table.foreignKeys) = ([], [])
        for position in columns.indices {
            (columns[position].identity, columns[position].generation) = (nil, nil)
        }
        let statements = try CatalogStatements(for: database)
        func create() throws(FlightError) {
            try connection.run(
                "CREATE TEMP TABLE \(name.sqlName) (\(statements.elements(table, columns)))")
        }
        do throws(FlightError) {
            // Clients can store any text as a default.
            for value in columns.compactMap(\.defaultValue) {
                guard let text = SQLText(expression: value) else {
                    throw .syntax("a default is no expression")
                }
                try SQLAllowList.checkFunctions(in: text)
            }
            try create()
        } catch {
            for position in columns.indices { columns[position].defaultValue = nil }
            try create()
        }
    }
}
