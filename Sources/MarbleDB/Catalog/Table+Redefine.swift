package import MarbleArrow
import MarbleArrowNIO
import MarbleRaft
import MarbleReplication
import MarbleStore
package import NIOCore
import Synchronization

/// Another name or other columns for a table.
extension Table {
    /// A table of more bytes isn't given other columns, as all its rows are written anew at once.
    static let redefinedByteCountMax = 1 << 30

    /// The same rows under another name, in the same memory and files.
    func renamed(_ name: String) throws(DatabaseError) -> Table {
        let definition = try TableDefinition(
            name: name, schemaMessage: schemaMessage, primaryKey: primaryKey)
        return Table(
            id: id, definition: definition, writeID: writeID, formerColumns: formerColumns,
            store: store)
    }

    /// The table with other columns, its rows included. It counts as a new one.
    func redefined(
        by command: RedefineTableCommand, at index: RaftIndex, limit: ScanBatchLimit,
        store configuration: StoreConfiguration
    ) throws(DatabaseError) -> Table {
        let definition = try TableDefinition(
            name: command.name, schemaMessage: command.schemaMessage,
            primaryKey: command.primaryKey)
        let table = Table(id: index, definition: definition, store: configuration)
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
        var byteCountMax = 4 * Self.redefinedByteCountMax
        do {
            let source = ArrowSchema(names.fields + (command.defaults?.schema.fields ?? []))
            let conversion = try ArrowBatchConversion(from: source, to: definition.schema)
            var scan = try StoreScan(
                store.capture(), schema: schema, columns: nil, order: .stored, offset: 0,
                rowCountMax: nil, limit: limit)
            while let batch = try scan.next() {
                let defaults = try command.defaults?.take(
                    rows: repeatElement(0, count: batch.rowCount))
                let rows = try ArrowRecordBatch(
                    schema: source,
                    columns: batch.select(positions).columns + (defaults?.columns ?? []))
                let converted = try conversion.convert(rows, byteCountMax: &byteCountMax)
                // Checks nulls where there may be none.
                try table.store.insert(
                    ArrowRecordBatch(schema: definition.schema, columns: converted.columns),
                    version: index)
            }
        } catch let error as ArrowError {
            throw DatabaseError(error, in: "table \"\(name)\"")
        } catch let error as StoreError {
            throw DatabaseError(error, table: name)
        } catch {
            throw DatabaseError(.internalError, "table \"\(name)\" can't be rewritten: \(error)")
        }
        return table
    }
}

extension Database {
    /// A proposal that gives a table another name, and leaves its rows where they are.
    package func renameTableCommand(name: String, to other: String) throws(DatabaseError)
        -> ByteBuffer
    {
        try requireTransactions()
        let table = try find(name)
        let definition = try TableDefinition(
            name: other, schemaMessage: table.schemaMessage, primaryKey: table.primaryKey)
        return CommandEncoder.redefineTable(
            id: table.writeID, definition, sources: [], defaults: ByteBuffer())
    }

    /// A proposal that gives a table other columns, also in the rows that it has.
    ///
    /// - Parameters:
    ///   - schemaMessage: all columns, in order.
    ///   - renamed: the former names of columns, by their new ones.
    ///   - defaults: one row with what columns get that are new, where that isn't null.
    /// - Throws: `failedPrecondition` if a column of the primary key would be missing, or if the table is too large.
    package func redefineTableCommand(
        name: String, schemaMessage: ByteBuffer, renamed: [String: String],
        defaults: ArrowRecordBatch?
    ) throws(DatabaseError) -> ByteBuffer {
        try requireTransactions()
        let table = try find(name)
        let (schema, _) = try TableDefinition.decodeSchema(
            schemaMessage, subject: "table \"\(name)\"")
        let byteCount = table.store.capture().byteCount
        guard byteCount <= Table.redefinedByteCountMax else {
            throw DatabaseError(
                .failedPrecondition,
                """
                table "\(name)" has \(byteCount) bytes, and columns can be changed only in \
                tables of up to \(Table.redefinedByteCountMax) bytes; copy its rows into a \
                new table instead
                """
            )
        }
        try TableDefinition.checkNames(
            of: schema.fields.filter { table.schema.index(of: $0.name) == nil }, table: name)
        let sources = schema.fields.map { table.schema.index(of: renamed[$0.name] ?? $0.name) }
        var primaryKey: [String] = []
        for column in table.keyPositions {
            guard let position = sources.firstIndex(of: column) else {
                throw DatabaseError(
                    .failedPrecondition,
                    "column \"\(table.schema.fields[column].name)\" belongs to the primary key of table \"\(name)\", and can't be dropped"
                )
            }
            primaryKey.append(schema.fields[position].name)
        }
        var metadata = schema.metadata
        if metadata[Table.primaryKeyMetadataKey] != nil {
            metadata[Table.primaryKeyMetadataKey] = primaryKey.joined(separator: ",")
        }
        let message = ByteBuffer(
            bytes: ArrowIPC.encodeSchema(ArrowSchema(schema.fields, metadata: metadata)))
        let definition = try TableDefinition(
            proposed: name, schemaMessage: message, primaryKey: primaryKey, hasAllKeys: true)
        do throws(ArrowError) {
            return CommandEncoder.redefineTable(
                id: table.writeID, definition, sources: sources,
                defaults: try defaults?.stream() ?? ByteBuffer())
        } catch {
            throw DatabaseError(error, in: "table \"\(name)\"")
        }
    }

    func redefine(
        _ command: RedefineTableCommand, _ entry: RaftEntry
    ) throws(DatabaseError) -> AppliedOutcome {
        guard let table = catalog.withLock({ $0.byID[command.tableID] }),
            table.writeID == command.tableID
        else {
            throw DatabaseError(
                .notFound,
                "the table was dropped or altered before its columns could be changed; try again",
                reason: .tableAltered
            )
        }
        guard command.name == table.name || catalog.withLock({ $0.byName[command.name] == nil })
        else {
            throw DatabaseError(
                .alreadyExists, "table \"\(command.name)\" exists already; choose another name",
                reason: .tableExists)
        }
        if command.sources.isEmpty {
            let renamed = try table.renamed(command.name)
            catalog.withLock {
                $0.remove(table)
                $0.add(renamed)
            }
            // Whoever goes on by the name may mean another table.
            changeFeed.end(table.writeID, .renamed(entry.index))
            changeFeed.begin(table.writeID, at: entry.index, isNew: false)
            tablesWithJobs.withLock { if $0[table.writeID] != nil { $0[table.writeID] = renamed } }
        } else {
            let redefined = try table.redefined(
                by: command, at: entry.index, limit: scanLimit(columnCount: 0),
                store: storeConfiguration)
            replace(table, with: redefined)
            changeFeed.redefine(
                table.writeID, table.schema, to: redefined.writeID, at: entry.index)
            if command.name != table.name {
                changeFeed.end(redefined.writeID, .renamed(entry.index))
                changeFeed.begin(redefined.writeID, at: entry.index, isNew: false)
            }
            changed(redefined, unsealedByteCount: 0)
        }
        return AppliedOutcome(
            index: entry.index, term: entry.term, rowCount: table.store.capture().rowCount)
    }
}
