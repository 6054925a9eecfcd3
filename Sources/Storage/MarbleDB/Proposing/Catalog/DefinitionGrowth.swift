import MarbleArrow
import MarbleQuery
import MarbleStore
import NIOCore

/// How much a command adds to the memory of the tables' definitions.
struct DefinitionGrowth: Sendable, Equatable {
    let table: String
    let byteCount: Int
    /// Whether it is for a staging table that a statement will publish or drop.
    let isTransient: Bool

    /// A change may leave so much in a table's history without counting as growth, so that renames keep working.
    private static let freeByteCount: Int = 16 << 10

    /// Nil if it adds nothing, or will be refused anyway.
    init?(of payload: ByteBuffer, in catalog: Catalog) {
        guard let command = try? CommandDecoder.decode(payload),
            let (table, byteCount) = Self.change(by: command, in: catalog), byteCount > 0
        else { return nil }
        (self.table, self.byteCount) = (table, byteCount)
        isTransient = catalog.isTransient(table)
    }

    /// Whether a payload is worth decoding, which those with rows are not.
    static func isPossible(for payload: ByteBuffer) -> Bool {
        guard let operation = CommandFormat.operation(of: payload) else { return false }
        return !operation.isWrite && operation != .transaction && operation != .commit
    }

    private static func change(by command: Command, in catalog: Catalog) -> (String, Int)? {
        let table: Table? = command.head.tableID.flatMap { catalog.byID[$0] }
        switch command {
        case .createTable(let command):
            guard catalog.byName[command.name] == nil, let schema = schema(command.schemaMessage)
            else { return nil }
            return (command.name, DefinitionSize(schema, message: command.schemaMessage).byteCount)
        case .alterTable(let command):
            guard let table, let schema = schema(command.schemaMessage) else { return nil }
            return (table.name, growth(of: table, becoming: schema))
        case .redefineTable(let command):
            guard let table, !command.sources.isEmpty, let schema = schema(command.schemaMessage)
            else { return nil }
            return (table.name, growth(of: table, becoming: schema))
        case .changeColumns(let command):
            guard let table, let schema = schema(command.schemaMessage) else { return nil }
            let net: Int = growth(of: table, becoming: schema)
            let replacing: Int = replacingByteCount(in: schema, sources: command.sources, of: table)
            return (table.name, replacing > freeByteCount ? max(net, replacing) : net)
        case .addColumns(let command):
            guard let table, let schema = schema(command.schemaMessage) else { return nil }
            let added: [ArrowField] = ColumnAlteration.missingColumns(of: schema, in: table)
            return (table.name, DefinitionSize.byteCount(of: added))
        case .setOptions(_, let change):
            // The other options are short, and an operator may need them to free space.
            guard change.changesConstraints, let table,
                let options = try? table.options.changed(
                    by: change, schema: table.schema, table: table.name)
            else { return nil }
            let byteCount: Int = DefinitionSize.byteCount(of: options.shown(in: table.schema))
            return (table.name, byteCount - DefinitionSize.byteCount(of: table.schema))
        case .publishTable(let command):
            guard let table else { return nil }
            return (command.name, byteCount(of: [table.name], replacing: [command.name], catalog))
        case .changeObject(.define(let object, false), _, _) where object.kind == .materializedView:
            // A view that follows a change of its source must not be left behind.
            guard let view = MaterializedView(jsonText: object.definition),
                view.succession?.revision == nil
            else { return nil }
            let replaced: [String] = catalog.views.owner(of: view.name)?.ownTables ?? []
            return (view.name, byteCount(of: view.ownTables, replacing: replaced, catalog))
        case .write, .transaction, .dropTable, .truncateTable, .partitionTable, .changeObject,
            .setLayout, .adoptShards, .compactTable, .compactUnkeyedTable, .expireRows,
            .expireChanges, .rewriteRuns, .pin, .unpin, .prepareCommit, .prepareUnique,
            .setMemtableScale, .holdChanges, .sealTable, .advanceWatermark:
            return nil
        }
    }

    private static func growth(of table: Table, becoming schema: ArrowSchema) -> Int {
        DefinitionSize.byteCount(of: table.options.shown(in: schema))
            - table.definitionSize.currentByteCount
    }

    /// The size of the columns and metadata whose predecessors stay in the table's history.
    private static func replacingByteCount(in schema: ArrowSchema, sources: [Int?], of table: Table)
        -> Int
    {
        let former: [ArrowField] = table.schema.fields
        let changed: [ArrowField] = zip(schema.fields, sources).filter { field, source in
            source.map { former.indices.contains($0) && former[$0] != field } ?? false
        }.map(\.0)
        let metadata: ArrowMetadata = table.options.hidden(in: schema).metadata
        let isSame: Bool = metadata == table.options.hidden(in: table.schema).metadata
        return DefinitionSize.byteCount(of: changed)
            + (isSame ? 0 : DefinitionSize.byteCount(of: metadata))
    }

    private static func byteCount(of new: [String], replacing old: [String], _ catalog: Catalog)
        -> Int
    {
        func sum(_ names: [String]) -> Int {
            names.reduce(0) { $0 + (catalog.byName[$1]?.definitionSize.byteCount ?? 0) }
        }
        return sum(new) - sum(old)
    }

    private static func schema(_ message: ByteBuffer) -> ArrowSchema? {
        try? TableDefinition.decodeSchema(message, subject: "").0.withoutDictionaries
    }
}

extension Catalog {
    /// The tables of a view's stages keep the names of staging tables.
    func isTransient(_ table: String) -> Bool {
        StagingTable.isName(table) && views.owner(of: table) == nil
    }
}
