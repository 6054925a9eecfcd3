import MarbleArrow
import MarbleJSON
import MarbleStore
import NIOCore
import Synchronization

/// A table of the database: what is fixed when it is created, and its rows.
final class Table: Sendable {
    /// The key in the schema's metadata that names the primary key's columns, comma-separated.
    static let primaryKeyMetadataKey = "marble.primary_key"
    /// Larger batches can't be applied, whatever a node's configuration lets in.
    static let batchByteCountMax = 1 << 30

    let id: UInt64
    let name: String
    let schema: ArrowSchema
    /// The schema without declared types that aren't in effect, for conditions and SQL.
    let typedSchema: ArrowSchema
    let schemaMessage: ByteBuffer
    let definitionSize: DefinitionSize
    let primaryKey: [String]
    let options: TableOptions
    let indexes: TableIndexes
    /// The positions of the key's columns in the schema, in the key's order.
    let keyPositions: [Int]
    /// The key's columns in the key's order, and in the schema's.
    let keySchema: ArrowSchema
    let sortedKeySchema: ArrowSchema
    /// What the columns were before they got types, the newest first.
    let formerColumns: [FormerColumns]
    /// The changes after those; nil if the columns have never changed without a rewrite.
    let evolution: ColumnEvolution?
    /// What writes name the table by: the log index of the entry that gave it its present columns.
    let writeID: UInt64
    let store: any TableStore
    /// The store, if the table is partitioned.
    let partitioned: PartitionedTable?
    /// The store, if it isn't.
    let ordinary: (any ShardStore)?
    let mark = ChangedTables.Mark()
    /// For a staging table of a commit: the rows of its target that it replaces.
    let displaced: DisplacedRows = DisplacedRows()
    /// For a staging table with the rows that a commit deletes by value: the rows of its target that they remove.
    let removals: AtomicLazyReference<StagedRemovals> = AtomicLazyReference()
    let validation: UniqueValidation = UniqueValidation()
    let hashDemand: KeyHashDemand = KeyHashDemand()
    private let outlines = Mutex<[UInt64: Table]>([:])
    private let storedFailure: AtomicLazyReference<TableFailure> = AtomicLazyReference()

    /// Why this node doesn't know the table's rows, so that its store must not be read; nil if it does.
    var failure: TableFailure? { storedFailure.load() }

    /// Returns the table's first failure. Only `Catalog` calls it, which passes the failure on to the table's
    /// successors.
    func fail(with failure: TableFailure) -> TableFailure { storedFailure.storeIfNil(failure) }

    var partitioning: Partitioning? { partitioned?.partitioning }

    /// The declared partition columns: none for `*`, and nil for an ordinary table.
    var partitionColumns: [String]? {
        guard partitioning?.rowHash?.isDerived != true else { return [] }
        return partitioning?.hashedPositions(keyColumns: keyPositions).map {
            schema.fields[$0].name
        }
    }

    /// Whether it has no key, but its values assign its rows to shards. Only views have such tables.
    var hasRowHash: Bool { !isKeyed && partitioning?.rowHash != nil }

    /// Whether nodes may have different shards of it. Only for whoever applies entries.
    var isDistributed: Bool { partitioned?.copies.ledger != nil }

    /// Whether a snapshot of it requires `RaftFeatures.streamTables`.
    var usesStreamFeatures: Bool { options.areDeclared || evolution != nil }

    /// Whether a snapshot of it requires `RaftFeatures.sqlObjects`.
    var usesSQLObjects: Bool { QualifiedName.isTemporary(name) || options.declaresConstraints }

    /// Whether a batch has the key's columns in key order, without nulls.
    func fits(keys batch: ArrowRecordBatch) -> Bool {
        isKeyed && batch.columns.count == keySchema.fields.count
            && zip(batch.columns, keySchema.fields).allSatisfy {
                $0.nullCount == 0 && $0.type.hasSameBytes(as: $1.type)
            }
    }

