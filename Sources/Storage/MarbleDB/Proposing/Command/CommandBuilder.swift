package import MarbleArrow
import MarbleArrowNIO
import MarbleEnvironment
import MarbleQuery
package import MarbleRaft
package import MarbleReplication
package import MarbleStore
package import NIOCore
import Synchronization

/// The log entries of a commit.
package enum CommitCommands: Sendable {
    case one(ByteBuffer)
    /// A large write. Its last part makes all rows visible.
    case parts(BatchParts)
}

/// Validates requests against the current state, and encodes them as proposals. It changes nothing.
package final class CommandBuilder: Sendable {
    private let configuration: DatabaseConfiguration
    private let storeConfiguration: StoreConfiguration
    private let catalog: SharedCatalog
    private let sequencer: WriteSequencer
    private let pins: PinRegistry
    private let features: MemberFeatures
    /// This node's clock.
    private let now: @Sendable () -> CommitTime
    /// How many shards a new partitioned table gets.
    private let shardCount = Atomic(12)

    init(
        _ configuration: DatabaseConfiguration, storeConfiguration: StoreConfiguration,
        catalog: SharedCatalog, sequencer: WriteSequencer, pins: PinRegistry,
        features: MemberFeatures, now: @escaping @Sendable () -> CommitTime
    ) {
        self.now = now
        self.configuration = configuration
        self.storeConfiguration = storeConfiguration
        self.catalog = catalog
        self.sequencer = sequencer
        self.pins = pins
        self.features = features
    }

    func createTableCommand(
        name: String, schemaMessage: ByteBuffer, primaryKey: [String]?, ifNotExists: Bool = false
    ) throws(DatabaseError) -> ByteBuffer {
        _ = try catalog.current.table(named: name)
        return CommandEncoder.createTable(
            try definition(ofNew: name, schemaMessage: schemaMessage, primaryKey: primaryKey),
            ifNotExists: ifNotExists)
    }

    /// Sets how many shards new partitioned tables get.
    package func setShardCount(_ count: Int) { shardCount.store(count, ordering: .relaxed) }

    private func definition(
        ofNew name: String, schemaMessage: ByteBuffer, primaryKey: [String]?
    ) throws(DatabaseError) -> TableDefinition {
        try JournalSegmentName.checkUnlike(name)
        var definition = try TableDefinition(
            proposed: name, schemaMessage: schemaMessage, primaryKey: primaryKey,
            hasAllKeys: features.contains(.pins))
        let request = try RowHashRecord.requested(by: definition)
        if let request {
            try features.require(.rowHashes, for: "a view that is partitioned by columns")
            definition = try TableDefinition(
                name: name, schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(request.schema)),
                primaryKey: [])
        }
        try ReservedMetadata.check(definition.schema, of: name, in: catalog.current)
        try GeneratedColumns.check(definition, in: catalog.objects, features)
        var partitioning = try PartitionKey.partitioning(
            of: definition, shardCount: shardCount.load(ordering: .relaxed))
        partitioning?.rowHash = request?.hash
        if partitioning != nil {
            try features.require(command: .createPartitionedTable, for: "a partitioned table")
        }
        var options = TableOptions()
        let given: [TableOptions.Name: String] = TableOptions.texts(in: definition.schema.metadata)
        if !given.isEmpty {
            let hasVersions: Bool = given[.versionColumn] != nil
            if hasVersions {
                try features.require(
                    command: .createTableWithVersions, for: "the option version_column")
            }
            let hasWatermark: Bool = given.keys.contains(where: \.isOfWatermark)
            if hasWatermark {
                try features.require(command: .createTableWithWatermark, for: "a watermark")
            }
            let hasConstraints: Bool =
                given.keys.contains(where: \.isSQLObject) || hasVersions || hasWatermark
            if hasConstraints {
                try features.require(
                    command: .createTableWithConstraints,
                    for: "a table with constraints, indexes or declared types")
            }
            try features.require(command: .createTableWithOptions, for: "a table with options")
            options = try TableOptions(
                inMetadataOf: definition.schemaMessage, table: name, hasConstraints: hasConstraints,
                hasVersions: hasVersions, hasWatermark: hasWatermark)
        }
        return try TableDefinition(
            name: name, schemaMessage: definition.schemaMessage,
            primaryKey: definition.primaryKey, partitioning: partitioning, options: options)
    }

    func dropTableCommand(name: String) throws(DatabaseError) -> ByteBuffer {
        try TableDefinition.check(name: name)
        _ = try catalog.current.table(named: name)
        return CommandEncoder.dropTable(name: name)
    }

    func writer(
        table name: String, schemaMessage: ByteBuffer
    ) throws(DatabaseError) -> TableWriter {
        try writer(to: catalog.find(name), schema: Self.schema(schemaMessage, ofStreamTo: name))
    }

    private static func schema(_ message: ByteBuffer, ofStreamTo table: String)
        throws(DatabaseError) -> ArrowSchema
    {
        try TableDefinition.decodeSchema(message, subject: "the stream to table \"\(table)\"").0
    }

    /// A writer that continues an open stream with the current definition of its table, which may have another name by now.
    /// After a rewrite or a copy, the stream starts again by the name for which it was authorized.
    ///
    /// - Parameter writeID: the table's when the stream began.
    /// - Throws: `notFound` if the table has been dropped or emptied since, or the stream doesn't fit its rewrite or copy.
    package func resumedWriter(table name: String, schemaMessage: ByteBuffer, writeID: UInt64)
        throws(DatabaseError) -> TableWriter
    {
        let current: Catalog = catalog.current
        let schema: ArrowSchema = try Self.schema(schemaMessage, ofStreamTo: name)
        if let table = current.byID[writeID], !table.isJournalSegment {
            let continued = ContinuedColumns(schema, of: table, since: writeID)
            do { return try writer(to: table, schema: schema, continued: continued) } catch {
                var error: DatabaseError = error
                if table.name != name { error.message = DatabaseError.messageAfterRename(of: name) }
                throw error
            }
        }
        guard current.supersededIDs[name]?.contains(writeID) == true,
            let table = try? current.find(name), table.schema.typed(as: schema) == nil,
            let writer = try? writer(to: table, schema: schema)
        else { throw .streamOutlived(table: name) }
        return writer
    }

    private func writer(
        to table: Table, schema: ArrowSchema, input: TableWriter.Input = .raw,
        continued: ContinuedColumns? = nil
    ) throws(DatabaseError) -> TableWriter {
        try TableWriter(
            table: table.outline(writtenAs: table.writeID), schema: schema,
            configuration: configuration, features: features, input: input, continued: continued,
            isRefused: isRefused, isApplied: sequencer.hasApplied,
            reuse: sequencer.reuse(session:sequence:tableID:),
            currentTable: { [catalog] in catalog.current.byID[$0] }, now: now,
            journaledRowByteCount: { [catalog, name = table.name] in
                catalog.withLock { $0.journals[name]?.rowByteCount }
            },
            journaledColumns: { [catalog, features] table in
                features.contains(.narrowJournals)
                    ? JournalSelection.usedColumns(of: table, in: catalog.current) : nil
            }, tableIDs: tableIDs)
    }

    /// Whether a session's sequence was refused, and all members can try it again.
    private func isRefused(session: String, sequence: UInt64) -> Bool {
        sequencer.hasRefused(session: session, sequence: sequence)
            && features.contains(.retriedWrites)
    }

    /// The IDs of tables that a write depends on.
    private func tableIDs(_ names: [String]) throws(DatabaseError) -> [UInt64] {
        try features.require(.conditionalWrites, for: "\"unchanged_since\"")
        return try writeIDs(of: names)
    }

    /// A proposal that removes all rows of a table.
    package func truncateTableCommand(name: String) throws(DatabaseError) -> ByteBuffer {
        try features.require(command: .truncateTable)
        return CommandEncoder.truncateTable(id: try catalog.find(name).writeID)
    }

    /// A writer for a stream whose table may be missing, or lack columns or their types: that changes with the
    /// stream's first batch, once it is known to be valid. See `TableWriter.preparation`.
    ///
    /// - Parameters:
    ///   - declared: the schema message of a missing table, if its checks differ from the stream's.
    ///   - canAlter: all nodes know the command that gives columns a type.
    ///   - canAddColumns: whether the table's option `add_columns` applies to this write.
    package func openWriter(
        table name: String, schemaMessage: ByteBuffer, creating declared: ByteBuffer? = nil,
        canAlter: Bool, canAddColumns: Bool = true
    ) throws(DatabaseError) -> TableWriter {
        let schema: ArrowSchema = try Self.schema(schemaMessage, ofStreamTo: name)
        let definition: TableDefinition
        let preparation: TablePreparation
        try catalog.views.checkWritable(name)
        if let table = try catalog.current.table(named: name) {
            let extended: TableDefinition? =
                canAddColumns
                ? try ColumnAlteration(of: table, adding: schema, at: .max)?.definition : nil
            guard canAlter,
                let typed = (extended?.schema ?? table.schema).typed(as: schema) ?? extended?.schema
            else {
                return try writer(table: name, schemaMessage: schemaMessage)
            }
            definition = try TableDefinition(
                name: name, schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(typed)),
                primaryKey: table.primaryKey, partitioning: table.partitioning,
                options: table.options)
            try ReservedMetadata.check(definition.schema, of: name, in: catalog.current)
            _ = try GeneratedColumns.following(
                typed, sources: typed.fields.map { table.schema.index(of: $0.name) }, of: table)
            try GeneratedColumns.check(definition, after: table, in: catalog.objects, features)
            preparation =
                extended == nil
                ? .alter(table, definition)
                : .add(ColumnAlteration.missingColumns(of: schema, in: table), to: table)
        } else {
            // A late stream must not bring back a table that its creator has dropped.
            guard !StagingTable.isCommitPart(name) else { throw Catalog.noTable(name) }
            let given: ByteBuffer = declared ?? schemaMessage
            definition = try self.definition(
                ofNew: name, schemaMessage: CounterAdvance.marking(given) ?? given, primaryKey: nil)
            preparation = .create(definition)
        }
        return try TableWriter(
            table: Table(id: 0, definition: definition, store: storeConfiguration), schema: schema,
            configuration: configuration, preparation: preparation, features: features,
            isRefused: isRefused,
            reuse: { [sequencer] session, sequence, _ in
                sequencer.reuse(session: session, sequence: sequence, table: name)
            }, now: now, tableIDs: tableIDs)
    }

    /// A proposal that gives a table another name, and leaves its rows where they are.
    package func renameTableCommand(name: String, to other: String) throws(DatabaseError)
        -> ByteBuffer
    {
        try features.require(command: .redefineTable)
        let table = try catalog.find(name)
        try JournalSegmentName.checkUnlike(other)
        let definition = try TableDefinition(
            name: other, schemaMessage: table.schemaMessage, primaryKey: table.primaryKey)
        return CommandEncoder.redefineTable(
            id: table.writeID, definition, sources: [], defaults: ByteBuffer(),
            isFollowed: isFollowed(changeOf: table.name))
    }

    /// Whether the command for a change of a table gets the flag that lets views follow it. Release 0.4.0 stops at that flag.
    private func isFollowed(changeOf table: String) -> Bool {
        let views = catalog.views
        return (views.owner(of: table) != nil || !views.readers(of: table).isEmpty)
            && features.contains(.viewPlans)
    }

    /// The same for a change of a catalog object.
    func isFollowed(_ change: ObjectChange) -> Bool {
        guard case .define(let object, _) = change else { return false }
        if object.kind == .materializedView,
            let view = MaterializedView(jsonText: object.definition)
        {
            // These members prove that all nodes have the feature.
            return view.revision != nil || view.succession != nil
        }
        return object.kind == .view && features.contains(.viewPlans)
            && catalog.views.all.flatMap(\.views).contains {
                $0.caseFolded == object.name.caseFolded
            }
    }

    /// A rename, preceded by a write without rows. The table then counts as changed, also in snapshots, so a write with
    /// `unchanged_since` can't mistake it for an earlier table of that name.
    func renameCommands(name: String, to other: String) throws(DatabaseError) -> [ByteBuffer] {
        let rename: ByteBuffer = try renameTableCommand(name: name, to: other)
        let table: Table = try catalog.find(name)
        try catalog.current.checkRename(of: table, to: other)
        // A view accepts no writes.
        guard catalog.views.owner(of: table.name) == nil else { return [rename] }
        return [CommandEncoder.write(.upsert, .empty(table.schema), to: table), rename]
    }

    /// A proposal that creates, advances or removes the hold of a sink.
    package func holdCommand(_ command: HoldCommand) throws(DatabaseError) -> ByteBuffer {
        try features.require(command: .holdChanges, for: "a sink")
        switch command.step {
        case .declare, .overtake, .noteExpiry: try features.require(.checkedExpiry)
        case .create, .advance, .remove: break
        }
        try command.check()
        return CommandEncoder.holdChanges(command)
    }

    /// A proposal that raises the highest event time of a table.
    package func advanceWatermarkCommand(name: String, to time: CommitTime) throws(DatabaseError)
        -> ByteBuffer
    {
        try features.require(command: .advanceWatermark)
        return CommandEncoder.advanceWatermark(id: try catalog.find(name).writeID, to: time)
    }

    /// A proposal that sets and resets options of a table.
    ///
    /// - Returns: also the options that the table would have now.
    package func setOptionsCommand(name: String, _ change: OptionChange) throws(DatabaseError) -> (
        command: ByteBuffer, options: TableOptions
    ) {
        try features.require(command: .setOptions, for: "changing a table's options")
        if change.changesWatermark { try features.require(.watermarks, for: "a watermark") }
        if change.changesVersionColumn {
            try features.require(.largeCommits, for: "the option version_column")
        }
        if change.index?.kind == .dropConstraint {
            try features.require(.generatedValues, for: "dropping a constraint by its name")
        }
        if change.changesConstraints {
            try features.require(.sqlObjects, for: "changing a table's constraints or indexes")
        }
        let table = try catalog.find(name)
        let changed: Table = try table.changingOptions(by: change)
        var change = change
        if let view = catalog.views.owner(of: table.name), let retention = changed.options.retention
        {
            if view.freeze != nil {
                try features.require(.viewPlans, for: "the retention of a materialized view")
            }
            try BucketRetention(of: view, retention).check()
            change.allowsViewRetention = true
        }
        try catalog.current.checkRollups(of: changed, since: table)
        try catalog.current.checkIndexNames(of: changed, since: table)
        let texts: [String] = Array(change.set.values) + [change.index?.json ?? ""]
        guard texts.allSatisfy({ $0.utf8.count <= UInt16.max }) else {
            throw DatabaseError(
                .invalidArgument,
                "table \"\(name)\": the value of an option is limited to \(UInt16.max) bytes; use shorter names"
            )
        }
        return (CommandEncoder.setOptions(id: table.writeID, change), changed.options)
    }

    /// A proposal that gives a table other columns, also in the rows that it has.
    ///
    /// - Parameters:
    ///   - schemaMessage: all columns, in order.
    ///   - renamed: the former names of columns, by their new ones.
    ///   - defaults: one row with what columns get that are new, where that isn't null.
    ///   - index: refuses the change if the columns have changed after this log entry, because it would drop those added since.
    /// - Throws: `failedPrecondition` if a column of the primary key would be missing, or if the change
    ///   requires a rewrite and the table is too large for that.
    package func redefineTableCommand(
        name: String, schemaMessage: ByteBuffer, renamed: [String: String],
        defaults: ArrowRecordBatch?, columnsUnchangedSince index: RaftIndex? = nil
    ) throws(DatabaseError) -> ByteBuffer {
        try features.require(command: .redefineTable)
        let table = try catalog.find(name)
        let (schema, _) = try TableDefinition.decodeSchema(
            schemaMessage, subject: "table \"\(name)\"")
        // A write ID identifies the columns, whenever their table was renamed.
        let changedIndex: RaftIndex = max(
            table.writeID, catalog.withLock { $0.versions.namedAt(name) })
        if let index, index != table.writeID, changedIndex > index {
            throw .tableAltered(
                "table \"\(name)\" \(table.writeID > index ? "was" : "may have been") altered, emptied or replaced after index \(index); read its columns again, then retry"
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
        let onlyAdds =
            sources.starts(with: table.schema.fields.indices.map(Optional.some))
            && zip(table.schema.fields, schema.fields).allSatisfy {
                $0.name == $1.name && TypeWidening.isSame($0, $1)
            }
        let isFollowed = !onlyAdds && isFollowed(changeOf: table.name)
        do throws(DatabaseError) {
            try table.options.check(
                isKeptBy: schema, sources: sources, from: table.schema, table: name)
        } catch {
            // The obstacle may be an index that exists only for a view.
            try ViewGuard(catalog: catalog.current, isFollowed: isFollowed).checkColumns(
                of: table, becoming: schema.withoutDictionaries, sources: sources)
            throw error
        }
        var metadata = schema.metadata
        if metadata[Table.primaryKeyMetadataKey] != nil {
            metadata[Table.primaryKeyMetadataKey] = primaryKey.joined(separator: ",")
        }
        let partitionKey = table.partitioning.map {
            PartitionKey.text(of: $0, primaryKey: primaryKey)
        }
        if metadata[PartitionKey.metadataKey] != partitionKey {
            try PartitionKey.check(schema, agreesWith: table)
        }
        try PartitionKey.checkNames(table.partitioning?.hashed(primaryKey) ?? [], table: name)
        if let partitionKey { metadata[PartitionKey.metadataKey] = partitionKey }
        let fields: [ArrowField] = try GeneratedColumns.following(
            schema, sources: sources, of: table
        ).fields
        let message = ByteBuffer(
            bytes: ArrowIPC.encodeSchema(ArrowSchema(fields, metadata: metadata)))
        let definition = try TableDefinition(
            proposed: name, schemaMessage: message, primaryKey: primaryKey, hasAllKeys: true)
        try ReservedMetadata.check(definition.schema, of: name, in: catalog.current)
        try GeneratedColumns.check(definition, after: table, in: catalog.objects, features)
        var defaults: ArrowRecordBatch? = defaults
        if table.options.declaresTypes, let given = defaults {
            defaults = try TypeDeclarations.normalized(given, for: definition.schema, table: name)
        }
        let keepsRows: Bool =
            features.allow(.changeColumns)
            && (try? ColumnAlteration(
                of: table, schemaMessage: definition.schemaMessage,
                primaryKey: definition.primaryKey,
                sources: sources, defaults: defaults, at: .max)) != nil
        if !keepsRows { try checkRewrite(of: table) }
        return try withTableErrors(name) {
            CommandEncoder.redefineTable(
                id: table.writeID, definition, sources: sources,
                defaults: try defaults?.stream() ?? ByteBuffer(),
                as: keepsRows ? .changeColumns : .redefineTable, isFollowed: isFollowed)
        }
    }

    private func checkRewrite(of table: Table) throws(DatabaseError) {
        let byteCount: Int = table.store.capture().byteCount
        guard byteCount > Table.redefinedByteCountMax else { return }
        try features.require(
            command: .changeColumns, for: "changing the columns of a table this large")
        throw DatabaseError(
            .failedPrecondition,
            """
            table "\(table.name)" exceeds \(byteText(Table.redefinedByteCountMax)), the limit for a change \
            that rewrites its rows, such as a new type or NOT NULL; copy its rows \
            into a new table instead
            """)
    }

    /// A proposal that publishes a staging table.
    ///
    /// - Throws: `notFound` if the staging table is gone; `failedPrecondition` while a member doesn't know the command.
    package func publishTableCommand(
        _ publication: Commit.Publication
    ) throws(DatabaseError) -> ByteBuffer {
        try features.require(command: .publishTable, for: "replacing a table atomically")
        try TableDefinition.check(name: publication.name)
        try JournalSegmentName.checkUnlike(publication.name)
        _ = try catalog.current.table(named: publication.name)
        guard StagingTable.isName(publication.stagingTable),
            let staged = catalog.withLock({ $0.byName[publication.stagingTable] })
        else { throw StagingTable.gone(publication.name) }
        return CommandEncoder.publishTable(
            PublishTableCommand(
                tableID: staged.writeID, name: publication.name,
                isReplacing: publication.isReplacing,
                isFollowed: isFollowed(changeOf: publication.name)))
    }

    /// A proposal that defines, renames or drops a catalog object.
    func objectCommand(_ change: ObjectChange) throws(DatabaseError) -> ByteBuffer {
        try features.require(change.subject.kind.feature, for: "a \(change.subject.kind.noun)")
        switch change {
        case .define(let object, _): try object.check()
        case .renameView(_, let name): try CatalogObject(kind: .view, name: name).check()
        case .drop: break
        }
        try CatalogObject(kind: change.subject.kind, name: change.subject.name).check()
        guard case .define(let object, false) = change, object.kind == .materializedView else {
            return CommandEncoder.changeObject(change, isFollowed: isFollowed(change))
        }
        return CommandEncoder.changeObject(
            change, positionLimits: positionLimits(for: []), isFollowed: isFollowed(change))
    }

    /// Both kinds of limits have the same effect until the shared budget is exhausted. The shared ones are preferred
    /// while it is far from that, because release 0.4.0 can apply them after a downgrade.
    private func positionLimits(for changes: [PositionChange]) -> PositionLimits {
        let threshold: PositionUsage = PositionUsage(
            count: configuration.sharedPositionCountMax,
            byteCount: PositionUsage.budget.byteCount / 2)
        return catalog.positions.usage(after: changes).exceeds(threshold)
            && features.contains(.positionLimitsPerSchema) ? .perSchema : .shared
    }

    /// A proposal that partitions an ordinary table.
    ///
    /// - Parameter partitionBy: a value of the option `marble.partition_by`.
    package func partitionTableCommand(name: String, partitionBy: String) throws(DatabaseError)
        -> ByteBuffer
    {
        try features.require(command: .partitionTable, for: "partitioning an existing table")
        let table = try catalog.find(name)
        let partitioning = Partitioning(
            keyMask: try PartitionKey.keyMask(
                partitionBy, primaryKey: table.primaryKey, table: name),
            shardCount: shardCount.load(ordering: .relaxed))
        guard table.partitioning?.keyMask ?? partitioning.keyMask == partitioning.keyMask,
            table.partitioning?.rowHash?.isDerived != false
        else {
            throw PartitionKey.alreadyPartitioned(table)
        }
        _ = try TableDefinition(
            name: name, schemaMessage: table.schemaMessage, primaryKey: table.primaryKey,
            partitioning: partitioning, options: table.options)
        var metadata = table.schema.metadata
        metadata[PartitionKey.metadataKey] = PartitionKey.text(
            of: partitioning, primaryKey: table.primaryKey)
        let schema = ArrowIPC.encodeSchema(ArrowSchema(table.schema.fields, metadata: metadata))
        return CommandEncoder.partitionTable(
            PartitionTableCommand(
                tableID: table.writeID, partitioning: partitioning,
                schemaMessage: ByteBuffer(bytes: schema)))
    }

    /// A proposal that distributes the database, or doubles its shards.
    package func setLayoutCommand(_ layout: ShardLayout) -> ByteBuffer {
        CommandEncoder.setLayout(layout)
    }

    /// A proposal that changes the limits of distributed tables' memtables. Only an increase requires the command's feature.
    package func setMemtableScaleCommand(_ scale: MemtableScale) -> ByteBuffer {
        CommandEncoder.setMemtableScale(scale)
    }

    /// A proposal that makes what a node has of some shards their only copy.
    package func adoptShardsCommand(_ shards: ShardSet, nodeID: RaftNodeID) -> ByteBuffer {
        CommandEncoder.adoptShards(shards.rawValue, nodeID: nodeID)
    }

    /// A proposal that merges a table's files into one run without overwritten and deleted rows.
    package func compactTableCommand(name: String) throws(DatabaseError) -> ByteBuffer {
        try features.require(command: .compactTable)
        let table = try catalog.find(name)
        return !table.isKeyed && features.allow(.compactUnkeyedTable)
            ? CommandEncoder.compactUnkeyedTable(id: table.writeID)
            : CommandEncoder.compactTable(id: table.writeID)
    }

    /// A proposal that has the memtables of a distributed table written to files.
    package func sealTableCommand(writeID: UInt64) throws(DatabaseError) -> ByteBuffer {
        try features.require(command: .sealTable)
        return CommandEncoder.sealTable(id: writeID)
    }

    /// A proposal that changes nothing, but counts as freeing space, so that replicas with full disks release their reserves.
    package func releaseReserveCommand() throws(DatabaseError) -> ByteBuffer {
        try features.require(command: .compactTable)
        // A table's ID is a log index, so none is 0.
        return CommandEncoder.compactTable(id: 0)
    }

    /// A proposal that has every replica keep the state that it is applied to; its log index names that state.
    ///
    /// - Parameter index: of a state that is kept already, and is to be kept longer.
    /// - Throws: `resourceExhausted` if too many are kept, `notFound` if the one at `index` isn't,
    ///   `invalidArgument` for a duration that can't be.
    package func pinCommand(
        for duration: Duration, extending index: RaftIndex? = nil, purpose: PinPurpose = .client
    ) throws(DatabaseError) -> ByteBuffer {
        try features.require(command: .pin)
        try pins.checkPin(for: duration, extending: index, purpose: purpose)
        return CommandEncoder.pin(PinCommand(index: index, duration: duration, purpose: purpose))
    }

    /// A proposal that ends a pin. If there is none, nothing happens.
    package func unpinCommand(
        index: RaftIndex, purpose: PinPurpose = .client
    ) throws(DatabaseError) -> ByteBuffer {
        try features.require(command: .unpin)
        try pins.checkUnpin(index, purpose: purpose)
        return CommandEncoder.unpin(index)
    }

    /// A proposal of writes that take effect together and in order, or not at all.
    ///
    /// - Parameters:
    ///   - index: refuses them if one of `tables` has changed since this entry of the log; nil for no such condition.
    /// - Throws: as `TableWriter` for rows that a table can't take; `resourceExhausted` if they don't fit into one entry.
    package func transactionCommand(
        _ writes: [TableWrite], unchangedSince index: RaftIndex?, tables: [String],
        extras: WriteExtras = WriteExtras()
    ) throws(DatabaseError) -> ByteBuffer {
        try PositionChange.check(ofClient: extras.positions)
        var condition: WriteCondition?
        if let index {
            condition = WriteCondition(index: index, tableIDs: try writeIDs(of: tables))
        }
        return try transactionCommand(
            writes, condition: condition, emptying: extras.truncated,
            spareIndexes: extras.spareIndexes, header: CommitHeader(positions: extras.positions),
            isCommit: false)
    }

    /// - Parameter isCommit: whether the leader validates the reads that the writes were made of.
    private func transactionCommand(
        _ writes: [TableWrite], condition: WriteCondition?,
        emptying emptied: [String], spareIndexes: [RaftIndex], header: CommitHeader, isCommit: Bool,
        parked: [ParkedWrite] = []
    ) throws(DatabaseError) -> ByteBuffer {
        try features.require(command: .transaction)
        var truncations: [TransactionCommand.Truncation] = []
        var needsHeader: Bool = !header.isEmpty || !parked.isEmpty
        for (name, newID) in zip(emptied, [nil] + spareIndexes.map { Optional($0) }) {
            try features.require(.tableReplacement, for: "emptying a table in a transaction")
            let table: Table = try catalog.find(name)
            truncations.append(.init(tableID: table.writeID, newID: newID))
            if table.isKeyed { needsHeader = true }
        }
        precondition(truncations.count == emptied.count, "too few spare indexes")
        if needsHeader { try features.require(command: .commit, for: WriteExtras.name) }
        try PositionChange.check(header.positions)
        var payloads: [ByteBuffer] = []
        var insertedTables: Set<String> = []
        var (rowCount, byteCount): (Int, Int) = (0, needsHeader ? header.encoded.readableBytes : 0)
        var removesRows: Bool = false
        for write in writes {
            guard
                !isCommit || write.operation != .insert
                    || insertedTables.insert(write.table).inserted
            else {
                throw DatabaseError(
                    .invalidArgument,
                    "table \"\(write.table)\": combine all inserts into this table in one write"
                )
            }
            guard let payload = try command(for: write, isCommit: isCommit) else { continue }
            if try isRemoval(write) { removesRows = true }
            try write.memory?.keep(payload.readableBytes - write.rows.byteCount)
            payloads.append(payload)
            rowCount += write.rows.rowCount
            byteCount += payload.readableBytes
        }
        for write in parked {
            try features.require(.shardRefreshes, for: "a refresh on the holders of shards")
            guard let table = catalog.current.byID[write.tableID] else { throw .outdatedDefinition }
            rowCount += write.rowCount
            guard max(rowCount, write.byteCount) <= Int32.max else {
                throw DatabaseError(.resourceExhausted, "a commit has too many parked rows")
            }
            payloads.append(write.record(for: table))
            byteCount += payloads[payloads.count - 1].readableBytes + 24 * write.links.count
        }
        let byteCountMax = configuration.entryByteCountMax ?? .max
        guard byteCount <= byteCountMax else {
            throw DatabaseError(
                .resourceExhausted,
                "the writes together exceed the limit of \(byteText(byteCountMax)); write fewer rows at once"
            )
        }
        // A commit has the net effect of its statements already.
        if !isCommit { payloads = try OrderedWrites.rewrite(payloads, in: catalog.current) }
        return CommandEncoder.transaction(
            payloads, rowCount: rowCount, condition: condition, truncations: truncations,
            removesRows: removesRows, header: needsHeader ? header : nil,
            positionLimits: header.positions.isEmpty
                ? .shared : positionLimits(for: header.positions), parks: !parked.isEmpty)
    }

    /// Nil for a write without rows.
    private func command(for write: TableWrite, isCommit: Bool) throws(DatabaseError) -> ByteBuffer?
    {
        if isCommit, try isRemoval(write) {
            try features.require(.sqlObjects, for: RowRemoval.name)
            return try RowRemoval.command(write.rows, from: catalog.find(write.table))
        }
        let writer = try writer(for: write)
        return write.rows.rowCount > 0 ? try writer.encode(write) : nil
    }

    private func isRemoval(_ write: TableWrite) throws(DatabaseError) -> Bool {
        guard write.operation == .delete else { return false }
        return try !catalog.find(write.table).isKeyed
    }

    /// The log entries that apply a commit. They have no condition: the leader validates the commit's reads with `WriteGate`.
    ///
    /// - Parameters:
    ///   - streamID: unique in the term; identifies the parts of a large write.
    ///   - spareIndexes: indexes of entries that created no table, one for each emptied table after the first. A table's ID is
    ///     a log index, and the commit's own entry provides only one.
    package func entries(
        for commit: Commit, streamID: UInt64, spareIndexes: [RaftIndex] = []
    ) throws(DatabaseError) -> CommitCommands {
        if let change = commit.objectChange { return .one(try objectCommand(change)) }
        if let publication = commit.publication {
            return .one(try publishTableCommand(publication))
        }
        // Its statements have tested its rows, and it is refused if their tables have changed since.
        var commit: Commit = commit
        for position in commit.writes.indices {
            commit.writes[position].testedTableID =
                commit.reads.tables[commit.writes[position].table]?.id
        }
        if commit.emptiedTables.isEmpty, commit.writes.count == 1, let write = commit.writes.first,
            commit.header.isEmpty, commit.parked.isEmpty,
            // Outside of a transaction, an update to an older version would be dropped.
            try !catalog.find(write.table).options.declaresVersions || write.operation == .delete,
            try !isRemoval(write)
        {
            let partsThreshold = min((configuration.entryByteCountMax ?? .max) / 2, 16 << 20)
            if write.rows.byteCount > partsThreshold, features.contains(.writeStreams),
                let parts = try writer(for: write).parts(write, streamID: streamID)
            {
                return .parts(parts)
            }
            // Every release can read a plain write, so an INSERT doesn't prevent a downgrade.
            if commit.reads.tablesWithRows.isEmpty,
                let payload = try writer(for: write).encode(write)
            {
                return .one(payload)
            }
        }
        return .one(
            try transactionCommand(
                commit.writes, condition: nil, emptying: commit.emptiedTables,
                spareIndexes: spareIndexes,
                header: features.contains(.deferredJournals)
                    ? commit.header : commit.header.undeferred,
                isCommit: true, parked: commit.parked))
    }

    private func writer(for write: TableWrite) throws(DatabaseError) -> TableWriter {
        let table: Table = try catalog.find(write.table)
        let message = ByteBuffer(bytes: ArrowIPC.encodeSchema(write.rows.schema))
        let schema: ArrowSchema = try Self.schema(message, ofStreamTo: table.name)
        let result: TableWriter = try writer(
            to: table, schema: schema, input: write.input(for: table))
        result.charge(write.memory, copies: .perRequest)
        return result
    }

    private func writeIDs(of tables: [String]) throws(DatabaseError) -> [UInt64] {
        try tables.map { (name) throws(DatabaseError) in try catalog.find(name).writeID }
    }
}
