internal import MarbleArrow
internal import MarbleConnector

/// The name of a table in MarbleDB.
struct TableName: Codable, Hashable, Sendable {
    var schema: String
    var table: String

    var stored: String { schema == "main" ? table : "\(schema).\(table)" }
    /// Two tables can't have names that differ only in case.
    var folded: String { stored.lowercased() }
    var sql: String { "\(schema.identifier).\(table.identifier)" }
}

/// A table in MarbleDB that receives an upstream table's rows.
struct TargetTable: Equatable, Sendable {
    let name: TableName
    let fields: [ArrowField]
    private(set) var types: [ValueType?]
    /// The positions of the primary key's columns.
    let key: [Int]
    private let schema: ArrowSchema
    let options: [String: String]
    /// The columns that materialized views use.
    private(set) var viewColumns: Set<String> = []

    init(_ name: TableName, schema: ArrowSchema, key: [String], options: [String: String] = [:]) {
        (self.name, self.schema, fields, types) = (
            name, schema, schema.fields, schema.fields.map(ValueType.init)
        )
        self.key = key.compactMap { schema.index(of: $0) }
        self.options = options
    }

    /// Nil if the table doesn't exist.
    init?(_ name: TableName, among definitions: [TableDefinition], in cluster: ConnectorClient)
        async throws
    {
        let stored: String = name.stored
        guard
            let definition = definitions.first(where: { $0.name.utf8.elementsEqual(stored.utf8) }),
            let schema = try await cluster.schema(of: stored)
        else { return nil }
        self.init(
            name, schema: schema, key: definition.key,
            options: definition.options ?? [:])
        viewColumns = definitions.usage(of: stored).viewColumns
    }

    func position(of column: String) -> Int? { schema.index(of: column) }

    /// A join that finds the rows with given values in some columns, as `stored`. `sought.col0` is the place of a row's values.
    func lookup(of values: [[Cell]], by columns: [Int]) -> String {
        let rows = values.enumerated().map { number, cells in
            let literals: [String] = zip(columns, cells).compactMap { column, cell in
                if case .text(let text) = cell { types[column]?.literal(text) } else { nil }
            }
            return "(\(number), \(literals.joined(separator: ", ")))"
        }
        let conditions = columns.enumerated().map {
            "stored.\(fields[$1].name.identifier) = sought.col\($0 + 1)"
        }
        return
            "\(name.sql) AS stored JOIN (VALUES \(rows.joined(separator: ", "))) AS sought ON \(conditions.joined(separator: " AND "))"
    }

    static func creation(of name: TableName, for table: PublishedTable) -> String {
        let columns: [String] = table.columns.map {
            "\($0.name.identifier) \(table.type(of: $0).sql)"
        }
        let key: [String] =
            table.key.isEmpty
            ? [] : ["PRIMARY KEY (\(table.key.map(\.identifier).joined(separator: ", ")))"]
        return "CREATE TABLE \(name.sql) (\((columns + key).joined(separator: ", ")))"
    }

    /// The statement that makes a column `varchar`. A key's column can't be altered.
    func conversionToText(of column: String) -> String {
        guard let changed = position(of: column), key.contains(changed) else {
            return "ALTER TABLE \(name.sql) ALTER COLUMN \(column.identifier) TYPE varchar"
        }
        let columns: [String] = fields.indices.map {
            let type: ValueType = $0 == changed ? .varchar : types[$0] ?? .varchar
            return "\(fields[$0].name.identifier) \(type.sql)"
        }
        let names: String = key.map { fields[$0].name.identifier }.joined(separator: ", ")
        return
            "CREATE OR REPLACE TABLE \(name.sql) (\(columns.joined(separator: ", ")), PRIMARY KEY (\(names)))"
    }

    var keyName: String { schema.metadata["marble.primary_key_name"] ?? "\(name.table)_pkey" }

    /// The indexes that users have created on a column.
    func indexes(on column: String) -> [String] {
        struct Index: Decodable {
            var name: String
            var columns: [String]
        }
        let all: [Index] = options["indexes"].flatMap { PositionJSON.value(of: $0) } ?? []
        return all.filter { $0.columns.contains(column) && !$0.name.hasPrefix("marble_") }.map(
            \.name)
    }

    /// Adds what the Arrow types don't show: which columns are `char(n)` upstream.
    func reading(_ shape: TableShape) -> TargetTable {
        var table = self
        for column in shape.columns {
            guard column.isPadded == true, let position = position(of: column.name) else {
                continue
            }
            if types[position] == .varchar { table.types[position] = .character }
            if types[position] == .list(.varchar) { table.types[position] = .list(.character) }
        }
        return table
    }
}
