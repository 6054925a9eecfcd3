import MarbleArrow
import MarbleJSON
import MarbleStore
import NIOCore

/// A change of a table's columns that needs no row to be read or rewritten. The leader builds it to validate a request, and every
/// replica builds it again from the command.
struct ColumnAlteration {
    /// `marble.add_columns` doesn't add columns beyond this number.
    static let addedColumnCountMax: Int = 1000

    let definition: TableDefinition
    let evolution: ColumnEvolution

    /// Adds, drops, renames and reorders columns, allows nulls, changes metadata, and assigns types to columns of the type `null`.
    ///
    /// - Parameters:
    ///   - sources: for each column of `schemaMessage`, its position in the table; nil for an added column.
    ///   - defaults: one row with the values of added columns for the existing rows, by name.
    /// - Throws: for any other change.
    init(
        of table: Table, schemaMessage: ByteBuffer, primaryKey: [String], sources: [Int?],
        defaults: ArrowRecordBatch?, at index: UInt64
    ) throws(DatabaseError) {
        let subject = "table \"\(table.name)\""
        let (schema, _) = try TableDefinition.decodeSchema(schemaMessage, subject: subject)
        definition = try TableDefinition(
            name: table.name, schemaMessage: schemaMessage, primaryKey: primaryKey,
            partitioning: table.partitioning,
            options: table.options.following(
                sources: sources, from: table.schema, to: schema, table: table.name))
        let history: ColumnHistory = try withTableErrors(table.name) { [definition] in
            try table.columnHistory.changed(
                to: definition.options.hidden(in: definition.schema), sources: sources,
                defaults: Self.values(defaults, for: definition.schema, sources), at: index)
        }
        let keepsValues: Bool = zip(definition.schema.fields, sources).allSatisfy { field, source in
            guard let former = source.map({ table.schema.fields[$0] }) else { return true }
            return (former.type == .null || former.type.matches(field.type))
                && (field.nullable || !former.nullable)
        }
        guard keepsValues, history.keyColumns == definition.keyPositions else {
            throw DatabaseError(.invalidArgument, "\(subject): the change requires a rewrite")
        }
        evolution = ColumnEvolution(
            firstID: table.evolution?.firstID ?? table.writeID, history: history)
    }

    /// The defaults that aren't null, with their columns' types and positions.
    private static func values(
        _ defaults: ArrowRecordBatch?, for schema: ArrowSchema, _ sources: [Int?]
    ) throws(ArrowError) -> [Int: ArrowArray] {
        guard let defaults else { return [:] }
        let added: [Int] = zip(schema.fields.indices, sources).filter { position, source in
            source == nil && defaults.column(schema.fields[position].name) != nil
        }.map(\.0)
        var byteCountMax: Int = Table.batchByteCountMax
        let converted: ArrowRecordBatch = try ArrowBatchConversion(
            from: defaults.schema, to: schema.select(added)
        ).convert(defaults, byteCountMax: &byteCountMax)
        return Dictionary(
            uniqueKeysWithValues: zip(added, converted.columns).filter {
                $1.length != 1 || !$1.isNull(0)
            })
    }

    // MARK: Columns that a stream brings

    /// The columns of a stream that a table with `marble.add_columns` lacks, or has only with the type `null`.
    static func missingColumns(of stream: ArrowSchema, in table: Table) -> [ArrowField] {
        guard table.options.addsColumns else { return [] }
        return stream.withoutDictionaries.fields.filter { field in
            guard let position = table.schema.index(of: field.name) else { return true }
            return table.schema.fields[position].type == .null && field.type != .null
        }
    }

    /// Appends a stream's missing columns as nullable ones; nil if none is missing.
    init?(of table: Table, adding stream: ArrowSchema, at index: UInt64) throws(DatabaseError) {
        let missing: [ArrowField] = Self.missingColumns(of: stream, in: table)
        guard !missing.isEmpty else { return nil }
        try TableDefinition.checkNames(of: missing, table: table.name)
        var fields: [ArrowField] = table.schema.fields
        var sources: [Int?] = Array(fields.indices)
        var names: [[UInt8]: String] = Dictionary(fields.map { ($0.name.caseFolded, $0.name) }) {
            first, _ in first
        }
        for var field in missing {
            field.nullable = true
            if let position = table.schema.index(of: field.name) {
                fields[position] = field
                continue
            }
            guard !field.name.isEmpty else {
                throw DatabaseError(
                    .invalidArgument,
                    "table \"\(table.name)\": a column without a name can't be added; name the stream's column"
                )
            }
            if let other = names.updateValue(field.name, forKey: field.name.caseFolded) {
                throw DatabaseError(
                    .failedPrecondition,
                    "table \"\(table.name)\": column \(JSONValue.quoted(field.name)) can't be added, because SQL couldn't distinguish it from column \(JSONValue.quoted(other)); rename the stream's column",
                    reason: .schemaMismatch)
            }
            fields.append(field)
            sources.append(nil)
        }
        guard fields.count <= max(Self.addedColumnCountMax, table.schema.fields.count) else {
            throw DatabaseError(
                .resourceExhausted,
                "table \"\(table.name)\" would have \(fields.count) columns, and marble.add_columns is limited to \(Self.addedColumnCountMax); drop unused columns, or add the new ones with ALTER TABLE"
            )
        }
        let schema = ArrowSchema(fields, metadata: table.schema.metadata)
        try self.init(
            of: table, schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(schema)),
            primaryKey: table.primaryKey, sources: sources, defaults: nil, at: index)
    }
}
