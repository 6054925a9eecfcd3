internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft

/// Performs `write_tables` on the leader.
struct AtomicWrite: Sendable {
    let writes: [TableWrite]
    let unchangedSince: RaftIndex?
    let unchangedTables: [String]?
    let extras: WriteExtras
    let pipeline: CommitPipeline

    private var node: NodeContext { pipeline.node }
    private var database: Database { node.database }

    private static let attemptCountMax: Int = 100

    func commit() async throws -> WriteReceipt {
        // A reservation ends early if a shard is slow to give its verdict. Only the caller's own condition may fail the write.
        for _ in 1..<Self.attemptCountMax where unchangedSince == nil {
            do { return try await attempt() } catch let error as DatabaseError
                where error.isConflict
            { try Task.checkCancellation() }
        }
        return try await attempt()
    }

    private func attempt() async throws -> WriteReceipt {
        try await pipeline.preparing { proposer, index in
            var (enforced, extras): ([TableWrite], WriteExtras) = (writes, extras)
            var compared: ReadSet = ReadSet(index: 0)
            for write in writes { write.memory?.reset() }
            for (position, write) in writes.enumerated()
            where database.catalog.hasTable(named: write.table) {
                let table: DatabaseState.TableOutline = try database.catalog.outline(
                    of: write.table)
                enforced[position] = try await write.enforcingConstraints(
                    of: table, in: database, evaluator: node.expressions,
                    sequences: pipeline.sequences
                )
                try write.memory?.keep(enforced[position].rows.byteCount - write.rows.byteCount)
                if write.operation == .upsert,
                    table.options.versionColumn != nil || !enforced[position].drawnColumns.isEmpty
                {
                    compared.add(scanOf: table, condition: nil)
                }
            }
            for name in extras.truncated { _ = try database.catalog.outline(of: name) }
            extras.spareIndexes = try await pipeline.spareIndexes(toEmpty: extras.truncated)
            var proposal: Proposal = Proposal([], preparedAt: index)
            defer {
                if let reservation = proposal.reservation { pipeline.gate.release(reservation) }
            }
            do {
                if !compared.tableNames.isEmpty {
                    enforced = try await resolved(enforced, against: compared, &proposal)
                }
                proposal.payloads = try CatalogChange.write(
                    enforced, unchangedSince: unchangedSince, tables: unchangedTables,
                    extras: extras
                ).commands(database.commands)
            } catch is DatabaseError
                where writes.contains(where: {
                    database.catalog.isRedefined(table: $0.table, after: index)
                }) && database.catalog.lastRedefinition > index
            {
                // The rows were evaluated for an earlier definition.
                throw DatabaseError.outdatedDefinition
            }
            return try await proposer.commit(proposal)
        }
    }

    /// Replicas write the rows of a transaction as they are. The leader therefore gives existing rows their identities,
    /// and drops the late rows, while it holds back other writes.
    private func resolved(
        _ writes: [TableWrite], against compared: ReadSet, _ proposal: inout Proposal
    ) async throws -> [TableWrite] {
        var reads: ReadSet = compared
        for name in writes.map(\.table) + extras.truncated {
            reads.add(definitionOf: try database.catalog.outline(of: name))
        }
        proposal.reservation = try await pipeline.reserve(reads, for: .seconds(60))
        if reads.tableNames.contains(where: {
            database.catalog.isRedefined(table: $0, after: proposal.preparedAt)
        }) {
            throw DatabaseError.outdatedDefinition
        }
        let snapshot: DatabaseState = try await ReadView(node).state(of: compared.tableNames)
        reads.index = snapshot.index
        proposal.reads = reads
        var (transaction, timely): (DatabaseTransaction, [TableWrite]) = (
            DatabaseTransaction(database, snapshot: snapshot), writes
        )
        for name in compared.tableNames {
            if extras.truncated.contains(name) { try transaction.empty(name) }
            // In a draft, only the final rows must be unique.
            try transaction.beginDraft(of: name)
            let own: [Int] = writes.indices.filter { writes[$0].table == name }
            for position in own {
                let write: TableWrite = try await transaction.keepingIdentities(
                    writes[position], evaluator: node.expressions, sequences: pipeline.sequences)
                timely[position] = try await transaction.withoutLateRows(write)
                try write.memory?.keep(
                    timely[position].rows.byteCount - writes[position].rows.byteCount)
                guard position != own.last, timely[position].rows.rowCount > 0 else { continue }
                _ = try transaction.apply(await transaction.prepare(timely[position]))
            }
        }
        return timely
    }
}
