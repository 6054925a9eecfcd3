import MarbleArrow
import MarbleStore
import NIOCore

/// Columns as they were while writes named the table by another ID.
struct FormerColumns: Sendable {
    /// The log index of the entry that had made them so.
    var writeID: UInt64
    /// Those that have got another type since.
    var fields: [ArrowField]
}

/// A column without any value has the type null, and takes the first one that a stream has for it.
///
/// Batches that were on their way meanwhile, and streams that have begun before, still have the old
/// columns. Their `table_id` says so: each change gives the table a new one.
extension Table {
    /// The most bytes by which the new types may make a table larger, unless it is larger itself.
    private static let addedByteCountMax = 1 << 30

    /// Every ID that writes may name the table by.
    var writeIDs: [UInt64] {
        (evolution?.writeIDs ?? [writeID]) + formerColumns.map(\.writeID)
    }

    /// The columns that batches have which name the table by an ID.
    func schema(writtenAs id: UInt64) -> ArrowSchema {
        if id == writeID { return schema }
        let schema: ArrowSchema = evolution == nil ? schema : columns(writtenAs: id).schema
        var fields = schema.fields
        for former in formerColumns where former.writeID >= id {
            for field in former.fields {
                if let position = schema.index(of: field.name) { fields[position] = field }
            }
        }
        return ArrowSchema(fields, metadata: schema.metadata)
    }

    /// The table with other types, its rows included.
    ///
    /// What it throws depends on the rows alone, not on how they lie, so that all nodes agree; but for damage.
    func altered(
        _ schemaMessage: ByteBuffer, at index: UInt64, limit: ScanBatchLimit,
        store configuration: StoreConfiguration
    ) throws(DatabaseError) -> Table {
        let definition = try TableDefinition(
            name: name, schemaMessage: schemaMessage, primaryKey: primaryKey,
            partitioning: partitioning, options: options)
        guard schema.typed(as: definition.schema)?.fields == definition.schema.fields else {
            throw DatabaseError(
                .invalidArgument,
                "table \"\(name)\": only columns of the type null can be assigned a type")
        }
        var (formerColumns, evolution) = (formerColumns, evolution)
        if let history = evolution?.history {
            try withTableErrors(name) {
                evolution?.history = try history.changed(
                    to: options.hidden(in: definition.schema),
                    sources: Array(schema.fields.indices),
                    defaults: [:], at: index)
            }
        } else {
            let changed = zip(schema.fields, definition.schema.fields).filter { $0 != $1 }.map(\.0)
            formerColumns.insert(FormerColumns(writeID: writeID, fields: changed), at: 0)
        }
        let capture = store.capture()
        let table = Table(
            id: id, definition: definition,
            store: TableRewrite.configuration(configuration, after: capture), writeID: index,
            formerColumns: formerColumns, evolution: evolution)
        try withTableErrors(name) {
            let conversion = try ArrowBatchConversion(from: schema, to: definition.schema)
            try TableRewrite.copy(
                capture, of: self, to: table, limit: limit, version: capture.version,
                budget: { max(Self.addedByteCountMax, $0.rowCount * schema.fixedByteCount) }
            ) { try conversion.convert($0, byteCountMax: &$1) }
        }
        table.store.upsert(.empty(table.schema), version: capture.version)
        return table
    }

    /// The rows of a write with the current columns, whichever the table had when it was encoded.
    func batch(_ command: WriteCommand) throws(DatabaseError) -> ArrowRecordBatch {
        _ = try layout(command.layout, writtenAs: command.tableID)
        guard command.tableID != writeID else {
            return try decode(header: command.header, body: command.body, layout: command.layout)
        }
        try checkGrowth(of: command)
        let written: ArrowRecordBatch = try outline(writtenAs: command.tableID)
            .decode(header: command.header, body: command.body, layout: command.layout)
        return try mapped(written, layout: command.layout, writtenAs: command.tableID)
    }
}

extension ArrowSchema {
    /// The schema with types of a stream's columns where it has none; nil if none is missing
    /// that the stream has.
    func typed(as stream: ArrowSchema) -> ArrowSchema? {
        var fields = fields
        for position in fields.indices {
            guard let given = stream.index(of: fields[position].name) else { continue }
            fields[position].type = fields[position].type.fillingNulls(
                from: stream.fields[given].type.withoutDictionaries)
        }
        let typed = ArrowSchema(fields, metadata: metadata)
        return typed == self ? nil : typed
    }

    /// How many bytes a row takes at least.
    fileprivate var fixedByteCount: Int {
        fields.reduce(0) { $0 + ($1.type.byteWidth ?? 1) }
    }
}