    /// An empty table.
    ///
    /// - Parameter writeID: nil if the table has the columns that it was created with.
    convenience init(
        id: UInt64, definition: TableDefinition, store configuration: StoreConfiguration,
        writeID: UInt64? = nil, formerColumns: [FormerColumns] = [],
        evolution: ColumnEvolution? = nil
    ) {
        var configuration = configuration
        configuration.files?.tableID = evolution?.firstID ?? writeID ?? id
        let schema = definition.options.hidden(in: definition.schema)
        let keyColumns = definition.keyPositions
        let evolution: ColumnEvolution? = evolution.map {
            ColumnEvolution(
                firstID: $0.firstID, history: $0.history.with(metadata: schema.metadata))
        }
        configuration.columns = evolution?.history
        let store: any TableStore =
            if let partitioning = definition.partitioning {
                PartitionedTable(
                    schema: schema, keyColumns: keyColumns, partitioning: partitioning,
                    configuration: configuration)
            } else if keyColumns.isEmpty {
                AppendTable(schema: schema, configuration: configuration)
            } else {
                KeyedTable(schema: schema, keyColumns: keyColumns, configuration: configuration)
            }
        self.init(
            id: id, definition: definition, writeID: writeID ?? id, formerColumns: formerColumns,
            evolution: evolution, store: store)
    }

    /// A table with the rows of a store.
    init(
        id: UInt64, definition: TableDefinition, writeID: UInt64, formerColumns: [FormerColumns],
        evolution: ColumnEvolution?, store: any TableStore
    ) {
        self.id = id
        self.writeID = writeID
        self.store = store
        partitioned = store as? PartitionedTable
        ordinary = store as? any ShardStore
        self.formerColumns = formerColumns
        self.evolution = evolution
        name = definition.name
        schema = definition.schema
        typedSchema = definition.options.typed(definition.schema)
        schemaMessage = definition.schemaMessage
        definitionSize = DefinitionSize(
            definition.schema, message: definition.schemaMessage, history: evolution?.history)
        primaryKey = definition.primaryKey
        options = definition.options
        indexes = TableIndexes(definition)
        keyPositions = definition.keyPositions
        keySchema = definition.schema.select(keyPositions)
        sortedKeySchema = definition.schema.select(keyPositions.sorted())
    }

    /// The position of the version column.
    var versionPosition: Int? { options.versionColumn.flatMap(schema.index(of:)) }

    var isKeyed: Bool {
        !keyPositions.isEmpty
    }

    var description: TableDescription {
        let capture = store.capture()
        return TableDescription(
            id: id, name: name, schema: schema, schemaMessage: schemaMessage,
            primaryKey: primaryKey, partitionBy: partitionColumns,
            rowCount: capture.rowCount, byteCount: capture.byteCount,
            changedIndex: max(capture.version, writeID), options: options)
    }

    /// The table as it was defined under a write ID, without rows. A stream keeps that instead of the table, whose files it would
    /// otherwise retain after a change of columns.
    func outline(writtenAs id: UInt64) throws(DatabaseError) -> Table {
        if let known = outlines.withLock({ $0[id] }) { return known }
        let outline: Table = try makeOutline(writtenAs: id)
        outlines.withLock { $0[id] = outline }
        return outline
    }

    /// Makes the table count as changed at a log index, without changing a row.
    func markChanged(at index: UInt64) { store.upsert(.empty(schema), version: index) }

    /// What a batch of a layout looks like.
    func schema(of layout: BatchLayout) -> ArrowSchema {
        switch layout {
        case .allColumns: schema
        case .keyColumns: keySchema
        case .sortedKeyColumns: sortedKeySchema
        case .someColumns(let positions, _): schema.select(positions)
        }
    }

    /// Where the key's columns are in a batch of a layout, in the key's order.
    func keyPositions(in layout: BatchLayout) -> [Int] {
        switch layout {
        case .allColumns: return keyPositions
        case .keyColumns: return Array(keyPositions.indices)
        case .sortedKeyColumns:
            let sorted = keyPositions.sorted()
            return keyPositions.compactMap { sorted.firstIndex(of: $0) }
        case .someColumns(let positions, _):
            return keyPositions.compactMap(positions.firstIndex(of:))
        }
    }

