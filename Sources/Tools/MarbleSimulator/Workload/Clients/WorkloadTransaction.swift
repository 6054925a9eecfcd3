internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft

/// A transaction that uses the engine as the SQL service does. Its snapshot can stay open across steps.
struct WorkloadTransaction {
    fileprivate struct Statement {
        var table: KnownTable
        /// What the commit validates besides the written rows.
        var validated: ModelFilter?
        var claim: ClaimTicket
        var change: CommitRequest.Change

        var isWrite: Bool { if case .none = change { false } else { true } }
    }

    /// What a transaction does with the rows that it has read.
    struct Work {
        fileprivate var statements: [Statement]
        fileprivate var positions: [PositionChange]
        /// A draft begins before its table's changes, or takes them over. Nil if there is none.
        fileprivate var draftsEarly: Bool?
        fileprivate var hasSmallEntries: Bool
        fileprivate var start: WorkloadHistory.Start

        var updatesRows: Bool {
            statements.contains {
                if case .replace(_, let new) = $0.change { !new.isEmpty } else { false }
            }
        }
    }

    private let context: WorkloadContext
    private let node: SimulatedCluster.Node
    private let table: String
    private let snapshot: DatabaseState

    init(
        on table: String, snapshot: DatabaseState, node: SimulatedCluster.Node,
        _ context: WorkloadContext
    ) {
        (self.context, self.node, self.table, self.snapshot) = (context, node, table, snapshot)
    }

    init?(on table: KnownTable, node: SimulatedCluster.Node, _ context: WorkloadContext) async {
        let snapshot = await context.read("begin", on: node) { engine in
            try await engine.node.barrier.linearize()
            return try await engine.reads.state(of: nil)
        }
        guard let snapshot else { return nil }
        self.init(on: table.name, snapshot: snapshot, node: node, context)
    }

    /// Runs a statement on one or both tables, and commits.
    func finish(_ draws: inout WorkloadDraws) async {
        guard let work = await drawWork(&draws) else { return }
        let answer = await node.perform(timeout: WorkloadContext.timeout) { engine in
            _ = try await engine.transactions.commit(execute(work, on: engine), reservation: nil)
        }
        record(work, answer)
    }

    /// Reads the snapshot. Returns nil if there is nothing to write.
    func drawWork(_ draws: inout WorkloadDraws) async -> Work? {
        let isSerializable: Bool = draws.oneIn(2)
        var statements: [Statement] = []
        for outline in snapshot.modelOutlines where outline.name == table || draws.oneIn(3) {
            if let statement = await draw(
                on: KnownTable(outline, at: snapshot.index), isSerializable: isSerializable, &draws)
            {
                statements.append(statement)
            }
        }
        guard statements.contains(where: \.isWrite) else { return nil }
        let positions: [PositionChange] = await context.positionChanges(on: node, &draws)
        var start: WorkloadHistory.Start = context.start(on: node)
        start.seenIndex = snapshot.index
        return Work(
            statements: statements, positions: positions,
            draftsEarly: draws.uses(.commitsInParts) ? draws.oneIn(2) : nil,
            hasSmallEntries: draws.features.contains(.smallEntries), start: start)
    }

    func execute(_ work: Work, on engine: Engine) async throws -> Commit {
        var transaction = DatabaseTransaction(engine.node.database, snapshot: snapshot)
        do {
            for statement in work.statements {
                // A draft marks its table as changed, so the SQL service drafts no table that it only reads.
                let draftsEarly = statement.isWrite ? work.draftsEarly : nil
                if draftsEarly == true { try transaction.beginDraft(of: statement.table.name) }
                try await execute(statement, in: &transaction, engine)
                if draftsEarly == false { try transaction.beginDraft(of: statement.table.name) }
            }
        } catch {
            // The SQL service reports any failure of a statement as a conflict if its table's columns have changed.
            var definitions = ReadSet(index: snapshot.index)
            for statement in work.statements {
                definitions.add(definitionOf: statement.table.outline)
            }
            try engine.node.database.checkApplied(against: definitions)
            throw error
        }
        if !work.positions.isEmpty { try transaction.set(work.positions) }
        return try await transaction.commit()
    }

