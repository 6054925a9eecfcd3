internal import Logging
internal import MarbleArrow
package import MarbleDB
package import MarbleRaft
internal import MarbleReplication
package import NIOCore

/// The result of a `CatalogChange`.
package struct CatalogReceipt: Sendable {
    /// The index of its entry, or of its pin; 0 for a catalog object.
    package var index: RaftIndex
    /// The rows that were written or truncated, or that a new retention period removes.
    package var rowCount: Int

    package init(index: RaftIndex, rowCount: Int = 0) {
        (self.index, self.rowCount) = (index, rowCount)
    }
}

/// Applies every `CatalogChange`, whether it comes from an action, from SQL or from the node itself.
package struct CatalogService: Sendable {
    let shardSetup: ShardSetup
    private let pipeline: CommitPipeline
    private let pins: PinKeeper

    private var node: NodeContext { pipeline.node }
    private var database: Database { node.database }

    init(_ pipeline: CommitPipeline, shardSetup: ShardSetup) {
        (self.pipeline, self.shardSetup, pins) = (pipeline, shardSetup, PinKeeper(pipeline))
    }

    // MARK: Any node

    /// - Parameter isForwarded: the change is declined unless this node leads.
    @discardableResult
    package func apply(_ change: CatalogChange, isForwarded: Bool = false) async throws
        -> CatalogReceipt
    {
        if case .object(let change) = change {
            try await CommitRouter(pipeline: pipeline).change(change)
            return CatalogReceipt(index: 0)
        }
        return try await node.leader.perform(
            change.unknownOutcome.subject, remedy: change.unknownOutcome.remedy,
            isForwarded: isForwarded
        ) { _ in
            try await applyHere(change)
        } there: { leader in
            if case .create(_, let schema, _) = change {
                try checkForwardedCreation(schema: schema)
            }
            return try await node.peers.apply(change, at: leader)
        }
    }

    /// Throws if a schema asks for options or partitions while the leader may be of a release that would ignore that.
    package func checkForwardedCreation(schema: ByteBuffer) throws(EngineError) {
        var required: RaftFeatures = ProposedDefinition.features(requiredBy: schema)
        if node.raft.shards?.count != 0 { required.remove(.shards) }
        guard !database.membersHave(required) else { return }
        let subject: String =
            database.membersHave(required.subtracting(.shards))
            ? "a partitioned table" : "a table with options"
        throw EngineError(
            .failedPrecondition,
            "\(subject) needs all nodes to run this version; upgrade the others",
            reason: .upgradeRequired)
    }

    // MARK: The leader

    /// Throws a `RaftError` if this node doesn't lead.
    package func applyHere(_ change: CatalogChange) async throws -> CatalogReceipt {
        switch change {
        case .index(let table, let own)
        where own.kind == .addIndex && database.catalog.views.owner(of: table) != nil:
            return CatalogReceipt(index: try await add(own.index, toView: table))
        case .object, .drop, .compact, .index:
            return CatalogReceipt(index: try await commit { change }.index)
        case .truncate: return try await commit { change }
        case .create(let table, let given, let primaryKey):
            try await shardSetup.prepareForNewTable()
            let schema: ByteBuffer = try await node.expressions.resolvingChecks(
                in: given, table: table)
            return try await commit {
                .create(table: table, schemaMessage: schema, primaryKey: primaryKey)
            }
        case .rename(_, let name):
            try await node.barrier.linearize()
            let index: RaftIndex = try await commit { change }.index
            warnIfMisleading(name)
            return CatalogReceipt(index: index)
        case .partition:
            try await node.barrier.linearize()
            try await shardSetup.prepareForNewTable()
            let receipt: CatalogReceipt = try await commit { change }
            await ensureShards()
            return receipt
        case .options(let table, _):
            let rowCount: Int = try await dryRun(change)
            let earlier = try? database.catalog.outline(of: table).options.watermark
            let index = try await commit { change }.index
            try await initializeWatermark(of: table, after: earlier)
            return CatalogReceipt(index: index, rowCount: rowCount)
        case .columns(let table, let schema, let renamed, let defaults, var index):
            try await checkReached(index, key: "columns_unchanged_since")
            try await checkFinite(
                InfiniteDates.scaledColumns(
                    of: table, by: schema, renamed: renamed, in: database.catalog), of: table)
            let receipt: CatalogReceipt = try await commit {
                // Another attempt must not drop the columns that a concurrent change has added.
                index = index ?? max(node.appliedIndex, database.catalog.lastRedefinition)
                return .columns(
                    table: table, schemaMessage: schema, renamed: renamed, defaults: defaults,
                    unchangedSince: index)
            }
            return CatalogReceipt(index: receipt.index)
        case .write(let writes, let index, let tables, let extras):
            try await checkReached(index, key: "unchanged_since")
            let receipt: WriteReceipt = try await AtomicWrite(
                writes: writes, unchangedSince: index, unchangedTables: tables, extras: extras,
                pipeline: pipeline
            ).commit()
            return CatalogReceipt(index: receipt.index, rowCount: receipt.rowCount)
        case .pin(_, let extended, let purpose, let owner):
            let limitedOwner: String? = purpose == .client && extended == nil ? owner : nil
            if let limitedOwner { try pins.reserve(for: limitedOwner) }
            defer { if let limitedOwner { pins.endReservation(of: limitedOwner) } }
            let index: RaftIndex = try await commit { change }.index
            if let owner, extended == nil { pins.add(index, of: owner) }
            return CatalogReceipt(index: extended ?? index)
        case .unpin(let index, _, let owner, let read):
            if let owner { try pins.check(index, belongsTo: owner) }
            if let read {
                pins.note(read, ofFlightAt: index)
            } else {
                _ = try await commit { change }
            }
            return CatalogReceipt(index: index)
        }
    }

    /// Returns the hold as it is afterward; nil once it has ended. Throws a `RaftError` if this node doesn't lead.
    package func applyHere(_ command: HoldCommand) async throws -> ChangeHold? {
        _ = try await pipeline.preparing { proposer, index in
            try await commit(
                [database.commands.holdCommand(command)], by: proposer, preparedAt: index)
        }
        // A concurrent command may have removed or replaced the hold since.
        switch (command.step, database.catalog.hold(named: command.name)) {
        case (.remove, _), (.overtake, _), (.noteExpiry, _): return nil
        case (.create, let hold?): return hold
        case (.advance(let id, _, _), let hold?) where hold.id == id: return hold
        case (.declare(let id, _), let hold?) where hold.id == id: return hold
        default: throw command.mismatch
        }
    }

    /// An index takes the place of an inherited one with its name, because programs for release 0.4.0 create their indexes again
    /// after each replacement of a view.
    private func add(_ index: TableIndex, toView name: String) async throws -> RaftIndex {
        try await node.barrier.linearize()
        if database.catalog.views.owner(of: name)?.succession != nil,
            let table = try? database.catalog.outline(of: name),
            let inherited = table.options.index(named: index.name),
            let resolved = try? TableConstraints(
                checks: [], unique: [], indexes: [index], schema: table.schema, table: name)
        {
            if resolved.indexes == [inherited] { return node.appliedIndex }
            _ = try await commit { .index(table: name, IndexChange(.dropIndex, inherited)) }
        }
        return try await commit { .index(table: name, IndexChange(.addIndex, index)) }.index
    }

    /// Throws if a condition's index is in the future. A follower may have applied it before the leader.
    private func checkReached(_ index: RaftIndex?, key: String) async throws {
        guard let index, index > node.appliedIndex else { return }
        try await node.barrier.linearize()
        if index > node.appliedIndex { throw ConditionHorizon.refusal(of: index, key: key) }
    }

    /// Throws if a column has an infinite date. SQL then has DuckDB convert it.
    private func checkFinite(_ columns: [String], of table: String) async throws {
        for column in columns {
            var request = ScanRequest(table: table)
            (request.columns, request.isUnordered) = ([column], true)
            try await ReadView(node).scan(request) { rows in
                guard rows.columns[0].hasInfiniteTimes else { return }
                throw EngineError(
                    .invalidArgument,
                    "column \"\(column)\" of table \"\(table)\" has an infinite date, which this conversion would make finite; use ALTER TABLE with USING, or copy the rows into a new table"
                )
            }
        }
    }

    /// Advances a table's new watermark to the rows that the table already has.
    private func initializeWatermark(of table: String, after earlier: WatermarkRule?) async throws {
        guard let rule = try? database.catalog.outline(of: table).options.watermark,
            rule.column != earlier?.column || database.catalog.watermarks[table]?.highest == nil
        else { return }
        var request = ScanRequest(table: table)
        (request.columns, request.isUnordered) = ([rule.column], true)
        var times = EventTimes()
        let limit = rule.limit(at: node.runtime.wallTime)
        try await ReadView(node).scan(request) { times.add($0.columns[0], limit: limit) }
        guard let highest = times.highest else { return }
        try await pipeline.commit(
            database.commands.advanceWatermarkCommand(name: table, to: highest))
    }

    /// Validates a change, and returns how many rows a new or shorter retention period would remove.
    package func dryRun(_ change: CatalogChange) async throws -> Int {
        try await node.barrier.linearize()
        guard case .options(let table, let values) = change else {
            _ = try change.commands(database.commands)
            return 0
        }
        let options: TableOptions = try database.commands.setOptionsCommand(
            name: table, OptionChange(values, table: table)
        ).options
        guard options.retention != nil else { return 0 }
        let forecast: ExpiryForecast = try await node.runtime.makeWorker(name: "forecast").run {
            try database.catalog.forecastExpiry(
                of: table, under: options, at: node.runtime.wallTime)
        }
        switch forecast {
        case .rowCount(let rowCount): return rowCount
        case .scan(let request):
            var rowCount: Int = 0
            try await ReadView(node).scan(request) { rowCount += $0.rowCount }
            return rowCount
        }
    }

    /// The writer of a valid stream. Its table is first created, or gets the columns and types that the stream needs.
    func openWriter(table: String, schemaMessage: ByteBuffer, creating declared: ByteBuffer?)
        async throws -> (
            writer: TableWriter, preparedAt: RaftIndex
        )
    {
        try await shardSetup.prepareForNewTable()
        while true {
            let opened: (TableWriter, RaftIndex)? = try await pipeline.preparing {
                proposer, index in
                let writer: TableWriter = try database.commands.openWriter(
                    table: table, schemaMessage: schemaMessage, creating: declared,
                    canAlter: database.membersHave(.writeStreams))
                guard let preparation = writer.preparation else { return (writer, index) }
                do {
                    _ = try await commit([preparation.command], by: proposer, preparedAt: index)
                } catch let error as DatabaseError where error.code == .alreadyExists {
                    // Another stream has created the table, perhaps with other types, to which the rows are then converted.
                }
                return nil
            }
            if let opened { return opened }
        }
    }

    /// - Parameter prepare: is called again if a table is redefined before the change reaches the log.
    private func commit(_ prepare: () async throws -> CatalogChange) async throws -> CatalogReceipt
    {
        try await pipeline.preparing { proposer, index in
            try await commit(prepare().commands(database.commands), by: proposer, preparedAt: index)
        }
    }

    private func commit(
        _ commands: [ByteBuffer], by proposer: Proposer, preparedAt index: RaftIndex
    ) async throws -> CatalogReceipt {
        if let command = commands.last, let unique = UniquePreparation(for: command, in: database) {
            try await pipeline.prepare(command, announcedBy: unique.command) { try unique.run() }
        }
        let (receipt, definition) = try await proposer.define(commands, preparedAt: index)
        if let definition, !definition.isAltered { warnIfMisleading(definition.table) }
        if definition?.needsShards == true { await ensureShards() }
        return CatalogReceipt(index: receipt.index, rowCount: receipt.rowCount)
    }

    private func warnIfMisleading(_ table: String) {
        guard let flaw = MisleadingTableName(table, in: database.catalog) else { return }
        node.logger.warning(
            "a table has a name that is misleading in SQL",
            metadata: ["table": "\(table)", "reason": "\(flaw.explanation)"])
    }

    /// The table is partitioned either way. If this fails, its next stream tries again, and reports why.
    private func ensureShards() async { try? await shardSetup.ensureShards() }

}

extension CatalogChange {
    /// How the error of an unknown outcome names the change, and what it advises.
    fileprivate var unknownOutcome: (subject: String, remedy: String) {
        switch self {
        case .create:
            ("create_table", "retry the action; ALREADY_EXISTS then means that the table exists")
        case .drop:
            ("drop_table", "retry the action; NOT_FOUND then means that the table was dropped")
        case .rename, .partition, .options, .index, .columns:
            ("alter_table", "check the table's columns")
        case .write, .object: ("the change", "check whether the rows were written")
        case .truncate: ("truncate_table", "retry the action")
        case .compact: ("compact", "retry the action")
        case .pin: ("pin", "retry the action")
        case .unpin: ("unpin", "retry the action")
        }
    }
}
