internal import MarbleArrow
internal import MarbleIngest

/// Compares both sides at the position of an upstream snapshot, whether or not the source runs. A temporary copy of the source's
/// slot provides the changes between the stored position and the snapshot.
struct Verification {
    let source: String
    let checkpoint: Checkpoint
    let address: PostgresAddress
    let cluster: IngestTarget
    let print: (String) throws -> Void

    private static let attemptCountMax: Int = 1000

    func run() async throws -> Bool {
        do {
            let isEqual = try await compare()
            await cluster.rollBack()
            return isEqual
        } catch {
            await cluster.rollBack()
            guard error is OutdatedPlan || error is ChangeStream.Mismatch else { throw error }
            throw IngestError(
                "the tables can't be compared during a schema change or a copy; retry once the source has caught up"
            )
        }
    }

    private func compare() async throws -> Bool {
        guard checkpoint.lsn != nil else { throw OutdatedPlan() }
        let control = try await PostgresConnection(
            to: address, isReplication: false, isKnownToWork: false)
        let upstream = try await Upstream(control, publication: checkpoint.publication)
        guard upstream.identity == checkpoint.upstream else {
            throw IngestError(
                "source \"\(source)\" follows another PostgreSQL server or database; check the connection string"
            )
        }
        let link = try await UpstreamLink(
            address: address, slot: ReplicationSlot(name: checkpoint.slot, control: control),
            checkpoint: checkpoint, upstream: upstream)
        // The slot is copied first, so that it can't be ahead of the stored position.
        let (replication, slot) = (
            try await link.replicationConnection(), ReplicationSlot.newName(for: "verify")
        )
        try await replication.run(
            "SELECT pg_copy_logical_replication_slot(\(checkpoint.slot.literal), \(slot.literal), true)"
        )
        let state = try await beginReading()
        guard let start = state.checkpoint.flatMap(link.history.resumption) else {
            throw ReplicationSlot.gap(
                "the history of PostgreSQL's timeline lacks the stored position")
        }
        let records = try await Resumption.upgraded(
            state.records, for: link.catalog.tables(), link: link, cluster: cluster)
        let plan = try await link.survey(records, schema: checkpoint.schema).plan
        var comparisons = try await comparisons(for: plan)
        let tables = plan.tables.filter { comparisons[$0.oid] != nil }

        try print("taking a snapshot, which waits for the transactions that are open in PostgreSQL")
        let snapshot = try await Snapshot(creatingSlotOn: link.replicationConnection())
        for table in tables { try await snapshot.lock(table) }
        guard try await plan.holds(for: link.catalog.tables(), copying: Set(comparisons.keys))
        else { throw OutdatedPlan() }
        var selection = ChangeStream.Selection(end: snapshot.position)
        for table in tables {
            selection.tables[table.oid] = comparisons[table.oid].map {
                TableChanges(table, in: $0.target)
            }
        }
        var stream = try await ChangeStream(
            slot: slot, publication: checkpoint.publication, from: start, selection, on: replication
        ) {
            try comparisons[$0]?.apply($2)
        }
        while stream.position < snapshot.position {
            try await stream.confirm(start)
            _ = try await stream.advance()
        }
        try await replication.close()
        return try await report(plan, comparisons, with: snapshot)
    }

    /// Begins a transaction in MarbleDB, and returns the state that its snapshot has.
    private func beginReading() async throws -> SourceState {
        for _ in 0..<Self.attemptCountMax {
            try await cluster.begin()
            let state = try await SourceState(of: source, in: cluster)
            try await cluster.run("SELECT 1")
            if try await state.isCurrent() { return state }
            await cluster.rollBack()
        }
        throw IngestError(
            "the source commits too often to read its tables at one position; stop it while the comparison begins"
        )
    }

    private func comparisons(for plan: TablePlan) async throws -> [UInt32: TableComparison] {
        let definitions = try await cluster.definitions()
        var comparisons: [UInt32: TableComparison] = [:]
        for entry in plan.entries where entry.continuity == .same {
            guard let record = entry.record,
                let target = try await TargetTable(entry.name, among: definitions, in: cluster),
                TargetChange(record, table: entry.table, target: target).next == nil
            else { continue }
            comparisons[entry.table.oid] = TableComparison(target.reading(TableShape(entry.table)))
        }
        return comparisons
    }

    private func report(
        _ plan: TablePlan, _ comparisons: [UInt32: TableComparison], with snapshot: Snapshot
    ) async throws -> Bool {
        var equalCount = 0
        for entry in plan.entries {
            guard var comparison = comparisons[entry.table.oid] else {
                try print(
                    "\(entry.label): not compared, because it is stopped or has a pending schema change"
                )
                continue
            }
            if !comparison.isTruncated {
                try await cluster.scan("FROM \(entry.name.sql)") { comparison.add(stored: $0) }
            }
            try await snapshot.read(entry.table, as: comparison.target) {
                comparison.add(upstream: $0)
            }
            try print("\(entry.name.stored): \(comparison.summary)")
            if comparison.isEqual { equalCount += 1 }
        }
        for record in plan.departed { try print("\(record.name.stored): no longer followed") }
        try print("\(equalCount) of \(plan.entries.count) tables are equal at \(snapshot.position)")
        return equalCount == plan.entries.count
    }
}
