internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleQuery

/// Evaluates the workload's defaults and checks in the place of DuckDB. It takes a moment, so that an `ALTER` can intervene.
struct ModelExpressions: ExpressionEvaluator {
    let runtime: any EngineRuntime
    let step: @Sendable () -> Int

    func defaults(of schema: ArrowSchema, rowCount: Int) async throws -> ArrowRecordBatch {
        try await pause()
        let columns: [ModelColumn] = schema.fields.map(ModelColumn.init)
        let row: ModelRow = columns.reduce(into: [:]) {
            $0[$1.role] = $1.defaultValue?.value(inStep: step())
        }
        return ArrowRecordBatch(Array(repeating: row, count: rowCount), columns: columns)
    }

    /// Each is a copy of another column.
    func generatedColumns(of rows: ArrowRecordBatch) async throws -> ArrowRecordBatch {
        try await pause()
        let fields: [ArrowField] = rows.schema.generatedFields
        return try ArrowRecordBatch(
            schema: ArrowSchema(fields),
            columns: fields.compactMap { $0.generation.flatMap { rows.column($0.expression) } })
    }

    func violation(of checks: [TableCheck], in rows: ArrowRecordBatch) async throws
        -> CheckViolation?
    {
        try await pause()
        for (position, row) in rows.modelRows.enumerated() {
            guard
                let check = checks.first(where: {
                    ModelCheck(rawValue: $0.name)?.accepts(row) == false
                })
            else { continue }
            return CheckViolation(check: check, row: rows.slice(offset: position, length: 1))
        }
        return nil
    }

    func bind(_ checks: [TableCheck], to columns: ArrowSchema) async throws { try await pause() }

    private func pause() async throws {
        try await runtime.sleep(for: .microseconds(runtime.random() % 4000))
    }
}