    func record(_ work: Work, _ answer: WorkloadContext.Answer<Void>) {
        // Several writes must fit into one entry.
        if case .failure(let error) = answer, error.reason == ErrorReason(.resourceExhausted),
            work.hasSmallEntries
        {
            return
        }
        let request = CommitRequest(
            statements: work.statements.map { ($0.claim, $0.change) }, positions: work.positions)
        if context.record(request, since: work.start, answer?.map { _ in nil }) {
            context.history.count("commits")
            if work.draftsEarly != nil, !work.statements.allSatisfy(\.isWrite) {
                context.history.count("commits with drafts beside tables that they only read")
            }
        }
    }

    private func draw(on table: KnownTable, isSerializable: Bool, _ draws: inout WorkloadDraws)
        async -> Statement?
    {
        let definition: ModelDefinition = table.definition
        let filter: ModelFilter = draws.oneIn(8) ? ModelFilter() : draws.filter(on: definition)
        guard let rows = await read(table, where: filter) else { return nil }
        var change: CommitRequest.Change
        var (validated, claimed): (ModelFilter?, [ModelRow]) = (isSerializable ? filter : nil, rows)
        if filter.ranges.isEmpty, !definition.isKeyed {
            (change, validated) = (.empty, filter)
        } else if rows.isEmpty || draws.oneIn(4) {
            change = .insert(
                draws.batch(
                    .insert, draws.columns(of: definition, for: .insert), for: definition,
                    mayBeLarge: true))
            // Only a serializable transaction depends on a table that it doesn't write.
            if isSerializable, table.name != self.table, draws.oneIn(2) { change = .none }
            if !isSerializable { claimed = [] }
        } else if !draws.uses(.competingWorkers),
            let role = draws.pick([nil, nil, "a", "a", "c", "u", "id"]),
            definition[role] != nil
        {
            change = .replace(
                rows,
                with: rows.map {
                    $0.merging([role: 0]) { old, _ in role == "a" ? (old + 1) % 9 : old + 1 }
                })
        } else {
            change = .replace(rows, with: [])
        }
        return Statement(
            table: table, validated: validated,
            claim: context.history.claim(
                .reads(claimed, validated), on: table.name, at: table.index), change: change)
    }

    private func read(_ table: KnownTable, where filter: ModelFilter) async -> [ModelRow]? {
        let rows: [ModelRow]? = await context.read(
            "a transaction's read of \(table.name)", on: node
        ) { engine in
            try await snapshot.modelRows(
                of: table.name, where: filter.condition(in: table.definition), on: engine)
        }
        if let rows {
            context.history.observe(
                rows, of: table.name, where: filter, at: table.index, by: "snapshot", on: node.id)
        }
        return rows
    }

    private func execute(
        _ statement: Statement, in transaction: inout DatabaseTransaction, _ engine: Engine
    ) async throws {
        let (table, definition): (KnownTable, ModelDefinition) = (
            statement.table, statement.table.definition
        )
        transaction.reads.add(definitionOf: table.outline)
        if let filter = statement.validated {
            transaction.reads.add(
                scanOf: table.outline, condition: filter.condition(in: definition))
        }
        var batches: [ModelBatch] = []
        switch statement.change {
        case .none: break
        case .empty: try transaction.empty(table.name)
        case .insert(let batch): batches = [batch]
        case .replace(let old, let new)
        where definition.isKeyed && old.map(\.key) == new.map(\.key):
            batches = [ModelBatch(operation: .upsert, columns: definition.columns, rows: new)]
        case .replace(let old, let new):
            batches = [
                ModelBatch(operation: .delete, columns: definition.columns, rows: old),
                ModelBatch(operation: .insert, columns: definition.columns, rows: new),
            ]
        }
        for batch in batches where !batch.rows.isEmpty {
            let write: TableWrite = try await TableWrite(batch, to: table.name)
                .enforcingConstraints(
                    of: table.outline, in: engine.node.database, evaluator: engine.node.expressions,
                    sequences: engine.pipeline.sequences)
            _ = try transaction.apply(await transaction.prepare(write))
        }
    }
}
