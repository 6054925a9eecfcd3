package import MarbleArrow
import MarbleJSON
import NIOCore

/// A `CHECK` constraint: no row may make its expression false.
package struct TableCheck: Sendable, Equatable {
    /// Empty in a declaration that leaves the name to the database.
    package var name: String
    /// In DuckDB's dialect.
    package var expression: String
    /// The only columns that the expression can refer to.
    package var columns: [String]
    /// False in a declaration that leaves the columns to the database.
    let listsColumns: Bool

    package init(name: String = "", expression: String, columns: [String]? = nil) {
        self.name = name
        self.expression = expression
        self.columns = columns ?? []
        listsColumns = columns != nil
    }
}

/// A `UNIQUE` constraint, or a secondary index.
package struct TableIndex: Sendable, Equatable {
    /// Empty in a declaration that leaves the name to the database.
    package var name: String
    /// As the schema spells them.
    package var columns: [String]

    package init(name: String = "", columns: [String]) {
        self.name = name
        self.columns = columns
    }
}

/// The constraints and indexes of a table, validated against its columns.
package struct TableConstraints: Sendable, Equatable {
    package private(set) var checks: [TableCheck] = []
    package private(set) var unique: [TableIndex] = []
    package private(set) var indexes: [TableIndex] = []

    /// The key of a schema's metadata for the name that the primary key was declared with.
    package static let primaryKeyNameKey: String = "marble.primary_key_name"

    /// Of each of the three kinds.
    private static let countMax: Int = 1000
    private static let nameByteCountMax: Int = 255
    private static let expressionByteCountMax: Int = 32 << 10

    /// The constraints of a table that has none.
    package init() {}

    /// Checks that haven't been compared with a table.
    init(unchecked checks: [TableCheck]) { self.checks = checks }

    /// Completes missing names and columns. Throws `invalidArgument` for a declaration that doesn't fit the table.
    ///
    /// - Parameter remedy: ends the message about a missing column.
    package init(
        checks: [TableCheck], unique: [TableIndex], indexes: [TableIndex], schema: ArrowSchema,
        table: String, remedy: String = ""
    ) throws(DatabaseError) {
        guard max(checks.count, unique.count, indexes.count) <= Self.countMax else {
            throw Self.refusal(
                table, "the limit is \(Self.countMax) constraints or indexes of each kind")
        }
        var names = Names(table: table)
        for name in checks.map(\.name) + indexes.map(\.name) { try names.reserve(name) }
        // A unique index is in both lists.
        var shared: [TableIndex] = indexes
        for index in unique {
            if let position = shared.firstIndex(of: index) {
                shared.remove(at: position)
            } else {
                try names.reserve(index.name)
            }
        }
        for check in checks {
            var check: TableCheck = try Self.resolved(check, schema, table, remedy)
            if check.name.isEmpty { check.name = names.generate(check.columns, suffix: "check") }
            self.checks.append(check)
        }
        func resolved(_ index: TableIndex, suffix: String) throws(DatabaseError) -> TableIndex {
            let columns: [String] = try Self.resolved(index.columns, schema, table, remedy)
            guard !columns.isEmpty else {
                throw Self.refusal(table, "a UNIQUE constraint or an index needs a column")
            }
            for field in schema.fields where !field.type.isOrdered && columns.contains(field.name) {
                throw Self.refusal(
                    table,
                    "column \(Self.shown(field.name)) has the type \(field.type), which can't be UNIQUE or indexed"
                )
            }
            return TableIndex(
                name: index.name.isEmpty ? names.generate(columns, suffix: suffix) : index.name,
                columns: columns)
        }
        for index in unique { self.unique.append(try resolved(index, suffix: "key")) }
        for index in indexes { self.indexes.append(try resolved(index, suffix: "idx")) }
    }

    package var isEmpty: Bool { checks.isEmpty && unique.isEmpty && indexes.isEmpty }

    /// The constraints after a change of columns. They follow renamed columns, and a `CHECK` of one column is dropped with it.
    ///
    /// - Parameter sources: for each new column, the position of the old one that it continues.
    /// - Throws: `failedPrecondition` if any other of their columns is dropped, or if one gets another type.
    func following(
        sources: [Int?], from old: ArrowSchema, to new: ArrowSchema, table: String
    ) throws(DatabaseError) -> TableConstraints {
        func successor(_ column: String) -> ArrowField? {
            let position: Int? = old.index(of: column).flatMap { sources.firstIndex(of: $0) }
            return position.flatMap { new.fields.indices.contains($0) ? new.fields[$0] : nil }
        }
        func followed(_ columns: [String], _ owner: String) throws(DatabaseError) -> [String] {
            try columns.map { (column) throws(DatabaseError) in
                let field: ArrowField? = successor(column)
                let type: ArrowType? = old.index(of: column).map { old.fields[$0].type }
                if let field, let type,
                    type == .null || type.matches(field.type.withoutDictionaries)
                {
                    return field.name
                }
                throw DatabaseError(
                    .failedPrecondition,
                    "column \"\(column)\" of table \"\(table)\" can't \(field == nil ? "be dropped" : "change its type"), because the \(owner) depends on it; remove that first",
                    reason: .objectInUse)
            }
        }
        var next = TableConstraints()
        for check in checks where check.columns.count != 1 || successor(check.columns[0]) != nil {
            let columns: [String] = try followed(
                check.columns, "CHECK constraint \"\(check.name)\"")
            let expression: String = try Self.parsed(check.expression, table)
                .renaming(zip(check.columns, columns).map { (old: $0, new: $1) })
            next.checks.append(
                TableCheck(name: check.name, expression: expression, columns: columns))
        }
        for var index in unique {
            index.columns = try followed(index.columns, "UNIQUE constraint \"\(index.name)\"")
            next.unique.append(index)
        }
        for var index in indexes {
            index.columns = try followed(index.columns, "index \"\(index.name)\"")
            next.indexes.append(index)
        }
        return next
    }

    static func refusal(_ table: String, _ flaw: String) -> DatabaseError {
        DatabaseError(.invalidArgument, "table \"\(table)\": \(flaw)")
    }

    static func shown(_ text: String) -> String {
        JSONValue.quoted(String(text.unicodeScalars.prefix(128)))
    }

    private static func parsed(_ text: String, _ table: String) throws(DatabaseError)
        -> RowExpression
    {
        guard text.utf8.count <= expressionByteCountMax else {
            throw refusal(
                table, "a CHECK expression is limited to \(expressionByteCountMax) bytes")
        }
        do throws(RowExpression.Flaw) { return try RowExpression(text) } catch {
            throw refusal(table, "the CHECK expression \(shown(text)) \(error.text)")
        }
    }

    private static func resolved(
        _ check: TableCheck, _ schema: ArrowSchema, _ table: String, _ remedy: String
    ) throws(DatabaseError) -> TableCheck {
        let expression: RowExpression = try parsed(check.expression, table)
        guard !expression.hasLambda else {
            throw refusal(table, "a CHECK expression can't contain a lambda function")
        }
        let columns: [String] =
            check.listsColumns
            ? try resolved(check.columns, schema, table, remedy)
            : expression.columns(among: schema.fields.map(\.name))
        return TableCheck(name: check.name, expression: check.expression, columns: columns)
    }

    private static func resolved(
        _ columns: [String], _ schema: ArrowSchema, _ table: String, _ remedy: String
    ) throws(DatabaseError) -> [String] {
        var positions: [Int] = []
        for column in columns {
            let key: [UInt8] = column.caseFolded
            guard
                let position = schema.index(of: column)
                    ?? schema.fields.firstIndex(where: { $0.name.caseFolded == key })
            else {
                throw refusal(
                    table,
                    "a constraint or index refers to \(shown(column)), but there is no such column\(remedy)"
                )
            }
            guard !positions.contains(position) else {
                throw refusal(table, "a constraint or index lists column \(shown(column)) twice")
            }
            positions.append(position)
        }
        return positions.map { schema.fields[$0].name }
    }

    /// The names in use, which the three kinds share.
    private struct Names {
        let table: String
        var keys: Set<[UInt8]> = []

        mutating func reserve(_ name: String) throws(DatabaseError) {
            guard name.utf8.count <= nameByteCountMax else {
                throw refusal(
                    table, "the name \(shown(name)) exceeds \(nameByteCountMax) bytes; shorten it")
            }
            guard name.isEmpty || keys.insert(name.caseFolded).inserted else {
                throw refusal(
                    table, "two constraints or indexes are named \(shown(name)); rename one")
            }
        }

        /// A name such as `orders_price_check`.
        mutating func generate(_ columns: [String], suffix: String) -> String {
            let ownName = String(table.split(separator: ".").last ?? "")
            let words: [String] = (StagingTable.isName(table) ? [] : [ownName]) + columns
            let folded = String(decoding: words.joined(separator: "_").caseFolded, as: UTF8.self)
            let stem: String = String(folded.unicodeScalars.prefix(60)) + "_" + suffix
            var (name, number): (String, Int) = (stem, 1)
            while !keys.insert(Array(name.utf8)).inserted {
                number += 1
                name = "\(stem)_\(number)"
            }
            return name
        }
    }
}

