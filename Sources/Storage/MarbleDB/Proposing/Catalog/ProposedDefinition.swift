package import MarbleArrow
package import MarbleReplication
package import NIOCore

/// What the leader has to validate and set up for a command that creates a table or changes its columns.
package struct ProposedDefinition: Sendable {
    package let table: String
    /// The columns, with those defaults and checks that are new, or whose columns change.
    package let expressions: ArrowSchema
    package let isAltered: Bool
    /// The checks that need DuckDB and have a renamed column, before and after the replicas have rewritten them.
    private(set) var renamedChecks: [(old: TableCheck, new: TableCheck)] = []
    package private(set) var needsShards: Bool = false

    /// Nil for any other command, and for one that will be refused.
    package init?(command payload: ByteBuffer, in database: Database) {
        let tables: [UInt64: Table] = database.catalog.current.byID
        switch try? CommandDecoder.decode(payload) {
        case .createTable(let command): self.init(command)
        case .redefineTable(let command), .changeColumns(let command):
            guard !command.sources.isEmpty else { return nil }
            self.init(
                tables[command.tableID], Self.schema(command.schemaMessage),
                sources: command.sources)
        case .alterTable(let command):
            self.init(tables[command.tableID], Self.schema(command.schemaMessage))
        case .addColumns(let command):
            guard let table = tables[command.tableID],
                let added = Self.schema(command.schemaMessage)
            else { return nil }
            self.init(
                table, try? ColumnAlteration(of: table, adding: added, at: .max)?.definition.schema)
        case .write, .transaction, .dropTable, .truncateTable, .publishTable, .setOptions,
            .partitionTable, .changeObject, .setLayout, .adoptShards, .compactTable,
            .compactUnkeyedTable, .expireRows, .expireChanges, .rewriteRuns, .pin, .unpin,
            .prepareCommit, .prepareUnique, .setMemtableScale, .holdChanges, .sealTable,
            .advanceWatermark, nil:
            return nil
        }
    }

    private init?(_ command: CreateTableCommand) {
        guard let schema = Self.schema(command.schemaMessage) else { return nil }
        (table, expressions, isAltered) = (command.name, schema, false)
        needsShards = command.partitioning != nil
    }

    /// - Parameter sources: the former position of each column; nil if all keep their names.
    private init?(_ table: Table?, _ schema: ArrowSchema?, sources: [Int?]? = nil) {
        guard let table, let schema else { return nil }
        let sources: [Int?] = sources ?? schema.fields.map { table.schema.index(of: $0.name) }
        var fields: [ArrowField] = schema.fields
        var changed: Set<String> = []
        for case (let position, let source?) in zip(fields.indices, sources)
        where table.schema.fields.indices.contains(source) {
            let (old, new): (ArrowField, ArrowField) = (
                table.schema.fields[source], fields[position]
            )
            if old.name != new.name || old.type != new.type { changed.insert(new.name) }
            let key: String = ColumnDefault.metadataKey
            if old.type == new.type, old.metadata[key] == new.metadata[key] {
                fields[position].metadata[key] = nil
            }
        }
        guard
            let options = try? table.options.following(
                sources: sources, from: table.schema, to: schema, table: table.name),
            let checks = try? TableConstraints(
                checks: options.checks.filter { !changed.isDisjoint(with: $0.columns) }, unique: [],
                indexes: [],
                schema: schema, table: table.name)
        else { return nil }
        (self.table, isAltered) = (table.name, true)
        expressions = checks.declared(in: options.shown(in: ArrowSchema(fields)))
        let renamed = [ExactText: TableCheck](checks.checks.map { ($0.name.exact, $0) }) {
            first, _ in first
        }
        let former: [TableCheck] = table.options.checks.filter { old in
            renamed[old.name.exact].map { $0.columns.map(\.exact) != old.columns.map(\.exact) }
                ?? false
        }
        let enforcer = CheckEnforcer(former, schema: table.typedSchema, table: table.name)
        renamedChecks = (enforcer?.evaluated ?? []).compactMap { old in
            renamed[old.name.exact].map { (old, $0) }
        }
        for case (let field, let source?) in zip(fields, sources)
        where table.schema.fields.indices.contains(source) {
            guard let old = TableCheck(generating: table.schema.fields[source]),
                let new = TableCheck(generating: field), old.columns != new.columns
            else { continue }
            renamedChecks.append((old, new))
        }
    }

    /// The features without which a leader would ignore some of a new table's metadata.
    package static func features(requiredBy schemaMessage: ByteBuffer) -> RaftFeatures {
        guard let schema = schema(schemaMessage) else { return [] }
        guard !GeneratedColumns.occur(in: schema) else { return .generatedValues }
        let metadata: ArrowMetadata = schema.metadata
        return TableOptions.texts(in: metadata).keys.reduce(
            metadata[PartitionKey.metadataKey] == nil ? [] : .shards
        ) {
            (features: RaftFeatures, name) in
            features.union(
                name.isOfWatermark
                    ? .watermarks
                    : name == .versionColumn
                        ? .largeCommits : name.isSQLObject ? .sqlObjects : .streamTables)
        }
    }

    private static func schema(_ message: ByteBuffer) -> ArrowSchema? {
        try? TableDefinition.decodeSchema(message, subject: "").0
    }
}
