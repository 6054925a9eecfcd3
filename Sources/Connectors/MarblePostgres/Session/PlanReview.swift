internal import MarbleConnector

/// Adds to a plan what depends on the cluster's views and sinks: loops and swapped tables.
struct PlanReview {
    let control: PostgresConnection
    let cluster: ConnectorClient
    let checkpoint: Checkpoint

    /// It calls the cluster only if PostgreSQL shows a sign of either.
    func reviewed(_ draft: TablePlan, records: [TableRecord]) async throws -> TablePlan {
        let published = Set(draft.tables.map(\.oid))
        let delivered = try await SinkTargets.all(on: control).filter { published.contains($0.oid) }
        var reused: [(TableRecord, TableRecord.FormerName)] = []
        for record in records {
            for former in record.formerNames ?? []
            where try await isReused(former.name, of: record, in: draft) {
                reused.append((record, former))
            }
        }
        guard !delivered.isEmpty || !reused.isEmpty else { return draft }
        let definitions = try await cluster.definitions()
        var plan = draft
        for cut in DeliveryLoops.cuts(in: draft, delivered: delivered, definitions: definitions) {
            plan.exclude(cut, releasesTarget: checkpoint.lsn == nil)
        }
        plan.swaps = reused.compactMap {
            TableSwap($0, former: $1, in: draft, definitions: definitions)
        }
        return plan
    }

    /// A publication that lists its tables keeps the renamed one, and lacks the replacement.
    private func isReused(_ name: TableName, of record: TableRecord, in plan: TablePlan)
        async throws -> Bool
    {
        if plan.entries.contains(where: { $0.name == name }) { return true }
        guard let table = plan.tables.first(where: { $0.oid == record.oid }) else { return false }
        let schema =
            name.schema == record.name.schema
            ? table.schema : name.schema == "main" ? "public" : name.schema
        return try await !control.run(
            "SELECT 1 FROM pg_tables WHERE schemaname = \(schema.literal) AND tablename = \(name.table.literal)"
        ).isEmpty
    }
}
