internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Publishes a table from a backup like `CREATE OR REPLACE TABLE`, with its counters and foreign keys.
struct TableRestoreRun {
    let sql: SQLService
    let name: String
    let isReplacing: Bool
    let request: RestoreRequest

    private var catalog: SharedCatalog { sql.host.database.catalog }
    private var foreignKeys: ForeignKeyRun {
        ForeignKeyRun(objects: ObjectChangeRun(sql: sql, transaction: nil))
    }

    func perform(_ schema: ArrowSchema, _ load: RestoreRun.Loader) async throws {
        try checkSequences(of: schema)
        var fields: [ArrowField] = schema.fields
        for position in fields.indices {
            // The backup's counter may belong to a table that still exists.
            guard let sequence = fields[position].identity?.sequence else { continue }
            fields[position].identity?.sequence = sequence.withNewCounter
        }
        let table = ProposedTable(
            name: name, schema: ArrowSchema(fields, metadata: schema.metadata),
            primaryKey: request.primaryKey)
        let oldKeys: [String] = Array(foreignKeys.keys(of: name).keys)
        let referring: [String: ForeignKey] = foreignKeys.keys(to: name).filter {
            !oldKeys.contains($0.key)
        }
        let keys: [ForeignKey] = resolvedKeys(of: table)
        _ = try await TablePublication(sql: sql, name: name, isReplacing: isReplacing).run {
            stagingTable, _ in
            try await sql.host.apply(table.creation(as: stagingTable))
            try await load(stagingTable)
            try await sql.host.linearize()
            for (field, original) in zip(fields, schema.fields) {
                try await advanceCounters(of: field, original: original.identity?.sequence)
            }
            return Int64(request.rowCount)
        }
        try await foreignKeys.add(keys, replacing: oldKeys)
        await foreignKeys.reportDropped(among: referring)
    }

    /// The creation of a staging table doesn't check them.
    private func checkSequences(of schema: ArrowSchema) throws {
        for field in schema.fields where field.identity == nil {
            for sequence in field.sequenceNames
            where QualifiedName.isTemporary(sequence)
                || catalog.objects.object(.sequence, named: sequence) == nil
            {
                throw FlightError(
                    .notFound,
                    "the default of column \"\(field.name)\" uses the sequence \"\(sequence)\", which doesn't exist; create it, and the restore advances it past the backup's values",
                    reason: .objectNotFound)
            }
        }
    }

    /// Skips the values that the backup has used, and those that this cluster is known to have generated since.
    private func advanceCounters(of field: ArrowField, original: SequenceDefinition?) async throws {
        guard let original else {
            for sequence in field.sequenceNames {
                guard let last = request.sequences[sequence] else { continue }
                var user = ArrowField(field.name, .int64)
                user.sqlDefault = "nextval(\(SequenceCall.argument(for: [sequence])))"
                try await sql.host.sequences.advanceCounter(of: user, pastValues: [last])
            }
            return
        }
        let replaced: SequenceDefinition? = (try? sql.table(name))?.schema[sqlName: field.name]?
            .identity?.sequence
        let later: [Int64] = [original, replaced].compactMap { $0 }.compactMap {
            $0.lastValue(ofFirst: catalog.reservedCount(of: $0) ?? 0)
        }
        let used: [Int64] = later + [request.identities[field.name]].compactMap { $0 }
        if !used.isEmpty {
            try await sql.host.sequences.advanceCounter(of: field, pastValues: used)
        }
        guard later.isEmpty, replaced == nil else { return }
        sql.notices?.add(
            "identity column \"\(field.name)\" continues after the backup's values; if the original table generated more after the backup, skip them with ALTER COLUMN … RESTART WITH"
        )
    }

    /// Returns the foreign keys that are valid in this cluster, and adds a notice for each of the others.
    private func resolvedKeys(of table: ProposedTable) -> [ForeignKey] {
        request.foreignKeys.flatMap { (given: ForeignKey) -> [ForeignKey] in
            var key: ForeignKey = given
            if key.referencedTable == key.table { key.referencedTable = name }
            do { return try foreignKeys.resolve([key], of: table, isNew: true) } catch {
                sql.notices?.add(
                    "the foreign key \"\(key.name)\" was not restored: \(sql.host.status(of: error).message)"
                )
                return []
            }
        }
    }
}
