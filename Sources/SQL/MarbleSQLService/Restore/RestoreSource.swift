package import MarbleArrow
package import MarbleDB
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleStore
internal import MarbleViews

/// Describes a table or rollup of a backup, as `marble restore` sends it to a cluster.
package struct RestoreSource {
    /// Its metadata has the options, constraints and indexes.
    package private(set) var schema: ArrowSchema
    package private(set) var request: RestoreRequest
    /// These describe what the restore omits.
    package private(set) var notices: [String] = []

    /// For a rollup with session windows, this reads the keys and bounds of its stored sessions.
    package private(set) var sessions: ScanRequest?

    private let database: Database
    private let table: DatabaseState.TableOutline

    private var catalog: SharedCatalog { database.catalog }

    /// Reads the definition, and scans the identity columns. It blocks.
    ///
    /// - Parameters:
    ///   - name: a stored name.
    ///   - time: the state of the database is no older.
    package init(_ name: String, in database: Database, at time: CommitTime, keepsRetention: Bool)
        throws
    {
        let table: DatabaseState.TableOutline = try database.catalog.outline(of: name)
        (self.database, self.table) = (database, table)
        request = RestoreRequest(rowCount: table.rowCount, primaryKey: table.primaryKey)
        schema = try Self.schema(of: table, keepsRetention: keepsRetention)
        let omitted: [String] = ReservedMetadata.removeUnknown(from: &schema)
        if !omitted.isEmpty {
            notices.append(
                "the metadata \(omitted.map(\.sqlName).joined(separator: ", ")) was not restored, because it has no effect, and its names are reserved for options"
            )
        }
        if let view = catalog.views.owner(of: name) {
            request.rollup = try rollup(view, at: time)
            try readSessions(of: view)
            if let late = catalog.progress(of: view)?.position.rollup?.lateRows(at: time) {
                let remedy: String =
                    view.freeze?.lacksBounds == true
                    ? ", \(late.rangeText); it doesn't return the bounds of its windows, so that range can't be recomputed"
                    : "; to include them, run REFRESH MATERIALIZED VIEW … \(late.rangeText)"
                notices.append("the rollup had ignored late rows in the backup\(remedy)")
            }
            if view.isPaused == true {
                notices.append("the rollup was paused in the backup, and is no longer paused")
            }
        } else {
            try readCounters()
            request.foreignKeys = catalog.objects.foreignKeys.values.filter { $0.table == name }
                .sorted { $0.name < $1.name }
        }
        if table.options.keepChanges != nil {
            notices.append(
                "the stored changes (keep_changes) were not restored, so subscribers must reload the rows"
            )
        }
    }

    /// These tables have a foreign key to this one, which is part of their own definition.
    package var referringTables: [String] {
        Set(
            catalog.objects.foreignKeys.values.filter {
                $0.referencedTable == table.name && $0.table != table.name
            }.map(\.table)
        ).sorted()
    }

    private static func schema(of table: DatabaseState.TableOutline, keepsRetention: Bool) throws
        -> ArrowSchema
    {
        var schema: ArrowSchema = try table.successorSchema(
            fields: table.schema.fields, primaryKey: table.primaryKey)
        // Views add the indexes that they need.
        let indexes: [TableIndex] = table.options.indexes.filter {
            !$0.name.hasPrefix(ViewTables.lookupPrefix)
                && !$0.name.hasPrefix(TableIndex.viewRowsPrefix)
        }
        if indexes != table.options.indexes {
            schema = try TableConstraints(
                checks: table.options.checks, unique: table.options.unique, indexes: indexes,
                schema: schema, table: table.name
            ).declared(in: schema)
        }
        var metadata: ArrowMetadata = schema.metadata
        if !keepsRetention {
            metadata[TableOptions.Name.retention.metadataKey] = nil
            metadata[TableOptions.Name.retentionColumn.metadataKey] = nil
        }
        return ArrowSchema(schema.fields, metadata: metadata)
    }

    private mutating func readSessions(of view: MaterializedView) throws {
        guard let layout = try ViewProgram(view).plan.flatMap(StoredSessions.layout) else { return }
        var scan = ScanRequest(table: view.stageTables[layout.stageNumber])
        scan.columns = layout.columns
        let count: Int = try catalog.outline(of: scan.table).rowCount
        request.rollup?.sessionCount = count
        sessions = scan
    }

    private mutating func readCounters() throws {
        var fields: [ArrowField] = schema.fields
        for (position, field) in schema.fields.enumerated() {
            guard let sequence = field.identity?.sequence else {
                for name in field.sequenceNames {
                    guard let named = try? catalog.objects.sequence(named: name) else { continue }
                    let last: Int64? = named.lastValue(
                        ofFirst: catalog.reservedCount(of: named) ?? 0)
                    request.sequences[name] = last
                }
                continue
            }
            let count: UInt64 = try usedCount(of: sequence, in: field.name)
            request.identities[field.name] = sequence.lastValue(ofFirst: count)
            // No value is ahead of a counter that cycles, so it can't be advanced.
            if sequence.cycles, count > 0, count < .max {
                fields[position].identity?.sequence.restart = sequence.lastValue(ofFirst: count + 1)
            }
        }
        schema = ArrowSchema(fields, metadata: schema.metadata)
    }

    /// Counts the reserved values of an identity, and those up to the explicit values of its column.
    private func usedCount(of sequence: SequenceDefinition, in column: String) throws -> UInt64 {
        var count: UInt64 = catalog.reservedCount(of: sequence) ?? 0
        var request = ScanRequest(table: table.name)
        request.columns = [column]
        let scan: TableScan = try database.scan(request)
        while let batch = try scan.next() {
            count = max(count, CounterAdvance.usedCount(of: sequence, covering: batch.columns[0]))
        }
        return count
    }

    /// Throws for an ordinary materialized view.
    private func rollup(_ view: MaterializedView, at time: CommitTime) throws
        -> RestoreRequest.Rollup
    {
        let program: ViewProgram = try ViewProgram(view)
        let definition: String = definition(of: view, program)
        guard view.freeze != nil, let position = catalog.progress(of: view)?.position else {
            let name: QualifiedName = catalog.objects.qualifiedName(ofStored: view.name)
            let zone: String = program.timeZone.map { "SET TimeZone = \($0.sqlText); " } ?? ""
            throw DatabaseError(
                .failedPrecondition,
                "materialized view \"\(view.name)\" has no frozen rows, so its sources determine all of its rows; restore those if necessary, and create the view again: \(zone)CREATE MATERIALIZED VIEW \(name.schema.sqlName).\(name.name.sqlName) \(definition)"
            )
        }
        let now: CommitTime = max(time, CommitTime(microseconds: position.microseconds))
        return RestoreRequest.Rollup(
            definition: definition, timeZone: program.timeZone,
            key: ViewKeys.key(of: view, in: catalog) ?? schema.fields.map(\.name),
            frozenMicroseconds: catalog.frozenTime(of: view, at: position, now: now).microseconds,
            followsWatermarks: view.followsWatermarks)
    }

    private func definition(of view: MaterializedView, _ program: ViewProgram) -> String {
        var options: [String] = ["refresh_interval = '\(view.intervalMilliseconds) ms'"]
        if !view.isIncremental { options.append("refresh = 'full'") }
        if let period = program.plan?.freeze?.optionMicroseconds {
            options.append("freeze_after = '\(period / 1000) ms'")
        }
        for name in SQLMaterializedView.tableOptionNames.compactMap(TableOptions.Name.init) {
            guard let text = schema.metadata[name.metadataKey] else { continue }
            options.append("\(name.rawValue) = \(text.sqlText)")
        }
        let names: [String] = schema.fields.map(\.name)
        var partitioning: String = table.partitioning == nil ? "" : " PARTITIONED BY (*)"
        if let hash = table.partitioning?.rowHash, !hash.isDerived {
            partitioning = " PARTITIONED BY (\(hash.columns.map { names[$0] }.sqlList))"
        }
        return
            "(\(names.sqlList))\(partitioning) WITH (\(options.joined(separator: ", "))) AS \(StoredQuery.shown(of: view, in: catalog, isResolved: true))"
    }
}