// MARK: In a schema's metadata

extension TableConstraints {
    /// Reads the values of the three options.
    init(_ texts: [TableOptions.Name: String], schema: ArrowSchema, table: String)
        throws(DatabaseError)
    {
        let given: TableConstraints
        do throws(JSONError) { given = try TableConstraints(unchecked: texts) } catch {
            throw Self.refusal(table, error.message)
        }
        try self.init(
            checks: given.checks, unique: given.unique, indexes: given.indexes, schema: schema,
            table: table,
            remedy:
                "; correct the name, or remove the entry from the schema's metadata marble.checks, marble.unique or marble.indexes"
        )
    }

    /// The constraints that a new table's schema declares.
    package init(declaredIn schema: ArrowSchema, table: String) throws(DatabaseError) {
        try self.init(TableOptions.texts(in: schema.metadata), schema: schema, table: table)
    }

    /// Reads the same without comparing them with a table.
    init(unchecked texts: [TableOptions.Name: String]) throws(JSONError) {
        func objects(_ option: TableOptions.Name) throws(JSONError) -> [JSONObjectReader] {
            guard let text = texts[option] else { return [] }
            let subject: String = option.metadataKey
            guard
                let items = try JSONValue(parsing: ByteBuffer(string: text), subject: subject)
                    .arrayValue
            else { throw JSONError("\(subject) must be a JSON array of objects") }
            return try items.map { (item) throws(JSONError) in
                try JSONObjectReader(item, subject: "an element of \(subject)")
            }
        }
        func readIndexes(_ option: TableOptions.Name) throws(JSONError) -> [TableIndex] {
            try objects(option).map { (object) throws(JSONError) in
                var object: JSONObjectReader = object
                let index = TableIndex(
                    name: try object.string("name") ?? "",
                    columns: try object.strings("columns") ?? [])
                try object.finish()
                return index
            }
        }
        for var object in try objects(.checks) {
            checks.append(
                TableCheck(
                    name: try object.string("name") ?? "",
                    expression: try object.requiredString("expression"),
                    columns: try object.strings("columns")))
            try object.finish()
        }
        unique = try readIndexes(.unique)
        indexes = try readIndexes(.indexes)
    }

