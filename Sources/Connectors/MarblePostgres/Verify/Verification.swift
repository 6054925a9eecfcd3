internal import MarbleArrow
internal import MarbleConnector

/// Compares both sides at the position of an upstream snapshot, whether or not the source runs. A temporary copy of the source's
/// slot provides the changes between the stored position and the snapshot.
struct Verification {
    let source: String
    let checkpoint: Checkpoint
    let address: PostgresAddress
    let cluster: ConnectorClient
    let print: (String) throws -> Void

    private static let attemptCountMax: Int = 1000
    /// How long a running source gets to pass the snapshot.
    private static let patience: Duration = .seconds(15)

    func run() async throws -> Bool {
        do {
            let isEqual = try await compare()
            await cluster.rollBack()
            return isEqual
        } catch {
            await cluster.rollBack()
            guard error is OutdatedPlan || error is ChangeStream.Mismatch else { throw error }
            throw ConnectorError(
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
            throw ConnectorError(
                "source \"\(source)\" follows another PostgreSQL server or database; check the connection string"
            )
        }
        let link = try await UpstreamLink(
            address: address, slot: ReplicationSlot(name: checkpoint.slot, control: control),
            checkpoint: checkpoint, upstream: upstream)
        // The slot is copied first, so that it can't be ahead of the stored position.
        let slot = try await SlotCopy(of: checkpoint.slot, through: link)
        let state = try await beginReading()
        guard let start = state.checkpoint.flatMap(link.history.resumption) else {
            throw ReplicationSlot.gap(
                "the history of PostgreSQL's timeline lacks the stored position")
        }
        let records = try await Resumption.upgraded(
            state.records, for: link.catalog.tables(), link: link, cluster: cluster)
        let plan = try await PlanReview(control: control, cluster: cluster, checkpoint: checkpoint)
            .reviewed(
                link.survey(records, schema: checkpoint.schema).plan, records: records)
        var comparisons = try await comparisons(for: plan.entries, isTargetAhead: false)
        let tables = plan.tables.filter { comparisons[$0.oid] != nil }

        try print("taking a snapshot, which waits for the transactions that are open in PostgreSQL")
        let snapshot = try await Snapshot(creatingSlotOn: link.replicationConnection())
        for table in tables { try await snapshot.lock(table) }
        guard try await plan.holds(for: link.catalog.tables(), copying: Set(comparisons.keys))
        else { throw OutdatedPlan() }
        comparisons = try await slot.readingChanges(
            of: tables, from: start, to: snapshot.position, into: comparisons)
        try await addRows(of: tables, from: snapshot, to: &comparisons)
        let busy = plan.entries.filter { comparisons[$0.table.oid]?.isInconclusive == true }
        try await comparisons.merge(compareLater(busy, with: snapshot, through: link)) { $1 }
        return try await report(plan, comparisons, at: snapshot.position)
    }

    /// Compares tables whose rows all had pending changes, once the source has passed the snapshot. The changes then advance the
    /// snapshot instead of the target, so a table that is updated constantly can be verified too.
    private func compareLater(
        _ entries: [TablePlan.Entry], with snapshot: Snapshot, through link: UpstreamLink
    )
        async throws -> [UInt32: TableComparison]
    {
        await cluster.rollBack()
        guard !entries.isEmpty, let name = snapshot.slot,
            try await sourcePasses(snapshot.position, link)
        else { return [:] }
        let state = try await beginReading()
        guard let end = state.checkpoint?.lsn, end >= snapshot.position else {
            throw OutdatedPlan()
        }
        let followed = Set(state.records.filter(\.isFollowed).map(\.oid))
        let tables = entries.map(\.table)
        var comparisons = try await comparisons(
            for: entries.filter { followed.contains($0.table.oid) }, isTargetAhead: true)
        comparisons = try await SlotCopy(of: name, through: link).readingChanges(
            of: tables, from: snapshot.position, to: end, into: comparisons)
        try await addRows(of: tables, from: snapshot, to: &comparisons)
        return comparisons
    }

    private func sourcePasses(_ position: LSN, _ link: UpstreamLink) async throws -> Bool {
        let deadline = ContinuousClock.now + Self.patience
        repeat {
            if let stored = try await SourceState(of: source, in: cluster).checkpoint?.lsn,
                stored >= position
            {
                return true
            }
            try await Task.sleep(for: .milliseconds(100))
        } while try await link.slot.isActive() && .now < deadline
        return false
    }

    private func addRows(
        of tables: [PublishedTable], from snapshot: Snapshot,
        to comparisons: inout [UInt32: TableComparison]
    ) async throws {
        for table in tables {
            guard var comparison = comparisons[table.oid] else { continue }
            try await cluster.scan("FROM \(comparison.target.name.sql)") {
                try comparison.add(stored: $0)
            }
            try await snapshot.read(table, as: comparison.target) {
                try comparison.add(upstream: $0)
            }
            try comparison.finish()
            comparisons[table.oid] = comparison
        }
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
        throw ConnectorError(
            "the source commits too often to read its tables at one position; stop it while the comparison begins"
        )
    }

    private func comparisons(for entries: [TablePlan.Entry], isTargetAhead: Bool) async throws
        -> [UInt32: TableComparison]
    {
        let definitions = try await cluster.definitions()
        var comparisons: [UInt32: TableComparison] = [:]
        for entry in entries where entry.continuity == .same {
            guard let record = entry.record,
                let target = try await TargetTable(entry.name, among: definitions, in: cluster),
                TargetChange(record, table: entry.table, target: target).next == nil
            else { continue }
            comparisons[entry.table.oid] = TableComparison(
                target.reading(TableShape(entry.table)), isTargetAhead: isTargetAhead,
                cutoff: RetentionCutoff(
                    of: target,
                    microseconds: definitions.usage(of: entry.name.stored).expiryCutoffMicroseconds)
            )
        }
        return comparisons
    }

    private func report(
        _ plan: TablePlan, _ comparisons: [UInt32: TableComparison], at position: LSN
    ) async throws -> Bool {
        for entry in plan.entries {
            let absence =
                entry.isSkipped
                ? "skipped, because a sink delivers it to PostgreSQL"
                : "not compared, because it is stopped or has a pending schema change"
            try print("\(entry.label): \(comparisons[entry.table.oid]?.summary ?? absence)")
        }
        let definitions = try await cluster.definitions()
        var flaws = plan.swaps.map { "\($0.formerName.stored): \($0.problem.message)" }
        for name in plan.wanted.map(\.name.stored) {
            if let swap = ColumnSwap(
                table: name, columns: definitions.usage(of: name).swappedColumns)
            {
                flaws.append(swap.warning)
            }
        }
        for name in plan.departed.map(\.name.stored) {
            if definitions.usage(of: name).readerNames.isEmpty {
                try print("\(name): no longer followed")
            } else {
                flaws.append("\(name): no longer followed, but views or sinks still read it")
            }
        }
        let all = comparisons.values
        if all.allSatisfy({ $0.comparedCount == 0 && !$0.differs }),
            all.isEmpty || all.contains(where: \.hasRows)
        {
            flaws.append("no rows were compared")
        }
        try flaws.forEach(print)
        let equalCount = all.count(where: \.isEqual)
        try print("\(equalCount) of \(plan.wanted.count) tables are equal at \(position)")
        return equalCount == plan.wanted.count && flaws.isEmpty
    }
}
