package import MarbleArrow
import MarbleQuery
import MarbleStore
import NIOCore

/// A row that makes the expression of a `CHECK` false.
package struct CheckViolation: Sendable {
    var check: TableCheck
    /// One row with at least the check's columns.
    var row: ArrowRecordBatch

    package init(check: TableCheck, row: ArrowRecordBatch) {
        self.check = check
        self.row = row
    }
}

/// Evaluates the `CHECK` and `DEFAULT` expressions that only DuckDB understands.
package protocol ExpressionEvaluator: Sendable {
    /// The defaults of columns for some new rows, each evaluated once per row. The types may differ from the columns'.
    func defaults(of columns: ArrowSchema, rowCount: Int) async throws -> ArrowRecordBatch

    /// Computes the generated columns of some rows. The types may differ from the columns'.
    func generatedColumns(of rows: ArrowRecordBatch) async throws -> ArrowRecordBatch

    /// The evaluator for defaults that use sequences.
    func drawing(from sequences: any SequenceSource) -> Self

    /// The evaluator that reserves its results as they arrive.
    func reserving(in memory: StreamMemory?) -> Self

    /// Nil if all rows satisfy all checks.
    func violation(of checks: [TableCheck], in rows: ArrowRecordBatch) async throws
        -> CheckViolation?

    /// Throws unless each check is a valid expression of its own columns, which are among `columns`.
    func bind(_ checks: [TableCheck], to columns: ArrowSchema) async throws

    /// The names that DuckDB's parser reads as columns in a check's expression; nil for an evaluator without that parser.
    func references(in check: TableCheck) async throws -> [ColumnReference]?

    /// The evaluator for a writer whose session has a time zone; nil for UTC.
    func inTimeZone(_ timeZone: String?) -> Self
}

extension ExpressionEvaluator {
    package func inTimeZone(_ timeZone: String?) -> Self { self }

    package func references(in check: TableCheck) async throws -> [ColumnReference]? { nil }

    package func drawing(from sequences: any SequenceSource) -> Self { self }

    package func reserving(in memory: StreamMemory?) -> Self { self }

    /// Like `generatedColumns`, with the columns' types. The values don't depend on the writer's time zone.
    func storedGeneratedColumns(of rows: ArrowRecordBatch, table: String) async throws
        -> ArrowRecordBatch
    {
        try stored(
            await inTimeZone(nil).generatedColumns(of: rows),
            as: ArrowSchema(rows.schema.generatedFields), rowCount: rows.rowCount,
            "the generated columns of table \"\(table)\"")
    }

    /// Like `defaults`, with the columns' types.
    func storedDefaults(of columns: ArrowSchema, rowCount: Int, table: String) async throws
        -> ArrowRecordBatch
    {
        try stored(
            await defaults(of: columns, rowCount: rowCount), as: columns, rowCount: rowCount,
            "the defaults of table \"\(table)\"")
    }

    private func stored(
        _ values: ArrowRecordBatch, as columns: ArrowSchema, rowCount: Int, _ subject: String
    ) throws -> ArrowRecordBatch {
        guard values.rowCount == rowCount else {
            throw DatabaseError(
                .internalError, "DuckDB returned \(subject) for another number of rows")
        }
        var byteCountMax: Int = Table.batchByteCountMax
        do throws(ArrowError) {
            return try ArrowBatchConversion(from: values.schema, to: columns)
                .convert(values, byteCountMax: &byteCountMax)
        } catch {
            throw DatabaseError(error, in: subject)
        }
    }

    /// Throws unless the checks and defaults that a schema declares can be evaluated. Simple ones don't reach DuckDB.
    ///
    /// - Parameter isAltered: whether the table may have writers that rely on its defaults. Each default must then also yield a value
    ///   that fits its column.
    package func validateExpressions(in schema: ArrowSchema, table: String, isAltered: Bool)
        async throws
    {
        let schema: ArrowSchema = schema.asEvaluated
        let evaluated: [ArrowField] = schema.fields.filter {
            !$0.hasGeneratedValues && ColumnDefault($0)?.needsDuckDB == true
        }
        for field in schema.generatedFields where !isAltered {
            let inputs: [ArrowField] = schema.fields.filter {
                field.generation?.columns.contains($0.name) == true
            }
            _ = try await generatedColumns(of: .empty(ArrowSchema(inputs + [field]).allowingNulls))
        }
        for field in evaluated {
            do throws(RowExpression.Flaw) {
                _ = try RowExpression(field.metadata[ColumnDefault.metadataKey] ?? "")
            } catch {
                throw TableConstraints.refusal(
                    table, "the DEFAULT of column \"\(field.name)\" \(error.text)")
            }
        }
        if !evaluated.isEmpty {
            let columns: ArrowSchema = ArrowSchema(evaluated).allowingNulls
            _ =
                try await isAltered && evaluated.allSatisfy(\.sequenceNames.isEmpty)
                ? storedDefaults(of: columns, rowCount: 1, table: table)
                : defaults(of: columns, rowCount: 0)
        }
        let checks: [TableCheck] = try TableConstraints(declaredIn: schema, table: table).checks
        guard let enforcer = CheckEnforcer(checks, schema: schema, table: table),
            !enforcer.evaluated.isEmpty
        else { return }
        try await bind(
            enforcer.evaluated,
            to: enforcer.columns(for: enforcer.evaluated, of: .empty(schema)).schema)
    }
}

extension ArrowSchema {
    /// The generated columns, and those that they are computed from.
    var forGeneration: ArrowSchema {
        select(Set(generationColumns.compactMap(index(of:))).sorted()).allowingNulls
    }

    /// A table's columns as its expressions see them.
    var asEvaluated: ArrowSchema {
        let declaresTypes: Bool =
            metadata[TableOptions.Name.sqlTypes.metadataKey]?.lowercased() == "true"
        return (declaresTypes ? self : withoutDeclaredTypes).withoutDictionaries
    }
}

extension DatabaseState {
    /// A state whose only table has the rows of a batch, so that statements can read them.
    package init(rows: ArrowRecordBatch, named name: String) throws(DatabaseError) {
        let definition = try TableDefinition(
            name: name,
            schemaMessage: ByteBuffer(
                bytes: ArrowIPC.encodeSchema(ArrowSchema(rows.schema.fields))),
            primaryKey: [],
            options: TableOptions([.sqlTypes: "true"], schema: rows.schema, table: name))
        let table = Table(id: 0, definition: definition, store: StoreConfiguration())
        var capture = TableCapture.empty
        try withTableErrors(name) {
            if rows.rowCount > 0 { try capture.upsert(rows, keyColumns: []) }
        }
        self.init(index: 0, tables: .named([name: (table, capture)]))
    }
}