    /// The values of the options that aren't empty.
    package var texts: [TableOptions.Name: String] {
        typealias Item = (name: String, expression: String?, columns: [String])
        func text(_ items: [Item]) -> String? {
            guard !items.isEmpty else { return nil }
            var writer = JSONWriter()
            writer.array(items) { writer, item in
                writer.object { writer in
                    writer.member("name", item.name)
                    if let expression = item.expression { writer.member("expression", expression) }
                    writer.key("columns")
                    writer.array(item.columns) { $0.value($1) }
                }
            }
            return String(buffer: writer.buffer)
        }
        var texts: [TableOptions.Name: String] = [:]
        texts[.checks] = text(checks.map { ($0.name, $0.expression, $0.columns) })
        texts[.unique] = text(unique.map { ($0.name, nil, $0.columns) })
        texts[.indexes] = text(indexes.map { ($0.name, nil, $0.columns) })
        return texts
    }

    /// A schema whose metadata declares exactly these constraints.
    package func declared(in schema: ArrowSchema) -> ArrowSchema {
        var metadata: ArrowMetadata = schema.metadata
        let texts: [TableOptions.Name: String] = texts
        for name in TableOptions.Name.constraints { metadata[name.metadataKey] = texts[name] }
        return ArrowSchema(schema.fields, metadata: metadata)
    }

    /// A schema without the constraints of columns that it lacks, so that a table can be created from it.
    package static func restricting(_ schema: ArrowSchema) -> ArrowSchema {
        guard
            TableOptions.Name.constraints.contains(where: { schema.metadata[$0.metadataKey] != nil }
            ),
            let all = try? TableConstraints(unchecked: TableOptions.texts(in: schema.metadata))
        else { return schema }
        func fits(_ columns: [String]) -> Bool {
            columns.allSatisfy { schema.index(of: $0) != nil }
        }
        var kept: TableConstraints = all
        kept.checks.removeAll { !fits($0.columns) }
        kept.unique.removeAll { !fits($0.columns) }
        kept.indexes.removeAll { !fits($0.columns) }
        return kept == all ? schema : kept.declared(in: schema)
    }
}
