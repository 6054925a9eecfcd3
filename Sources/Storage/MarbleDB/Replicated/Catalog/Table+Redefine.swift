import MarbleArrow
import MarbleRaft
import MarbleStore

/// Another name or other columns for a table.
extension Table {
    /// A larger table gets no change of columns that rewrites all its rows at once.
    static let redefinedByteCountMax = 1 << 30

    /// The same rows under another name, in the same memory and files.
    func renamed(_ name: String) throws(DatabaseError) -> Table {
        try continued(as: name, options: options)
    }

    /// The same rows with other options, in the same memory and files.
    func changingOptions(by change: OptionChange) throws(DatabaseError) -> Table {
        try continued(as: name, options: options.changed(by: change, schema: schema, table: name))
    }

    private func continued(as name: String, options: TableOptions) throws(DatabaseError) -> Table {
        let definition = try TableDefinition(
            name: name, schemaMessage: schemaMessage, primaryKey: primaryKey,
            partitioning: partitioning, options: options)
        return Table(
            id: id, definition: definition, writeID: writeID, formerColumns: formerColumns,
            evolution: evolution,
            store: store)
    }

    /// The table with other columns, its rows included. It counts as a new one.
    func redefined(
        by command: RedefineTableCommand, at index: RaftIndex, limit: ScanBatchLimit,
        store configuration: StoreConfiguration
    ) throws(DatabaseError) -> Table {
        let (columns, _) = try TableDefinition.decodeSchema(
            command.schemaMessage, subject: "table \"\(command.name)\"")
        let definition = try TableDefinition(
            name: command.name, schemaMessage: command.schemaMessage,
            primaryKey: command.primaryKey, partitioning: partitioning,
            options: options.following(
                sources: command.sources, from: schema, to: columns, table: name))
        let capture = store.capture()
        let table = Table(
            id: index, definition: definition,
            store: TableRewrite.configuration(configuration, after: capture))
        if let shards = capture.shards, shards.ledger != nil {
            let hashed = [keySchema, table.keySchema].map { shards.partitioning.hashed($0.fields) }
            guard zip(hashed[0], hashed[1]).allSatisfy({ $0.type.hasSameBytes(as: $1.type) }) else {
                throw DatabaseError(
                    .failedPrecondition,
                    "table \"\(name)\": the type of a partition column can't change, because its rows would belong on other nodes; copy the table into a new one"
                )
            }
        }
        let fields = definition.schema.fields
        guard command.sources.count == fields.count,
            command.sources.allSatisfy({ $0.map(schema.fields.indices.contains) ?? true })
        else { throw DatabaseError(.dataLoss, "a command's columns don't match its table") }
        let kept = fields.indices.compactMap { new in command.sources[new].map { (new, $0) } }
        let positions = kept.map(\.1)
        let names = ArrowSchema(
            kept.map { new, old in
                ArrowField(
                    fields[new].name, schema.fields[old].type,
                    nullable: schema.fields[old].nullable, metadata: fields[new].metadata)
            })
        try withTableErrors(name) {
            let source = ArrowSchema(names.fields + (command.defaults?.schema.fields ?? []))
            let conversion = try ArrowBatchConversion(from: source, to: definition.schema)
            try TableRewrite.copy(
                capture, of: self, to: table, limit: limit, version: index,
                budget: { _ in 4 * Self.redefinedByteCountMax }
            ) { batch, byteCountMax in
                let defaults = try command.defaults?.take(
                    rows: repeatElement(0, count: batch.rowCount))
                let rows = try ArrowRecordBatch(
                    schema: source,
                    columns: batch.select(positions).columns + (defaults?.columns ?? []))
                let converted = try conversion.convert(rows, byteCountMax: &byteCountMax)
                // Checks nulls where there may be none.
                return try ArrowRecordBatch(schema: definition.schema, columns: converted.columns)
            }
        }
        return table
    }
}
