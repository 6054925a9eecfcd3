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
        [writeID] + formerColumns.map(\.writeID)
    }

    /// The columns that batches have which name the table by an ID.
    func schema(writtenAs id: UInt64) -> ArrowSchema {
        if id == writeID { return schema }
        var fields = schema.fields
        for former in formerColumns where former.writeID >= id {
            for field in former.fields {
                if let position = schema.index(of: field.name) { fields[position] = field }
            }
        }
        return ArrowSchema(fields, metadata: schema.metadata)
    }

    /// The table's schema with types of a stream's columns where it has none; nil if none is missing
    /// that the stream has.
    func schema(typedAs stream: ArrowSchema) -> ArrowSchema? {
        var fields = schema.fields
        for position in fields.indices {
            guard let given = stream.index(of: fields[position].name) else { continue }
            fields[position].type = fields[position].type.fillingNulls(
                from: stream.fields[given].type.withoutDictionaries)
        }
        let typed = ArrowSchema(fields, metadata: schema.metadata)
        return typed == schema ? nil : typed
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
        guard schema(typedAs: definition.schema)?.fields == definition.schema.fields else {
            throw DatabaseError(
                .invalidArgument,
                "table \"\(name)\": only columns of the type null can be assigned a type")
        }
        let changed = zip(schema.fields, definition.schema.fields).filter { $0 != $1 }.map(\.0)
        let capture = store.capture()
        let table = Table(
            id: id, definition: definition,
            store: TableRewrite.configuration(configuration, after: capture), writeID: index,
            formerColumns: [FormerColumns(writeID: writeID, fields: changed)] + formerColumns)
        do {
            let conversion = try ArrowBatchConversion(from: schema, to: definition.schema)
            try TableRewrite.copy(
                capture, of: self, to: table, limit: limit, version: capture.version,
                budget: { max(Self.addedByteCountMax, $0.rowCount * schema.fixedByteCount) }
            ) { try conversion.convert($0, byteCountMax: &$1) }
        } catch let error as ArrowError {
            throw DatabaseError(error, in: "table \"\(name)\"")
        } catch let error as StoreError {
            throw DatabaseError(error, table: name)
        } catch {
            throw DatabaseError(.internalError, "table \"\(name)\" can't be rewritten: \(error)")
        }
        table.store.upsert(.empty(table.schema), version: capture.version)
        return table
    }

    /// The rows of a write, which may be of a time when columns had no type yet.
    func batch(_ command: WriteCommand) throws(DatabaseError) -> ArrowRecordBatch {
        // Columns of the primary key always have types.
        guard command.tableID != writeID, command.layout == .allColumns else {
            return try decode(
                header: command.header, body: command.body, layout: command.layout)
        }
        return try typed(
            try decode(
                header: try decode(header: command.header), body: command.body,
                layout: command.layout, schema: schema(writtenAs: command.tableID)))
    }

    /// A batch with former columns of the table as one with those of now.
    func typed(_ batch: ArrowRecordBatch) throws(DatabaseError) -> ArrowRecordBatch {
        do throws(ArrowError) {
            var byteCountMax = Self.batchByteCountMax
            return try ArrowBatchConversion(from: batch.schema, to: schema)
                .convert(batch, byteCountMax: &byteCountMax)
        } catch {
            throw DatabaseError(error, in: "table \"\(name)\"")
        }
    }
}

extension ArrowSchema {
    /// How many bytes a row takes at least.
    fileprivate var fixedByteCount: Int {
        fields.reduce(0) { $0 + ($1.type.byteWidth ?? 1) }
    }
}