    /// The positions of the columns that a request selects; nil for all.
    func positions(of columns: [String]?, in former: ArrowSchema? = nil) throws(DatabaseError)
        -> [Int]?
    {
        let schema: ArrowSchema = former ?? schema
        guard let columns else { return nil }
        guard !columns.isEmpty else {
            throw DatabaseError(
                .invalidArgument,
                "\"columns\" names no column; name at least one, or omit it to read all columns")
        }
        var positions: [Int] = []
        var isNamed: [Bool] = Array(repeating: false, count: schema.fields.count)
        for column in columns {
            guard let position = schema.index(of: column) else {
                throw DatabaseError(
                    .invalidArgument,
                    "table \"\(name)\" has no column \(JSONValue.quoted(column)); it has: "
                        + schema.fields.map(\.name).joined(separator: ", ")
                        + (lookalike(of: column).map { "; \($0)" } ?? ""))
            }
            guard !isNamed[position] else {
                throw DatabaseError(
                    .invalidArgument, "\"columns\" names \(JSONValue.quoted(column)) twice")
            }
            isNamed[position] = true
            positions.append(position)
        }
        return positions
    }

    /// What to tell those who ask for a column that isn't there, if another one's name looks the same.
    func lookalike(of name: String) -> String? {
        guard schema.index(of: name) == nil, schema.fields.contains(where: { $0.name == name })
        else { return nil }
        return
            """
            a column name that looks the same has a different Unicode encoding; use the \
            name from the table's schema
            """
    }

    /// Reads the metadata of a batch.
    func decode(header: ArrowBuffer) throws(DatabaseError) -> RecordBatchHeader {
        do throws(ArrowError) {
            guard case .recordBatch(let header) = try ArrowIPC.decodeMessage(header: header) else {
                throw ArrowError(
                    .malformed, "expected a record batch, but received a schema or a dictionary")
            }
            return header
        } catch {
            throw DatabaseError(error, in: "table \"\(name)\"")
        }
    }

    /// Reads a batch and checks all of it: what it accepts can be applied, on every node.
    func decode(
        header: ArrowBuffer, body: ArrowBuffer, layout: BatchLayout
    ) throws(DatabaseError) -> ArrowRecordBatch {
        try decode(header: try decode(header: header), body: body, layout: layout)
    }

    /// Reads a batch, as above, whose metadata has been read already.
    func decode(
        header: RecordBatchHeader, body: ArrowBuffer, layout: BatchLayout
    ) throws(DatabaseError) -> ArrowRecordBatch {
        guard body.count <= Self.batchByteCountMax else {
            throw DatabaseError(
                .resourceExhausted,
                "table \"\(name)\": a batch of \(body.count) bytes can't be applied, the limit is "
                    + "\(Self.batchByteCountMax); send smaller batches")
        }
        let batch: ArrowRecordBatch
        do throws(ArrowError) {
            batch = try ArrowIPC.decodeRecordBatch(
                header: header, body: body, schema: schema(of: layout),
                validation: .full)
        } catch {
            throw DatabaseError(error, in: "table \"\(name)\"")
        }
        if layout == .allColumns {
            for position in keyPositions where batch.columns[position].nullCount > 0 {
                throw nullInKey(schema.fields[position].name, batch.columns[position])
            }
        } else {
            for position in keyPositions(in: layout).sorted()
            where batch.columns[position].nullCount > 0 {
                throw nullInKey(batch.schema.fields[position].name, batch.columns[position])
            }
        }
        return batch
    }

    private func nullInKey(_ name: String, _ column: ArrowArray) -> DatabaseError {
        let row = (0..<column.length).first { column.isNull($0) } ?? 0
        return DatabaseError(
            .invalidArgument,
            "table \"\(self.name)\": the primary key's column \"\(name)\" holds nulls, the first in "
                + "row \(row) (counted from 0); give each row a value", reason: .notNullViolation)
    }
}
